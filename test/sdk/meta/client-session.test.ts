/** Mutating calls are applied exactly once, whichever messages are lost (docs/RULES.md, rule 14). */

import { expect } from 'chai'
import { ClientSession } from '../../../src/sdk/meta/client-session.ts'
import { simClock, World } from '../../../src/sim/world/clock.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { simEntropy } from '../../../src/sim/world/sinks.ts'
import { turns } from '../../../tools/turns.ts'
import { ignore, living } from '../../sim/living.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { CallWindow } from '../../../src/sdk/meta/client-session.ts'
import { type ClientOptions, createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import type { FakeSessions } from '../fakes/sessions.ts'
import { turnsUntil } from '../../support/turns.ts'
import { failureOf } from '../../support/outcomes.ts'

describe('client session', () => {
  let cluster: FakeCluster
  let sessions: FakeSessions
  let store: Store

  async function open(options: Partial<ClientOptions> = {}): Promise<void> {
    cluster = await createFakeCluster(3)
    sessions = cluster.meta.sessions
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 5000, ...options })
  }

  /** The first call of `kind` is either applied or dropped, and never answered. */
  function loseFirst(kind: string, how: 'break' | 'break-after' | 'hang'): void {
    let lost = false
    cluster.meta.before = (request) => {
      if (lost || request.body !== kind) return undefined
      lost = true
      return how
    }
  }

  const count = (kind: string): number => cluster.meta.calls.filter((call) => call === kind).length

  beforeEach(() => open())

  afterEach(() => store.close())

  it('is opened by the first call that needs one, shared, and closed with the store', async () => {
    expect(await store.buckets.list()).to.have.lengthOf(1)
    expect(sessions.opened).to.deep.equal([])
    await Promise.all([store.buckets.create('pets'), store.buckets.create('cars'), store.put('photos', 'cat', 'miau')])
    expect(sessions.opened).to.have.lengthOf(1)
    expect(sessions.done.sort()).to.deep.equal(['createBucket', 'createBucket', 'grantLease'])
    await store.close()
    expect(sessions.open.size).to.equal(0)
    expect(sessions.done).to.include('releaseLease')
  })

  it('retries a call whose reply was lost with the same number, and returns the first result', async () => {
    await store.buckets.create('pets')
    loseFirst('deleteBucket', 'break-after')
    await store.buckets.delete('pets')
    expect(sessions.sent).to.deep.equal([1, 2, 2])
    expect(sessions.done).to.deep.equal(['createBucket', 'deleteBucket'])
  })

  it('retries a call that timed out with the same number', async () => {
    loseFirst('createBucket', 'hang')
    await store.buckets.create('pets')
    expect(sessions.sent).to.deep.equal([1])
    expect(count('createBucket')).to.equal(2)
  })

  it('returns the original refusal, with a definite outcome, when its reply was lost', async () => {
    loseFirst('deleteBucket', 'break-after')
    const error = await failureOf(store.buckets.delete('none'))
    expect([error.code, error.outcome]).to.deep.equal(['NOT_FOUND', 'definite'])
    expect(sessions.done).to.deep.equal(['deleteBucket'])
  })

  it('fails with SESSION_EXPIRED and an unknown outcome when the call may have been applied, and continues in a new session', async () => {
    await store.buckets.create('pets')
    let broken = false
    cluster.meta.before = (request) => {
      if (request.body !== 'deleteBucket' || broken) return undefined
      broken = true
      sessions.expire()
      return 'break'
    }
    const error = await failureOf(store.buckets.delete('pets'))
    expect([error.code, error.outcome]).to.deep.equal(['SESSION_EXPIRED', 'unknown'])
    expect(cluster.meta.buckets.has('pets'), 'not carried out again').to.equal(true)
    await store.buckets.delete('pets')
    expect(sessions.opened).to.have.lengthOf(2)
  })

  it('fails all waiting calls together when it cannot be opened', async () => {
    cluster.meta.before = (request) => (request.openSession ? 'break' : undefined)
    const { clock } = cluster.env
    const startMs = clock.monotonicMs()
    const failures = await Promise.all(Array.from({ length: 20 }, () => failureOf(store.buckets.delete('photos'))))
    expect(new Set(failures.map(({ outcome }) => outcome))).to.deep.equal(new Set(['definite']))
    expect(clock.monotonicMs() - startMs).to.be.below(20_000)
    cluster.meta.before = () => undefined
    await store.buckets.create('pets')
  })

  it('retries in a new session when the call cannot have been applied in the expired one', async () => {
    await store.buckets.create('pets')
    sessions.expire()
    await Promise.all([store.buckets.delete('pets'), store.buckets.create('cars')])
    expect(sessions.opened).to.have.lengthOf(2)
    expect(sessions.done.filter((kind) => kind === 'deleteBucket')).to.have.lengthOf(1)
  })

  it('carries the commits that a key can refuse, and no others', async () => {
    await store.put('photos', 'cat', 'miau')
    await store.put('photos', 'dog', 'wuff', { ifAbsent: true })
    await store.put('photos', 'dog', 'wau', { ifMatch: 2 })
    await store.copy({ bucket: 'photos', key: 'cat' }, { bucket: 'photos', key: 'cow' })
    await store.delete('photos', 'cat')
    expect(sessions.done.filter((kind) => kind === 'commit')).to.have.lengthOf(4)
    expect(count('commit')).to.equal(5)
  })

  it('is kept alive while the client is idle, and only then', async () => {
    sessions.ttlMs = 3000
    await store.buckets.create('pets')
    for (let i = 0; i < 20; i++) {
      await new Promise((resolve) => setTimeout(resolve, 10)) // 200 ms of the client's clock
      await store.buckets.create(`pets-${i}`)
    }
    const busy = sessions.keeps
    await turnsUntil(() => sessions.keeps >= busy + 2)
    expect(busy).to.be.below(4)
    expect(sessions.opened).to.have.lengthOf(1)
  })

  it('is left to expire after 15 idle minutes, and the next call opens another', async () => {
    const world = new World({ turns })
    const clock = simClock(world, living('client'))
    const calls: string[] = []
    const leader = { call: async (kind: string) => (calls.push(kind), { ttlMs: 900_000, callsMax: 8, receipt: '' }) }
    const session = new ClientSession({ clock, entropy: simEntropy(new Seeded(1)) } as never, leader as never)
    const create = () => session.call('createBucket', {}, { signal: new AbortController().signal })
    await create()
    await world.run(86_400_000, ignore, () => false)
    await create()
    expect(calls).to.eql(['openSession', 'createBucket', 'keepSession', 'keepSession', 'openSession', 'createBucket'])
  })

  it('opens a new one after a keep-alive found it expired', async () => {
    sessions.ttlMs = 600
    await store.buckets.create('pets')
    sessions.expire()
    const keeps = sessions.keeps
    await turnsUntil(() => sessions.keeps > keeps)
    await store.buckets.delete('pets')
    expect(sessions.opened).to.have.lengthOf(2)
  })

  for (const mode of ['version 1', 'unknown', 'full'] as const) {
    it(`is omitted when the cluster offers none: ${mode}`, async () => {
      sessions.mode = mode
      await store.buckets.create('pets')
      loseFirst('deleteBucket', 'break-after')
      await store.buckets.delete('pets')
      await store.put('photos', 'cat', 'miau')
      expect(count('openSession')).to.equal(1)
      expect(sessions.sent).to.deep.equal([])
    })
  }

  it('is not used by a client that wants none', async () => {
    await store.close()
    await open({ sessions: false })
    await store.buckets.create('pets')
    await store.put('photos', 'cat', 'miau')
    expect(count('openSession')).to.equal(0)
  })

  it('reports a failure to open as a call that was not sent', async () => {
    cluster.meta.before = () => new StoreError('NOT_LEADER', 'no leader is known')
    const error = await failureOf(store.buckets.create('pets'))
    expect([error.code, error.outcome]).to.deep.equal(['NO_QUORUM', 'definite'])
  })

  it('keeps one id across retries of the open, even by another call', async () => {
    loseFirst('openSession', 'break-after')
    await store.buckets.create('pets')
    expect(sessions.opened).to.have.lengthOf(1)
    await store.close()
    await open()
    loseFirst('openSession', 'hang')
    const controller = new AbortController()
    const first = failureOf(store.buckets.create('pets', { signal: controller.signal }))
    await turnsUntil(() => count('openSession') === 1)
    const second = store.buckets.create('cars')
    controller.abort()
    expect((await first).code).to.equal('CANCELLED')
    await second
    expect(sessions.opened).to.have.lengthOf(1)
    expect(sessions.done).to.deep.equal(['createBucket'])
  })

  it('limits unanswered calls as the cluster requires, and reports which replies may be dropped', async () => {
    sessions.callsMax = 4
    await Promise.all(Array.from({ length: 40 }, (_, at) => store.buckets.create(`bucket-${at}`)))
    expect(sessions.done).to.have.lengthOf(40)
    expect(sessions.kept).to.be.at.most(4)
  })

  it('stays usable while one call waits long, and queued calls can be aborted', async () => {
    sessions.callsMax = 2
    cluster.meta.before = (request) => (request.createBucket?.name === 'slow' ? 'hang' : undefined)
    const slow = failureOf(store.buckets.create('slow', { timeoutMs: 4000 }))
    await turnsUntil(() => count('createBucket') === 1)
    await store.buckets.create('fast')
    const waiting = await failureOf(store.buckets.create('waits', { timeoutMs: 100 }))
    expect(waiting.code).to.equal('TIMEOUT')
    await slow
    await store.buckets.create('later')
    expect(sessions.done).to.deep.equal(['createBucket', 'createBucket'])
  })
})

describe('sequence numbers of a session', () => {
  const { signal } = new AbortController()

  it('increase, never repeat, and stay within the window', async () => {
    const calls = new CallWindow(2)
    expect([await calls.take(signal), await calls.take(signal)]).to.deep.equal([1, 2])
    let third = 0
    const taking = calls.take(signal).then((sequence) => (third = sequence))
    calls.settle(2)
    await Promise.resolve()
    expect([third, calls.lowest], 'the first one still waits').to.deep.equal([0, 1])
    calls.settle(1)
    expect(await taking).to.equal(3)
    expect(calls.lowest).to.equal(3)
  })
})
