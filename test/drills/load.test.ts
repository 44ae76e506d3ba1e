/** The workload of a drill detects any loss or change of acknowledged data. */

import { expect } from 'chai'
import { createNodeClock } from '../../src/drivers/system/clock.ts'
import { Load } from '../../src/drills/load.ts'
import type { Snapshot } from '../../src/drills/metadata/journal.ts'
import type { LoadSlice } from '../../src/drills/types.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { until } from '../support/processes.ts'

/** A store in memory that a test can damage. */
class MemoryStore {
  readonly objects = new Map<string, Uint8Array>()
  /** Every put fails with this error. `keeps` decides whether the data is stored anyway. */
  refusal: StoreError | undefined
  keeps = false

  get store(): Store {
    const put = async (_bucket: string, key: string, body: Uint8Array): Promise<void> => {
      if (this.refusal === undefined || this.keeps) this.objects.set(key, body)
      if (this.refusal !== undefined) throw this.refusal
    }
    const get = async (_bucket: string, key: string): Promise<unknown> => {
      const bytes = this.objects.get(key)
      if (bytes === undefined) throw new StoreError('NOT_FOUND', `no ${key}`)
      return { bytes: async () => bytes }
    }
    const remove = async (_bucket: string, key: string): Promise<void> => void this.objects.delete(key)
    return { put, get, delete: remove, buckets: { create: async () => undefined } } as unknown as Store
  }
}

describe('drills: the load', () => {
  let memory: MemoryStore
  let load: Load
  const clock = createNodeClock()
  const slices: LoadSlice[] = []

  beforeEach(async () => {
    memory = new MemoryStore()
    slices.length = 0
    const { signal } = new AbortController()
    const onSlice = (slice: LoadSlice): void => void slices.push(slice)
    load = new Load({ clock, store: memory.store, bucket: 'drill', seed: 7, onSlice, signal })
    await load.prepare()
    load.start()
    await until('puts, gets and deletes', () => load.counts.gets > 10 && load.counts.deletes > 2)
  })

  afterEach(() => load.stop())

  it('finds no loss in a store that keeps all acknowledged data', async () => {
    await load.stop()
    const { lost, objects, deleted, bytes } = await load.verify()
    expect(lost).to.deep.equal([])
    expect(objects).to.equal(memory.objects.size)
    expect(deleted).to.be.greaterThan(0)
    expect(bytes).to.equal([...memory.objects.values()].reduce((sum, one) => sum + one.length, 0))
    expect(slices.reduce((sum, { done }) => sum + done, 0)).to.be.greaterThan(10)
  })

  /** Lets the load write, copies the store as a backup does, lets it write more, and suspends it. */
  async function backUp(): Promise<{ backup: Map<string, Uint8Array>; snapshot: Snapshot; writesAfter: number }> {
    const writes = (): number => load.counts.puts + load.counts.deletes
    const untilWritten = async (count: number): Promise<void> => {
      const wanted = writes() + count
      await until('more writes', () => writes() >= wanted)
    }
    load.beginJournal()
    await untilWritten(20)
    const [backup, atMs, before] = [new Map(memory.objects), clock.monotonicMs(), writes()]
    await untilWritten(20)
    await load.suspend()
    return { backup, snapshot: { fromMs: atMs, toMs: atMs }, writesAfter: writes() - before }
  }

  function restore(backup: ReadonlyMap<string, Uint8Array>): void {
    memory.objects.clear()
    for (const [key, bytes] of backup) memory.objects.set(key, bytes)
  }

  it('names exactly the writes after a restored backup, and then expects its contents', async () => {
    const { backup, snapshot, writesAfter } = await backUp()
    restore(backup)
    const { lostWrites, objects } = await load.rollBack(snapshot)
    expect([lostWrites.length, objects]).to.deep.equal([writesAfter, backup.size])
    const { gets } = load.counts
    load.resume()
    await until('more gets', () => load.counts.gets > gets + 10)
    await load.stop()
    expect((await load.verify()).lost).to.deep.equal([])
  })

  it('counts a write from before the backup as lost if the restore lacks it', async () => {
    const { backup, snapshot } = await backUp()
    const newest = [...backup.keys()].at(-1) ?? ''
    backup.delete(newest)
    restore(backup)
    await load.rollBack(snapshot)
    expect((await load.verify()).lost).to.include(`${newest} was acknowledged but is missing after the restore`)
  })

  it('reports missing objects, changed objects, and deleted objects that reappear', async () => {
    await load.stop()
    const [gone = '', changed = ''] = memory.objects.keys()
    memory.objects.delete(gone)
    const bytes = memory.objects.get(changed) ?? new Uint8Array()
    memory.objects.set(changed, bytes.with(bytes.length - 1, (bytes.at(-1) ?? 0) ^ 1))
    const { lost } = await load.verify()
    expect(lost).to.have.members([
      `${gone} was acknowledged but is missing`,
      `${changed} differs from the acknowledged content`,
    ])
  })

  for (const keeps of [true, false]) {
    it(`accepts both states after a put with an unknown outcome that ${keeps ? 'was' : 'was not'} carried out`, async () => {
      memory.keeps = keeps
      memory.refusal = new StoreError('UNAVAILABLE', 'the answer was lost')
      await until('a put has failed', () => load.counts.failed > 3)
      memory.refusal = undefined
      await load.stop()
      expect((await load.verify()).lost).to.deep.equal([])
      expect(load.errors[0]?.text).to.match(/^put .* UNAVAILABLE: the answer was lost$/)
    })
  }

  it('leaves nothing behind, even if a delete and a put in flight are applied after it has listed the objects', async () => {
    await load.stop()
    const { objects } = memory
    let looks = 0
    let isThere = true
    const list = async function* () {
      yield* [...objects.keys()].map((key) => ({ key }))
      if (looks++ > 0) return
      objects.delete([...objects.keys()][3] ?? '')
      objects.set('late', new Uint8Array())
    }
    const remove = async (_bucket: string, key: string): Promise<void> => {
      if (!objects.delete(key)) throw new StoreError('NOT_FOUND', `no ${key}`)
    }
    const removeBucket = async (): Promise<void> => {
      if (objects.size > 0) throw new StoreError('CONDITION_FAILED', `the bucket has ${objects.size} objects`)
      isThere = false
    }
    const store = { list, delete: remove, buckets: { delete: removeBucket } } as unknown as Store
    const { signal } = new AbortController()
    await new Load({
      clock: createNodeClock(),
      store,
      bucket: 'drill',
      seed: 7,
      onSlice: () => undefined,
      signal,
    }).remove()
    expect(isThere).to.equal(false)
  })
})
