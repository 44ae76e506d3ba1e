/** Puts that are ready at the same time share a commit, and each gets the outcome it would have had alone. */

import { expect } from 'chai'
import { isStoreError, StoreError } from '../../../src/model/errors.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { PutOptions, Store } from '../../../src/sdk/api/types.ts'
import { utf8 } from '../../../src/base/bytes.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import { fastClock } from '../fakes/net.ts'
import { turns, turnsUntil } from '../../support/turns.ts'

const many = 24

/** The outcome of a put, in one word. */
function endOf(put: Promise<unknown>): Promise<string> {
  return put.then(
    () => 'stored',
    (error: unknown) => (isStoreError(error) ? `${error.code}/${error.outcome}` : String(error)),
  )
}

describe('commits of puts that are ready together', () => {
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    const clock: Clock = { ...fastClock(20), turn: (handler) => void setImmediate(handler) }
    cluster = await createFakeCluster(3, clock)
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 5000 })
  })

  afterEach(() => store.close())

  /** Keys of each commit that was asked for. */
  const commits = (): string[][] =>
    cluster.meta.commitRequests.map(({ operations }) => operations.map(({ put }) => put?.key ?? ''))

  function putMany(options: (i: number) => PutOptions = () => ({}), count = many): Promise<string>[] {
    return Array.from({ length: count }, (_, i) => endOf(store.put('photos', `${i}`, `content ${i}`, options(i))))
  }

  it('are fewer than the puts, and each object is what was put', async () => {
    const results = await Promise.all(
      Array.from({ length: many }, (_, i) =>
        store.put('photos', `${i}`, `content ${i}`, { contentType: `text/${i}`, metadata: { number: `${i}` } }),
      ),
    )
    expect(commits().length).to.be.at.most(many / 4)
    for (const [i, result] of results.entries()) {
      expect(result).to.include({ key: `${i}`, size: `content ${i}`.length, contentType: `text/${i}`, durable: 3 })
      const object = await store.get('photos', `${i}`)
      expect(await object.text()).to.equal(`content ${i}`)
      expect(object.metadata).to.deep.equal({ number: `${i}` })
    }
  })

  it('are sent at once for a put that is alone', async () => {
    let turns = 0
    const turn = (handler: () => void): void => {
      turns++
      setImmediate(handler)
    }
    // Time barely advances, so that no timer picks up the put.
    const alone = await createFakeCluster(3, { ...fastClock(0.001), turn })
    const client = createClient(alone.env, { meta: ['meta:7400'] })
    await client.put('photos', 'alone', 'a')
    expect(turns).to.equal(0)
    await Promise.all([client.put('photos', 'one', 'a'), client.put('photos', 'other', 'b')])
    expect(turns).to.equal(1)
    await client.close()
  })

  it('that are refused for one put leave the others to be stored', async () => {
    cluster.meta.before = ({ commit }) =>
      commit?.operations.some(({ put }) => put?.key === '7')
        ? new StoreError('QUOTA_EXCEEDED', 'too much', { outcome: 'definite' })
        : undefined
    const ends = await Promise.all(putMany())
    expect(ends[7]).to.equal('QUOTA_EXCEEDED/definite')
    expect(ends.filter((end) => end === 'stored')).to.have.length(many - 1)
    expect([...cluster.meta.objects.keys()]).to.have.length(many - 1)
  })

  it('are retried with the same id when their reply was lost, and applied once', async () => {
    let lost = false
    cluster.meta.before = ({ commit }) => {
      if (lost || (commit?.operations.length ?? 0) < 2) return undefined
      lost = true
      return 'break-after'
    }
    expect(await Promise.all(putMany())).to.deep.equal(Array.from({ length: many }, () => 'stored'))
    const ids = cluster.meta.commitRequests.filter(({ operations }) => operations.length > 1).map((one) => one.commitId)
    expect(new Set(ids).size).to.equal(ids.length - 1)
  })

  it('are not retried under another id while an earlier attempt may still be applied', async () => {
    const ids = new Set<string>()
    cluster.meta.before = ({ commit }) => {
      if (commit === null || commit === undefined) return undefined
      const first = !ids.has(commit.commitId)
      ids.add(commit.commitId)
      return first ? 'break' : new StoreError('QUOTA_EXCEEDED', 'too much', { outcome: 'definite' })
    }
    const ends = await Promise.all(putMany())
    expect([...new Set(ends)]).to.deep.equal(['QUOTA_EXCEEDED/unknown'])
    expect(ids.size).to.be.at.most(many / 4)
  })

  it('continue for the others when one caller aborts, whose outcome is unknown', async () => {
    const leaves = new AbortController()
    cluster.meta.before = ({ commit }) => {
      if ((commit?.operations.length ?? 0) > 1) leaves.abort()
      return undefined
    }
    const ends = await Promise.all(putMany((i) => (i === 3 ? { signal: leaves.signal } : {})))
    expect(ends[3]).to.equal('CANCELLED/unknown')
    expect(ends.filter((end) => end === 'stored')).to.have.length(many - 1)
  })

  /** On each attempt at the first shared commit, one more caller aborts and the reply is lost. */
  function loseAnswers(leaves: readonly AbortController[], carriedOut: number): void {
    let shared: string | undefined
    let attempt = 0
    cluster.meta.before = ({ commit }) => {
      if (commit === null || commit === undefined || commit.operations.length < 2) return undefined
      shared ??= commit.commitId
      const leaver = commit.commitId === shared ? leaves[attempt] : undefined
      if (leaver === undefined) return undefined
      leaver.abort()
      return attempt++ === carriedOut ? 'break-after' : 'break'
    }
  }

  it('are retried without puts that were cancelled meanwhile, which could overwrite later changes', async () => {
    const leaves = [new AbortController(), new AbortController()]
    loseAnswers(leaves, Number.POSITIVE_INFINITY)
    const ends = await Promise.all(putMany((i) => ({ ...(leaves[i] && { signal: leaves[i].signal }) })))
    expect(ends.slice(0, 2)).to.deep.equal(['CANCELLED/unknown', 'CANCELLED/unknown'])
    expect([...new Set(ends.slice(2))]).to.deep.equal(['stored'])
    const kept = ends.flatMap((end, i) => (end === 'stored' ? [`photos/${i}`] : []))
    expect([...cluster.meta.objects.keys()].sort()).to.deep.equal(kept.sort())
  })

  for (const carriedOut of [0, 1, 2]) {
    it(`give each put its own answer when attempt ${carriedOut + 1} was applied and callers aborted since`, async () => {
      const leaves = [new AbortController(), new AbortController(), new AbortController()]
      loseAnswers(leaves, carriedOut)
      const puts = Array.from({ length: many }, (_, i) =>
        store.put('photos', `${i}`, `content ${i}`, { ...(leaves[i] && { signal: leaves[i].signal }) }),
      )
      const ends = await Promise.all(puts.map(endOf))
      expect(ends).to.deep.equal(ends.map((_, i) => (i < leaves.length ? 'CANCELLED/unknown' : 'stored')))
      for (const [i, put] of puts.entries()) {
        if (i < leaves.length) continue
        const { entry } = cluster.meta.objects.get(`photos/${i}`) ?? {}
        expect(await put).to.include({ key: `${i}`, size: `content ${i}`.length, version: entry?.version })
      }
      expect(cluster.meta.objects.size).to.equal(many - carriedOut)
    })
  }

  it('omit puts that were cancelled before sending, whose failure was reported as definite', async () => {
    // This fetches the writer lease first, because the deletes fill the client's session.
    await store.put('photos', 'first', 'content')
    cluster.meta.objects.clear()
    cluster.meta.before = ({ commit }) => (commit?.operations.some((one) => one.delete) ? 'hang' : undefined)
    const [busy, leaves] = [new AbortController(), new AbortController()]
    // The maximum number of commits in flight.
    const deletes = Array.from({ length: 512 }, (_, i) =>
      endOf(store.delete('photos', `old ${i}`, { signal: busy.signal })),
    )
    const puts = putMany((i) => (i % 2 === 0 ? { signal: leaves.signal } : {}))
    await turnsUntil(() => cluster.storage.every(({ chunks }) => chunks.size === many + 1))
    await turns(50)
    leaves.abort()
    await Promise.all(puts.filter((_, i) => i % 2 === 0))
    busy.abort()
    await Promise.all(deletes)
    const ends = await Promise.all(puts)
    expect(ends).to.deep.equal(ends.map((_, i) => (i % 2 === 0 ? 'CANCELLED/definite' : 'stored')))
    const stored = ends.flatMap((end, i) => (end === 'stored' ? [`photos/${i}`] : []))
    expect([...cluster.meta.objects.keys()].sort()).to.deep.equal(stored.sort())
  })

  for (const count of [1, many]) {
    it(`have an unknown outcome when callers abort in flight, whatever the abort reason, ${count} at once`, async () => {
      const leaves = new AbortController()
      cluster.meta.before = ({ commit }) => {
        if (commit === null || commit === undefined) return undefined
        setImmediate(() => leaves.abort(new StoreError('CONDITION_FAILED', 'another put failed')))
        return 'hang'
      }
      const ends = await Promise.all(putMany(() => ({ signal: leaves.signal }), count))
      expect([...new Set(ends)]).to.deep.equal(['CONDITION_FAILED/unknown'])
    })
  }

  it('are cancelled when all callers abort', async () => {
    const leaves = new AbortController()
    cluster.meta.before = ({ commit }) => {
      if (commit === null || commit === undefined) return undefined
      setImmediate(() => leaves.abort())
      return 'hang'
    }
    const ends = await Promise.all(putMany(() => ({ signal: AbortSignal.any([leaves.signal]) })))
    expect([...new Set(ends)]).to.deep.equal(['CANCELLED/unknown'])
  })

  it('contain an object only once, and no conditional put', async () => {
    const same = Array.from({ length: 6 }, (_, i) => endOf(store.put('photos', 'same', utf8(`version ${i}`))))
    const conditional = putMany(() => ({ ifAbsent: true }))
    const ends = await Promise.all([...same, ...conditional])
    expect([...new Set(ends)]).to.deep.equal(['stored'])
    for (const keys of commits()) expect(new Set(keys).size).to.equal(keys.length)
    for (const { operations } of cluster.meta.commitRequests) {
      if (operations.some(({ put }) => put?.condition?.ifAbsent)) expect(operations).to.have.length(1)
    }
  })

  for (const answer of ['refused', 'lost'] as const) {
    it(`replace the replicas on a fenced disk, when their first answer is ${answer}`, async () => {
      const [node] = cluster.storage
      if (node === undefined) throw new Error('no node')
      let shared: string | undefined
      cluster.meta.before = ({ commit }) => {
        if (shared !== undefined || commit === null || commit === undefined || commit.operations.length < 2)
          return undefined
        shared = commit.commitId
        node.generation++
        return answer === 'lost' ? 'break' : undefined
      }
      const ends = await Promise.all(putMany(() => ({ write: 'all' })))
      expect([...new Set(ends)]).to.deep.equal(['stored'])
      // A commit that may have been applied is only ever retried unchanged.
      expect(cluster.meta.commits.has(shared ?? '')).to.equal(answer === 'lost')
      for (const { chunks } of cluster.meta.objects.values()) {
        for (const { replicas } of chunks) {
          const counted = replicas.filter(({ disk, generation }) => disk !== 1 || generation === node.generation)
          expect(counted).to.have.length(3)
        }
      }
    })
  }
})
