/** Webhooks in MinIO's format, on a cluster in this process. test/long/replication/minio-webhooks.test.ts compares them with MinIO. */

import {
  GetBucketNotificationConfigurationCommand,
  PutBucketNotificationConfigurationCommand,
  type QueueConfiguration,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { openPoster } from '../../../src/drivers/http/http-poster.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { applyWebhook, readWebhooks } from '../../../src/main/server/setup/minio-webhooks.ts'
import { arnOf } from '../../../src/model/replication/webhooks.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import { addWebhook, ensureMinioWebhook, listWebhooks } from '../../../src/replication/webhook/manage.ts'
import { webhookRunner } from '../../../src/replication/webhook/runner.ts'
import { onCluster } from '../../cli/undo/kit.ts'
import { silentLog, silentMetrics } from '../../support/fakes/sinks.ts'
import { failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { type GatewayKit, useGateway } from '../../support/s3/gateway.ts'
import { s3Failure } from '../../support/s3/requests.ts'
import { isSigned, type Message, type Receiver, startReceiver } from '../../support/webhook-receiver.ts'

const signingSecret = 'a secret of the test'
const token = 'the-token'
const minioArn = (id: string, type = 'webhook'): string => `arn:minio:sqs::${id}:${type}`
/** What `mc event add` sends by default. */
const defaults = {
  QueueArn: minioArn('APP'),
  Events: ['s3:ObjectCreated:*', 's3:ObjectRemoved:*', 's3:ObjectAccessed:*'],
}

let kit: GatewayKit
let receiver: Receiver
let bucket: string

function subscribe(rules: readonly object[], client = kit.admin): Promise<unknown> {
  const NotificationConfiguration = { QueueConfigurations: rules as QueueConfiguration[] }
  return client.send(new PutBucketNotificationConfigurationCommand({ Bucket: bucket, NotificationConfiguration }))
}

async function rules(): Promise<QueueConfiguration[]> {
  const command = new GetBucketNotificationConfigurationCommand({ Bucket: bucket })
  return (await kit.admin.send(command)).QueueConfigurations ?? []
}

/** Runs a replicator until no webhook has a lag. */
async function drain(): Promise<Message[]> {
  const env = { clock: createNodeClock(), entropy: createNodeEntropy(), log: silentLog, metrics: silentMetrics }
  const stopping = new AbortController()
  const runners = { webhook: webhookRunner(openPoster, nodeCrypto) }
  const running = new Supervisor({ env, store: kit.store, holder: 'test', runners }).run(stopping.signal)
  const isDone = async (): Promise<boolean> => (await listWebhooks(kit.store, {})).every((one) => one.lagSeconds === 0)
  await until('no webhook has a lag', isDone, 20_000).finally(() => stopping.abort())
  await running
  return receiver.accepted.splice(0)
}

const names = (messages: readonly Message[]): string[] =>
  messages.map(({ EventName, Key }) => `${EventName} ${Key?.replace(`${bucket}/`, '')}`)

function ruleTests(): void {
  it("take mc's default events, and keep one rule when the set-up is repeated", async () => {
    const rule = { ...defaults, Filter: { Key: { FilterRules: [{ Name: 'prefix' as const, Value: 'a+%41*' }] } } }
    await subscribe([rule])
    const first = await rules()
    expect(first).to.have.length(1).and.have.nested.property('0').that.deep.includes(rule)
    await subscribe([...first, rule])
    expect(await rules()).to.deep.equal(first)
    for (const key of ['a+%41', 'a A']) await kit.store.put(bucket, key, 'x')
    expect(names(await drain())).to.deep.equal(['s3:ObjectCreated:Put a+%41'])
  })

  it('select the webhook of the id, and otherwise the one that the end of the ARN names', async () => {
    for (const name of ['webhook', 'kafka'])
      await addWebhook(kit.store, { name, url: `${receiver.origin}/${name}`, signingSecret }, {})
    const arns = [minioArn('APP'), minioArn('OTHER'), minioArn('APP', 'kafka')]
    await subscribe(arns.map((QueueArn) => ({ QueueArn, Events: ['s3:ObjectCreated:*'] })))
    await kit.store.put(bucket, 'k', 'x')
    await drain()
    const sent = receiver.requests.map(({ path, body }) => `${path} ${body.includes('EventName')}`)
    expect(sent).to.have.members(['/app true', '/webhook false', '/kafka false'])
    expect(await s3Failure(subscribe([{ ...defaults, QueueArn: minioArn('OTHER') }]))).to.include('InvalidArgument')
  })

  it('refuse a broker, an unknown id and events that never occur', async () => {
    for (const [fields, text] of [
      [{ QueueArn: minioArn('APP', 'kafka') }, 'only to webhooks'],
      [{ QueueArn: minioArn('TYPO') }, 'MINIO_NOTIFY_WEBHOOK_ENABLE_TYPO'],
      [{ Events: ['s3:ObjectAccessed:*'] }, 'Reads are not reported'],
      [{ Events: ['s3:Other:*'] }, 'not supported'],
    ] as const) {
      const error = await subscribe([{ ...defaults, ...fields }]).catch((failure: unknown) => failure)
      expect(String(error)).to.include('InvalidArgument').and.include(text)
    }
    expect(await rules()).to.deep.equal([])
  })

  it('need the right to subscribe to the selected webhook', async () => {
    const allow = (name: string): Promise<unknown> =>
      kit.store.access.policies.put('subscribe', {
        Statement: { Effect: 'Allow', Action: 'holdfast:SubscribeWebhook', Resource: arnOf(name) },
      })
    await allow('webhook')
    await kit.store.access.policies.attach('subscribe', 'main')
    expect(await s3Failure(subscribe([defaults], kit.main))).to.include('AccessDenied')
    await allow('app')
    await until('the right arrives', () => subscribe([defaults], kit.main))
  })

  it("need no further right under a policy in MinIO's dialect, unless the webhook has the format s3", async () => {
    await addWebhook(kit.store, { name: 'plain', url: receiver.origin, signingSecret }, {})
    const rule = (QueueArn: string): object[] => [{ QueueArn, Events: ['s3:ObjectCreated:*'] }]
    const allow = (Version: string): Promise<unknown> =>
      kit.store.access.policies.put('app', {
        Version,
        Statement: {
          Effect: 'Allow',
          Action: 's3:*',
          Resource: [`arn:aws:s3:::${bucket}`, `arn:aws:s3:::${bucket}/*`],
        },
      })
    await allow('2012-10-17')
    await kit.store.access.policies.attach('app', 'alt')
    await until('the policy arrives', () => subscribe([], kit.alt))
    expect(await s3Failure(subscribe(rule(minioArn('APP')), kit.alt))).to.include('AccessDenied')
    await allow('2012-10-17-minio')
    await until('the dialect arrives', () => subscribe(rule(minioArn('APP')), kit.alt))
    for (const arn of [arnOf('plain'), minioArn('PLAIN')])
      expect(await s3Failure(subscribe(rule(arn), kit.alt)), arn).to.include('AccessDenied')
    expect((await rules()).map(({ QueueArn }) => QueueArn)).to.deep.equal([minioArn('APP')])
    bucket = await kit.bucket()
    expect(await s3Failure(subscribe(rule(minioArn('APP')), kit.alt))).to.include('AccessDenied')
  })
}

function deliveryTests(): void {
  it('send the token, and the metadata only of a version that still exists', async () => {
    await subscribe([defaults])
    await kit.store.put(bucket, 'd/a b+é*', 'old', { metadata: { color: 'blue' } })
    await kit.store.put(bucket, 'd/a b+é*', 'new', { contentType: 'text/plain', metadata: { color: 'red' } })
    const [old, current] = (await drain()).map(({ Records }) => Records[0]?.s3.object)
    expect(old).to.have.all.keys('key', 'size', 'eTag', 'sequencer')
    expect(current).to.deep.include({
      key: 'd%2Fa+b%2B%C3%A9%2A',
      contentType: 'text/plain',
      userMetadata: { 'content-type': 'text/plain', 'X-Amz-Meta-Color': 'red' },
    })
    await kit.store.buckets.configure(bucket, { versioning: 'Enabled' })
    const { versionId } = await kit.store.put(bucket, 'gone', 'x')
    await kit.store.remove(bucket, [{ key: 'gone', versionId }])
    await kit.store.put(bucket, 'hidden', 'x')
    await kit.store.delete(bucket, 'hidden')
    const puts = (await drain()).filter(({ EventName }) => EventName?.endsWith(':Put'))
    const described = puts.map(({ Records: [one] }) => `${one?.s3.object.key} ${'userMetadata' in one!.s3.object}`)
    expect(described).to.have.members(['gone false', 'hidden true'])
    for (const { headers, body } of receiver.requests)
      expect([headers.authorization, isSigned(headers, body, signingSecret)]).to.deep.equal([`Bearer ${token}`, true])
  })

  it('report changes of tags and locks, but not of the ACL', async () => {
    await kit.store.buckets.configure(bucket, { versioning: 'Enabled', objectLock: {} })
    await kit.store.put(bucket, 'k', 'x')
    await subscribe([defaults])
    const retention = { mode: 'GOVERNANCE', untilMs: Date.now() + 3_600_000 } as const
    for (const change of [{ tags: { a: 'b' } }, { tags: {} }, { acl: [] }, { retention }, { legalHold: true }])
      await kit.store.update(bucket, 'k', change)
    const expected = ['PutTagging', 'DeleteTagging', 'PutRetention', 'PutLegalHold']
    expect(names(await drain())).to.deep.equal(expected.map((name) => `s3:ObjectCreated:${name} k`))
    await subscribe([{ ...defaults, Events: ['s3:ObjectCreated:DeleteTagging'] }])
    for (const tags of [{ a: 'b' }, {}]) await kit.store.update(bucket, 'k', { tags })
    expect(names(await drain())).to.deep.equal(['s3:ObjectCreated:DeleteTagging k'])
  })

  it('keep their waiting events when the URL and the token change', async () => {
    const wanted = { name: 'app', url: `${receiver.origin}/new`, token: 'Basic dTpw', signingSecret: 'another' }
    expect(await ensureMinioWebhook(kit.store, { ...wanted, url: 'http://127.0.0.1:1/' }, {})).to.equal('updated')
    expect((await listWebhooks(kit.store, {}))[0]).to.include({ target: 'http://127.0.0.1:1', format: 'minio' })
    await subscribe([defaults])
    await kit.store.put(bucket, 'k', 'x')
    for (const outcome of ['updated', 'unchanged'])
      expect(await ensureMinioWebhook(kit.store, wanted, {})).to.equal(outcome)
    expect(names(await drain())).to.deep.equal(['s3:ObjectCreated:Put k'])
    const { path, headers, body } = receiver.requests[0]!
    expect([path, headers.authorization, isSigned(headers, body, signingSecret)]).to.eql(['/new', 'Basic dTpw', true])
  })

  it('keep their format when "apply" sets the rules, and their rules when it does not', async () => {
    const apply = (settings: object): Promise<unknown> =>
      kit.store.apply({ content: { buckets: { [bucket]: settings } }, locate: String, resolve: String })
    await subscribe([defaults])
    for (const settings of [
      { versioning: 'Enabled' },
      { notifications: [{ webhook: 'app', events: 's3:ObjectCreated:*' }] },
    ]) {
      for (let round = 0; round < 2; round++) await apply(settings)
      await kit.store.put(bucket, 'k', 'x')
      expect(names(await drain())).to.deep.equal(['s3:ObjectCreated:Put k'])
    }
    expect((await listWebhooks(kit.store, {}))[0]).to.include({ format: 'minio' })
  })
}

function definitionTests(): void {
  it('refuse a bad token without repeating it', async () => {
    const good = { name: 'other', url: receiver.origin, signingSecret, format: 'minio', token } as const
    const tokens = [`${token}\nx: y`, `${token}\r`, `${token}é`, '', token.repeat(1000)].map((bad) => ({ token: bad }))
    for (const fields of [...tokens, { url: 'http://a:b@127.0.0.1/' }, { format: 's3' as const }]) {
      const { code, message } = await failureOf(addWebhook(kit.store, { ...good, ...fields }, {}))
      expect([code, message.includes(token)]).to.deep.equal(['INVALID_ARGUMENT', false])
    }
    expect(JSON.stringify(await kit.store.admin.jobs.list())).not.to.match(/the-token|other/)
  })

  it('are added once by several machines, and replace no webhook in the format s3', async () => {
    const wanted = { name: 'new', url: receiver.origin, token, signingSecret }
    const outcomes = await Promise.all([1, 2, 3].map(() => ensureMinioWebhook(kit.store, wanted, {})))
    expect(outcomes.sort()).to.deep.equal(['added', 'unchanged', 'unchanged'])
    await addWebhook(kit.store, { name: 'own', url: receiver.origin, signingSecret }, {})
    const { message } = await failureOf(ensureMinioWebhook(kit.store, { ...wanted, name: 'own' }, {}))
    expect(message).to.include('stays as it is')
  })

  it('are named in a warning if their variable is off', async () => {
    const presets = readWebhooks({ MINIO_NOTIFY_WEBHOOK_ENABLE: 'off', MINIO_NOTIFY_WEBHOOK_ENABLE_APP: 'off' }, [])
    const [none, app] = await Promise.all(
      presets.map((one) => applyWebhook(kit.store, one, new AbortController().signal)),
    )
    expect([none, app?.includes('holdfast webhook rm app')]).to.deep.equal([undefined, true])
  })
}

describe("webhooks in MinIO's format", () => {
  kit = useGateway()
  beforeEach(async () => {
    ;[receiver, bucket] = [await startReceiver(), await kit.bucket()]
    await addWebhook(
      kit.store,
      { name: 'app', url: `${receiver.origin}/app`, signingSecret, format: 'minio', token },
      {},
    )
  })
  afterEach(async () => {
    receiver.close()
    for (const job of (await kit.store.admin.jobs.list()).jobs) await kit.store.admin.jobs.remove(job)
  })
  ruleTests()
  deliveryTests()
  definitionTests()
})

describe("MinIO's variables for webhooks", () => {
  const variablesOf = (given: Record<string, string>): Record<string, string> =>
    Object.fromEntries(Object.entries(given).map(([name, value]) => [`MINIO_NOTIFY_WEBHOOK_${name}`, value]))

  it('give a webhook for each id, and a warning for each fault', () => {
    const warnings: string[] = []
    const sound = {
      ENABLE: 'on',
      ENDPOINT: 'http://a\r',
      ENABLE_A_B: 'true',
      ENDPOINT_A_B: 'http://b',
      AUTH_TOKEN_A_B: token,
    }
    const faulty = { ENABLE_a_b: 'on', ENDPOINT_a_b: 'http://c', ENDPOINT_X: 'http://d', ENABLE_Y: 'on' }
    const found = readWebhooks(variablesOf({ ...sound, ...faulty, QUEUE_DIR_Z: '/q' }), warnings)
    expect(found.map((one) => [one.name, one.url, one.token])).to.deep.equal([
      ['_', 'http://a', undefined],
      ['a_b', 'http://b', token],
    ])
    expect(warnings.join('\n')).to.match(/^.*ENABLE_X to on.*\n.*ENDPOINT_Y\n.*names the same webhook.*$/)
  })

  it('never throw, repeat a value or name a webhook twice', () => {
    for (let seed = 1; seed <= 300; seed++) {
      const random = new Prng(seed)
      const pick = (list: readonly string[]): string => list[random.below(list.length)]!
      const entries = Array.from({ length: 12 }, (): [string, string] => [
        pick(['ENABLE', 'ENDPOINT', 'AUTH_TOKEN']) + pick(['', '_', '__', '_A', '_a', '_é:', 'S']),
        pick(['on', 'on', 'off', '', ' ', token, `http://${token}\n`]),
      ])
      const warnings: string[] = []
      const found = readWebhooks(variablesOf(Object.fromEntries(entries)), warnings).map(({ name }) => name)
      expect([new Set(found).size, warnings.join().includes(token)], `seed ${seed}`).to.eql([found.length, false])
    }
  })

  it(
    'name the upgrade below cluster version 7, where nothing new is stored',
    onCluster(
      async (t) => {
        const { admin } = t.near
        const [preset] = readWebhooks(variablesOf({ ENABLE: 'on', ENDPOINT: 'http://127.0.0.1/' }), [])
        expect(await applyWebhook(admin, preset!, new AbortController().signal)).to.include('"holdfast upgrade"')
        await addWebhook(admin, { name: 'app', url: 'http://127.0.0.1/', signingSecret }, {})
        const rule = { id: 'r', arn: minioArn('APP'), webhook: 'app', events: ['s3:ObjectCreated:*' as const] }
        for (const call of [
          () => admin.buckets.configure('photos', { notifications: [rule] }),
          () => admin.admin.jobs.change({ kind: 'webhook', name: 'app' }, { target: 'other' }),
          () => admin.admin.jobs.change({ kind: 'webhook', name: 'app' }, { spec: '{"format":"minio"}' }),
        ])
          expect((await failureOf(call())).code).to.equal('INCOMPATIBLE_VERSION')
        await admin.buckets.configure('photos', { feed: { maxAgeMs: 60_000, maxChanges: 10 } })
        await admin.put('photos', 'k', 'x')
        await admin.update('photos', 'k', { tags: { a: 'b' } })
        const { changes } = await admin.changes('photos', { after: 'start' })
        expect(changes.at(-1)).to.include({ kind: 'update' }).and.not.have.property('detail')
      },
      { version: 6 },
    ),
  )
})
