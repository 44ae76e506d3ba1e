/** The runner of a webhook against a fake feed and a fake receiver, on a manual clock. */

import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Change, ChangePage } from '../../../src/model/replication/changes.ts'
import {
  arnOf,
  formatSubscriptions,
  type NotificationRule,
  parseWebhookState,
  type WebhookFormat,
  webhookFormats,
} from '../../../src/model/replication/webhooks.ts'
import type { HttpPoster } from '../../../src/ports/http/poster.ts'
import { webhookRunner } from '../../../src/replication/webhook/runner.ts'
import { formatSecret } from '../../../src/replication/webhook/secret.ts'
import type { ChangesOptions } from '../../../src/sdk/api/replication/change-types.ts'
import type { JobSave } from '../../../src/sdk/api/replication/job-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { sleep, throwIfAborted } from '../../../src/sdk/call/scope.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { silentLog, silentMetrics } from '../../support/fakes/sinks.ts'
import { codeOf } from '../../support/outcomes.ts'
import { isSigned, type Message, summaryOf } from '../../support/webhook-receiver.ts'
import { jobNamed, pass } from '../jobs/fake-jobs.ts'

const signingSecret = 'a secret of the test'
const everything: NotificationRule = {
  id: 'all',
  arn: arnOf('hook'),
  events: ['s3:ObjectCreated:*', 's3:ObjectRemoved:*', 's3:LifecycleExpiration:*'],
}

/** A cursor is the number of changes before it. */
class World {
  readonly clock = new ManualClock()
  readonly feed: Change[] = []
  readonly accepted: Message[] = []
  readonly attemptsMs: number[] = []
  trimmed = 0
  format: WebhookFormat = 's3'
  head: () => Promise<object> = () => Promise.reject(new StoreError('NOT_FOUND', 'gone'))
  rules = [everything]
  hidden: string[] = []
  job = jobNamed('hook', { spec: formatSubscriptions([{ bucket: 'b', cursor: '0', index: 0, timeMs: 5 }]) })
  answer: (message: Message) => { readonly status: number; readonly delayMs?: number } = () => ({ status: 200 })

  commit(key: string, fields: Partial<Change> = {}): void {
    const version = this.feed.length + 1
    const place = { version, sequence: version, previous: 0, cursor: String(version), timeMs: this.clock.wallMs() }
    this.feed.push({ bucket: 'b', key, kind: 'put', cause: 'client', size: 3, s3Etag: 'tag', ...place, ...fields })
  }

  get summaries(): string[] {
    return this.accepted.map(summaryOf)
  }

  get cursor(): string | undefined {
    return parseWebhookState(this.job.state).positions[0]?.cursor
  }

  /** A killed run saves nothing more. */
  start(): { readonly ended: Promise<void>; stop(): void; kill(): void } {
    const stopping = new AbortController()
    const { signal } = stopping
    let isKilled = false
    const save = async ({ state = '', flows = [] }: JobSave) => {
      if (!isKilled) this.job = { ...this.job, state, flows }
      return this.job
    }
    const get = async () => ({ name: 'b', createdMs: 1, config: { notifications: this.rules }, hidden: this.hidden })
    const changes = (_: string, options: ChangesOptions) => this.#changes(options, signal)
    const store = { changes, head: () => this.head(), buckets: { get } } as unknown as Store
    const entropy = { unit: () => 1, bytes: (length: number) => new Uint8Array(length) }
    const env = { clock: this.clock, entropy, log: silentLog, metrics: silentMetrics }
    const secret = formatSecret({ url: 'http://127.0.0.1/', signingSecret, format: this.format })
    const runner = webhookRunner(() => ({ post: this.#post, close: () => undefined }), nodeCrypto)
    const ended = runner({ env, store, job: this.job, secret, generation: 1, signal, save })
    const kill = (): void => {
      isKilled = true
      stopping.abort()
    }
    return { ended, stop: () => stopping.abort(), kill }
  }

  async #changes({ after, limit = 1000 }: ChangesOptions, signal: AbortSignal): Promise<ChangePage> {
    throwIfAborted(signal)
    const from = after === 'start' ? this.trimmed : Number(after)
    if (from < this.trimmed) throw new StoreError('CHANGED', 'trimmed', { details: { reason: 'cursor-trimmed' } })
    while (from === this.feed.length) await sleep(this.clock, 50, signal)
    const changes = this.feed.slice(from, from + limit)
    const end = from + changes.length
    const completeToMs = this.feed[end]?.timeMs ?? this.clock.wallMs()
    return { changes, cursor: String(end), completeToMs, remaining: { changes: this.feed.length - end, bytes: 0 } }
  }

  readonly #post: HttpPoster['post'] = async (headers, bytes, signal) => {
    const body = Buffer.from(bytes).toString()
    const isFresh = Number(headers['holdfast-timestamp']) === Math.floor(this.clock.wallMs() / 1000)
    if (!isFresh || !isSigned(headers, body, signingSecret)) return 401
    const message = JSON.parse(body) as Message
    const { status, delayMs = 0 } = this.answer(message)
    this.attemptsMs.push(this.clock.monotonicMs())
    if (delayMs > 0) await sleep(this.clock, delayMs, signal)
    if (status === 200) this.accepted.push(message)
    return status
  }
}

describe('the events of a webhook', () => {
  it('have the names, keys and members of S3', async () => {
    const world = new World()
    world.commit('a b+c/é&.txt', { versionId: 'v1', version: 0xab })
    const others = [
      ['put', 'copy'],
      ['put', 'multipart'],
      ['update', 'client'],
      ['delete', 'client'],
      ['delete-marker', 'replication'],
      ['delete', 'lifecycle'],
    ] as const
    for (const [kind, cause] of others) world.commit('k', { kind, cause })
    world.start()
    await pass(world.clock, 100)
    const object = {
      key: 'a+b%2Bc/%C3%A9%26.txt',
      size: 3,
      eTag: 'tag',
      versionId: 'v1',
      sequencer: '00000000000000AB',
    }
    expect(world.accepted[0]?.Records[0]?.s3.object).to.deep.equal(object)
    expect(world.summaries.slice(1)).to.deep.equal([
      'ObjectCreated:Copy b/k',
      'ObjectCreated:CompleteMultipartUpload b/k',
      'ObjectRemoved:Delete b/k',
      'ObjectRemoved:DeleteMarkerCreated b/k',
      'LifecycleExpiration:Delete b/k',
    ])
  })

  it('follow the rules of this webhook, including one that was added during the run', async () => {
    const world = new World()
    world.rules = [
      { id: 'jpg', arn: arnOf('hook'), events: ['s3:ObjectCreated:Put'], prefix: 'in/', suffix: '.jpg' },
      { ...everything, arn: arnOf('other') },
    ]
    for (const key of ['in/a.jpg', 'in/a.png', 'out/a.jpg']) world.commit(key)
    world.commit('in/b.jpg', { kind: 'delete' })
    world.start()
    await pass(world.clock, 600)
    expect([world.summaries, world.cursor]).to.deep.equal([['ObjectCreated:Put b/in/a.jpg'], '4'])
    world.rules = [...world.rules, { ...everything, id: 'later' }]
    world.commit('out/c.png')
    await pass(world.clock, 100)
    expect(world.accepted.map(({ Records }) => Records[0]?.s3.configurationId)).to.deep.equal(['jpg', 'later'])
  })

  it('wait if the replicator may not read the rules', async () => {
    const world = Object.assign(new World(), { rules: [], hidden: ['notifications'] })
    world.commit('k')
    expect([await codeOf(world.start().ended), world.cursor]).to.deep.equal(['PERMISSION_DENIED', '0'])
  })
})

describe("the events of a webhook in MinIO's format", () => {
  const minioWorld = (): World => Object.assign(new World(), { format: 'minio' })

  it('show an expiry as a delete, and pass lost events without a message', async () => {
    const world = minioWorld()
    world.rules = [{ ...everything, events: ['s3:ObjectRemoved:*'] }]
    for (const key of ['lost', 'k']) world.commit(key, { kind: 'delete', cause: 'lifecycle', timeMs: 59_907 })
    world.trimmed = 1
    world.start()
    await pass(world.clock, 600)
    expect([world.summaries, world.cursor]).to.deep.equal([['s3:ObjectRemoved:Delete b/k'], '2'])
    expect(world.accepted[0]?.Records[0]).to.include({ eventTime: '1970-01-01T00:00:59.907Z' })
    expect(parseWebhookState(world.job.state).lastGap).to.include({ reason: 'trimmed' })
  })

  it('wait while their metadata cannot be read', async () => {
    for (const code of ['UNAVAILABLE', 'PERMISSION_DENIED'] as const) {
      const world = minioWorld()
      world.head = () => Promise.reject(new StoreError(code, 'no'))
      world.commit('k')
      expect([await codeOf(world.start().ended), world.cursor, world.accepted]).to.deep.equal([code, '0', []])
    }
  })
})

describe('the delivery to a webhook', () => {
  it('retries with backoff, and holds the cursor and the later events of the key', async () => {
    const world = new World()
    for (const key of ['good', 'bad', 'bad', 'other']) world.commit(key)
    world.answer = (message) => ({ status: summaryOf(message).endsWith('bad') ? 302 : 200 })
    world.start()
    await pass(world.clock, 95_000)
    const gaps = world.attemptsMs.slice(3).map((atMs, at) => atMs - (world.attemptsMs[at + 2] ?? 0))
    expect(gaps).to.deep.equal([250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000])
    expect([world.accepted.length, world.cursor]).to.deep.equal([2, '1'])
    const error = 'the receiver answered 302, and redirects are not followed'
    expect(world.job.flows[0]).to.include({ error, completeToMs: world.feed[1]?.timeMs })
    world.answer = () => ({ status: 200 })
    await pass(world.clock, 31_000)
    expect([world.accepted.length, world.cursor, world.job.flows[0]?.error]).to.deep.equal([4, '4', ''])
  })

  it('gives up an attempt after 10 s', async () => {
    const world = new World()
    world.commit('k')
    world.answer = () => ({ status: 200, delayMs: 60_000 })
    world.start()
    await pass(world.clock, 11_000)
    expect(world.attemptsMs).to.deep.equal([0, 10_250])
    expect(world.job.flows[0]?.error).to.equal('the receiver did not answer within 10 s')
  })

  it('passes trimmed changes only when the receiver has accepted the notice', async () => {
    const world = new World()
    for (const key of ['lost', 'kept']) world.commit(key)
    world.trimmed = 1
    world.answer = () => ({ status: 503 })
    const first = world.start()
    await pass(world.clock, 2000)
    first.stop()
    await first.ended
    expect(world.cursor).to.equal('0')
    world.answer = () => ({ status: 200 })
    world.start()
    await pass(world.clock, 600)
    expect([world.summaries, world.cursor]).to.deep.equal([['trimmed b', 'ObjectCreated:Put b/kept'], '2'])
    expect(parseWebhookState(world.job.state).lastGap).to.deep.equal({ bucket: 'b', reason: 'trimmed', fromMs: 5 })
  })

  it('misses no event and keeps the order of each key, whatever fails', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const [world, random] = [new World(), new Prng(seed)]
      world.format = webhookFormats[seed % webhookFormats.length]!
      world.answer = () => ({ status: random.below(5) === 0 ? 500 : 200, delayMs: random.below(3) * 50 })
      let run = world.start()
      for (let step = 0; step < 60; step++) {
        for (let count = random.below(15); count > 0; count--) world.commit(`key-${random.below(12)}`)
        await pass(world.clock, random.below(400))
        const accepted = new Set(
          world.accepted.map(({ Records }) => Number.parseInt(Records[0]?.s3.object.sequencer ?? '', 16)),
        )
        const passed = world.feed.slice(0, Number(world.cursor ?? 0))
        expect(
          passed.filter(({ version }) => !accepted.has(version)),
          `seed ${seed}`,
        ).to.deep.equal([])
        if (random.below(8) > 0) continue
        run.kill()
        run = world.start()
      }
      world.answer = () => ({ status: 200 })
      await pass(world.clock, 32_000)
      const seen = world.accepted.map(({ Records: [record] }) => record?.s3.object)
      for (const key of new Set(world.feed.map((change) => change.key))) {
        const firsts = new Set(seen.flatMap((one) => (one?.key === key ? Number.parseInt(one.sequencer, 16) : [])))
        const wanted = world.feed.flatMap((change) => (change.key === key ? change.version : []))
        expect([...firsts], `seed ${seed}`).to.deep.equal(wanted)
      }
    }
  })
})
