/** Notification rules through S3, and their delivery by a replicator, on a cluster in this process. */

import {
  CopyObjectCommand,
  GetBucketNotificationConfigurationCommand,
  type NotificationConfiguration,
  PutBucketNotificationConfigurationCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { openPoster } from '../../../src/drivers/http/http-poster.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { arnOf, webhookLimits } from '../../../src/model/replication/webhooks.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import { addWebhook, listWebhooks, removeWebhook, type WebhookEntry } from '../../../src/replication/webhook/manage.ts'
import { webhookRunner } from '../../../src/replication/webhook/runner.ts'
import { silentLog, silentMetrics } from '../../support/fakes/sinks.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { type GatewayKit, useGateway } from '../../support/s3/gateway.ts'
import { s3Failure } from '../../support/s3/requests.ts'
import { type Receiver, startReceiver, summaryOf } from '../../support/webhook-receiver.ts'

const signingSecret = 'a secret of the test'
const arn = arnOf('hook')
const everything: NotificationConfiguration = {
  QueueConfigurations: [{ QueueArn: arn, Events: ['s3:ObjectCreated:*', 's3:ObjectRemoved:*'] }],
}

let kit: GatewayKit
let receiver: Receiver

const subscribe = (Bucket: string, NotificationConfiguration = everything, client = kit.main): Promise<unknown> =>
  client.send(new PutBucketNotificationConfigurationCommand({ Bucket, NotificationConfiguration }))
const put = (Bucket: string, Key: string) => kit.main.send(new PutObjectCommand({ Bucket, Key, Body: 'hello' }))
const entry = async (): Promise<WebhookEntry> => (await listWebhooks(kit.store, {}))[0] as WebhookEntry

async function rulesOf(Bucket: string): Promise<NotificationConfiguration> {
  const { $metadata: _, ...rules } = await kit.main.send(new GetBucketNotificationConfigurationCommand({ Bucket }))
  return rules
}

/** Runs a replicator until the webhook has no lag. Resolves to what the receiver got meanwhile. */
async function drain(): Promise<string[]> {
  const env = { clock: createNodeClock(), entropy: createNodeEntropy(), log: silentLog, metrics: silentMetrics }
  const stopping = new AbortController()
  const runners = { webhook: webhookRunner(openPoster, nodeCrypto) }
  const running = new Supervisor({ env, store: kit.store, holder: 'test', runners }).run(stopping.signal)
  await until('the webhook has no lag', async () => (await entry()).lagSeconds === 0, 20_000).finally(() =>
    stopping.abort(),
  )
  await running
  return receiver.accepted.splice(0).map(summaryOf)
}

function ruleTests(): void {
  it('return rules as they were put, and switch the feed on', async () => {
    const bucket = await kit.bucket()
    const Filter = { Key: { FilterRules: [{ Name: 'Prefix' as never, Value: 'a <b> ' }] } }
    const rules: NotificationConfiguration = {
      TopicConfigurations: [{ Id: 't', TopicArn: 'arn:aws:sns:eu-west-1:123:hook', Events: ['s3:ObjectRemoved:*'] }],
      QueueConfigurations: [{ Id: 'q', QueueArn: arn, Events: ['s3:ObjectCreated:Put'], Filter }],
      LambdaFunctionConfigurations: [
        { Id: 'l', LambdaFunctionArn: 'arn:aws:lambda:r:1:function:hook', Events: ['s3:ObjectCreated:Copy'] },
      ],
    }
    await subscribe(bucket, rules)
    expect([await rulesOf(bucket), (await entry()).buckets]).to.deep.equal([rules, [bucket]])
    expect((await failureOf(kit.store.buckets.configure(bucket, { feed: null }))).message).to.include('for a webhook')
    await subscribe(bucket, {})
    expect([await rulesOf(bucket), (await entry()).buckets]).to.deep.equal([{}, []])
    await kit.store.buckets.configure(bucket, { feed: null })
  })

  it('refuse bad rules and other users, and change nothing', async () => {
    const bucket = await kit.bucket()
    const good = { Id: 'good', QueueArn: arn, Events: ['s3:ObjectCreated:*' as const] }
    const twice = [{ Name: 'prefix', Value: 'a' } as const, { Name: 'prefix', Value: 'b' } as const]
    const bad = [
      { QueueArn: arnOf('unknown') },
      { QueueArn: 'http://127.0.0.1/hook' },
      { Events: ['s3:ObjectRestore:*' as const] },
      { Filter: { Key: { FilterRules: twice } } },
      { Id: 'good' },
    ]
    for (const fields of bad) {
      const rules = { QueueConfigurations: [good, { ...good, Id: 'bad', ...fields }] }
      expect(await s3Failure(subscribe(bucket, rules)), JSON.stringify(fields)).to.include('InvalidArgument')
    }
    expect(await s3Failure(subscribe(bucket, { EventBridgeConfiguration: {} }))).to.include('NotImplemented')
    expect(await s3Failure(subscribe(bucket, everything, kit.alt))).to.include('AccessDenied')
    expect((await kit.store.buckets.get(bucket)).config).not.to.have.any.keys('feed', 'notifications')
    expect((await entry()).buckets).to.deep.equal([])
  })

  it('add no webhook for a bad name, URL or bucket', async () => {
    const good = { name: 'other', url: receiver.origin, signingSecret }
    const urls = ['ftp://h/token', 'http://', 'token', 'http://a:token%@h/', 'http://h/a token'].map((url) => ({ url }))
    for (const fields of [{ name: 'a:b' }, { ca: 'pem' }, ...urls]) {
      const { code, message } = await failureOf(addWebhook(kit.store, { ...good, ...fields }, {}))
      expect([code, message.includes('token')]).to.deep.equal(['INVALID_ARGUMENT', false])
    }
    const subscription = { bucket: 'missing', events: ['s3:ObjectCreated:*' as const] }
    expect(await codeOf(addWebhook(kit.store, { ...good, subscription }, {}))).to.equal('NOT_FOUND')
    expect(await listWebhooks(kit.store, {})).to.have.length(1)
  })

  it('limit the buckets of a webhook to what its job can store', async () => {
    const config = { notifications: [{ id: 'r', arn, events: ['s3:ObjectCreated:*' as const] }] }
    const names = Array.from({ length: webhookLimits.bucketsMax }, (_, at) => String(at).padStart(63, 'b'))
    await Promise.all(names.map((name) => kit.store.buckets.create(name, { config })))
    expect((await failureOf(kit.store.buckets.create('one-more', { config }))).message).to.include('the limit')
    await Promise.all(names.map((name) => kit.store.put(name, 'k', 'hello')))
    expect(await drain()).to.have.length(names.length)
  })
}

function deliveryTests(): void {
  it('deliver every change after the subscription, and count it as lag until then', async () => {
    const [first, second] = [await kit.bucket(), await kit.bucket()]
    await subscribe(first)
    await subscribe(first, {})
    await put(first, 'before')
    await Promise.all([subscribe(first), subscribe(second)])
    const { ETag } = await put(first, 'a')
    await subscribe(first)
    await kit.main.send(new CopyObjectCommand({ Bucket: second, Key: 'b', CopySource: `${first}/a` }))
    expect(await entry()).to.include({ state: 'waiting', lagObjects: 2, target: receiver.origin })
    expect(await drain()).to.have.members([`ObjectCreated:Put ${first}/a`, `ObjectCreated:Copy ${second}/b`])
    expect(receiver.requests.find(({ body }) => body.includes(':Put'))?.body).to.include(`"size":5,"eTag":${ETag}`)
    await kit.store.delete(first, 'a')
    expect(await drain()).to.deep.equal([`ObjectRemoved:Delete ${first}/a`])
    await removeWebhook(kit.store, 'hook', {})
    expect(await rulesOf(first)).to.deep.equal({})
    await addWebhook(kit.store, { name: 'hook', url: receiver.origin, signingSecret }, {})
  })

  it('tell the receiver of trimmed changes', async () => {
    const bucket = await kit.bucket()
    await subscribe(bucket)
    await kit.store.buckets.configure(bucket, { feed: { maxAgeMs: 86_400_000, maxChanges: 1 } })
    for (const key of ['lost', 'kept']) await put(bucket, key)
    await until(
      'the feed is trimmed',
      async () => (await kit.store.changes(bucket, { after: 'start' })).changes.length === 1,
    )
    expect(await drain()).to.deep.equal([`trimmed ${bucket}`, `ObjectCreated:Put ${bucket}/kept`])
    expect((await entry()).lastGap).to.include({ bucket, reason: 'trimmed' })
  })

  it('tell the receiver once of a deleted bucket, and follow a new one only if it subscribes', async () => {
    const names = [await kit.bucket(), await kit.bucket(), await kit.bucket()] as const
    const [gone, silent, again] = names
    for (const name of names) await subscribe(name).then(() => kit.store.buckets.delete(name))
    for (const name of [silent, again]) {
      await kit.store.buckets.create(name, { config: { feed: { maxAgeMs: 86_400_000, maxChanges: 10 } } })
      await kit.store.put(name, 'before', 'hello')
    }
    await subscribe(again, everything, kit.admin)
    await kit.store.put(again, 'after', 'hello')
    const notices = names.map((name) => `bucket-deleted ${name}`)
    expect(await drain()).to.have.members([...notices, `ObjectCreated:Put ${again}/after`])
    expect((await entry()).buckets).to.deep.equal([again])
    await kit.store.buckets.create(gone)
    await subscribe(gone, everything, kit.admin)
    await kit.store.put(gone, 'new', 'hello')
    expect(await drain()).to.deep.equal([`ObjectCreated:Put ${gone}/new`])
  })
}

/** A filter as an S3 client gives it, a key that it selects, and one that it does not. */
const encodedFilters = [
  ['year%3D2026/', 'year=2026/', 'year%3D2026/'],
  ['month=12', 'month=12', 'month%3D12'],
  ['a+b', 'a b', 'a+b'],
  ['c%2b%2B', 'c++', 'c  '],
  ['caf%C3%A9%20%F0%9F%98%80', 'café 😀', 'cafe 😀'],
  ['日本%2F', '日本/', '日本'],
  ['once%253D', 'once%3D', 'once='],
  ['100%+%zz%C3%3D%ED%A0%80%', '100% %zz%C3=%ED%A0%80%', '100'],
] as const

function filterTests(): void {
  for (const name of ['Prefix', 'Suffix']) {
    it(`decode a ${name} filter, and return it as it was given`, async () => {
      const bucket = await kit.bucket()
      const QueueConfigurations = encodedFilters.map(([Value]) => ({
        Id: Value,
        QueueArn: arn,
        Events: ['s3:ObjectCreated:*' as const],
        Filter: { Key: { FilterRules: [{ Name: name as never, Value }] } },
      }))
      await subscribe(bucket, { QueueConfigurations })
      expect(await rulesOf(bucket)).to.deep.equal({ QueueConfigurations })
      const keyOf = (text: string): string => (name === 'Prefix' ? `${text}x` : `x${text}`)
      for (const [, ...keys] of encodedFilters) for (const key of keys) await put(bucket, keyOf(key))
      const events = (await drain()).map((event) => decodeURIComponent(event.replaceAll('+', ' ')))
      expect(events).to.have.members(encodedFilters.map(([, key]) => `ObjectCreated:Put ${bucket}/${keyOf(key)}`))
    })
  }

  it('keep a native filter plain, also after an S3 client has put it back', async () => {
    const bucket = await kit.bucket()
    const rule = {
      id: 'r',
      arn,
      events: ['s3:ObjectCreated:*' as const],
      prefix: 'c++%3D',
      encodedSuffix: 'out+of+date',
    }
    await kit.store.buckets.configure(bucket, { notifications: [rule] })
    for (let round = 0; round < 2; round++) {
      for (const key of ['c++%3D', 'c  =']) await put(bucket, key)
      expect(await drain()).to.deep.equal([`ObjectCreated:Put ${bucket}/c%2B%2B%253D`])
      await subscribe(bucket, await rulesOf(bucket))
    }
  })
}

describe('S3 event notifications', () => {
  kit = useGateway()
  before(async () => {
    const Statement = { Effect: 'Allow', Action: 'holdfast:SubscribeWebhook', Resource: '*' }
    await kit.store.access.policies.put('subscribe', { Statement })
    await kit.store.access.policies.attach('subscribe', 'main')
  })
  beforeEach(async () => {
    receiver = await startReceiver()
    await addWebhook(kit.store, { name: 'hook', url: `${receiver.origin}/token`, signingSecret }, {})
  })
  afterEach(async () => {
    receiver.close()
    await kit.store.admin.jobs.remove({ kind: 'webhook', name: 'hook' })
  })
  ruleTests()
  deliveryTests()
  filterTests()
})
