/** The summaries are built online, and agree with the records whatever happens meanwhile. */

import { expect } from 'chai'
import type { Schema } from '../../../../src/base/schema.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import {
  addToCount,
  placementKey,
  placementsKey,
  placementsMax,
  placementsRecord,
} from '../../../../src/core/meta/summaries/placements.ts'
import { summariesKey } from '../../../../src/core/meta/summaries/schema.ts'
import { keyName } from '../../../../src/core/meta/view.ts'
import { auditSummaries } from '../../../../src/meta/control/summaries/audit.ts'
import { countEntries, hasCounts } from '../../../../src/meta/control/summaries/read.ts'
import { Seeded } from '../../../../src/sim/world/seed.ts'
import { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('summaries: the build', () => {
  let world: ControlWorld
  let lease: number
  const state = () => world.machine.points.summaries()
  const ready = () => world.until('built', () => state().phase === 'ready')
  const mismatches = async () => (await auditSummaries(world.machine.queries))?.mismatches

  beforeEach(async () => {
    world = await ControlWorld.make([], { scannedChunksMax: 0 }, 4)
    world.nodes = [1, 2, 3].map((number) => Object.assign(new FakeNode(world, number, 'a'), { versionMax: 5 }))
    for (const node of world.nodes) node.attach()
    await world.settle()
    lease = await world.lease()
    for (let i = 0; i < 60; i += 2) await world.chunk(lease, i, 2, [1, 2 + (i % 4) / 2])
  })
  afterEach(() => world.stopWithoutErrors())

  /** Leaves the steps of the build to the test. */
  async function begin(): Promise<void> {
    world.resign()
    await world.propose({ kind: 'raiseVersion', version: 5 })
    await world.propose({ kind: 'clearSummaries', build: 1, keys: [], isLast: true })
  }

  function lead(): void {
    world.back()
    for (const node of world.nodes) node.attach()
  }

  it('writes nothing below version 5, and starts with the upgrade', async () => {
    expect([state().build, await countEntries(world.machine.queries)]).to.deep.equal([0, []])
    await world.propose({ kind: 'raiseVersion', version: 5 })
    await ready()
    expect(await mismatches()).to.deep.equal([])
    expect((await world.control.leader().summaries.diskTotals())?.get(2)).to.deep.equal({ count: 15, bytes: 15_000 })
  })

  for (const steps of [0, 1, 2, 3, 4, 5]) {
    it(`counts each chunk once despite changes, repeated entries and a new leader after ${steps} steps`, async () => {
      const random = new Seeded(steps + 1)
      const change = async (): Promise<void> => {
        const chunk = lease + random.below(60)
        if (world.machine.points.chunk(chunk) === undefined) {
          if (chunk % 2 === 1) await world.chunk(lease, chunk - lease, 3, [1, 2], [3])
          return
        }
        await world.propose({ kind: 'unpinChunk', chunk })
        await world.propose({ kind: 'reclaim', graceMs: 0, chunks: [chunk] })
        for (const { disk, generation } of world.nodes.slice(chunk % 2)) {
          await world.propose({ kind: 'deleted', disk, generation, chunks: [chunk] })
        }
      }
      await begin()
      for (let step = 1; step <= steps; step++) {
        const [from, to] = [state().cursor, lease + 10 * step]
        const ids = (await world.machine.queries.chunksFrom(from, 60)).flatMap(({ chunk }) => (chunk < to ? chunk : []))
        const gaps = ids.map((id, i) => id - (ids[i - 1] ?? from))
        for (let i = 0; i < 12; i++) await change()
        for (let i = 0; i < 2; i++) await world.propose({ kind: 'buildSummaries', build: 1, from, to, gaps })
        expect([state().cursor, hasCounts(world.machine.points)]).to.deep.equal([to, false])
      }
      lead()
      await ready()
      world.resign()
      expect([state().build, await mismatches()]).to.deep.equal([1, []])
    })
  }

  it('reports wrong counts, deletes nothing because of them, and builds them again', async () => {
    await begin()
    await world.propose({ kind: 'buildSummaries', build: 1, from: 0, to: state().end, gaps: [lease] })
    lead()
    await world.advance(2000)
    const audit = world.control.leader().summaries.audit()
    await world.until('counted again', () => audit?.mismatches !== undefined)
    expect(audit?.mismatches).to.have.length(3).and.include('the digests of disk 1, 2, 3 differ from the records')
    expect(audit?.mismatches?.[0]).to.match(/disks \[1, 2\].* summary has 1 with 1000 bytes.* records have 15 with/)
    await ready()
    expect([state().build, await mismatches()]).to.deep.equal([2, []])
    expect(world.nodes.map(({ chunks }) => chunks.size)).to.deep.equal([30, 15, 15])
  })

  it('starts again after a recovery', async () => {
    await begin()
    await world.propose({ kind: 'recovered', incarnation: 2 })
    expect(state()).to.include({ build: 2, phase: 'clearing' })
  })

  it('refuses to clear other keys, or to count a chunk twice', async () => {
    await begin()
    for (const key of [keys.chunk(lease), summariesKey, new Uint8Array(0)]) {
      expect(await world.propose({ kind: 'clearSummaries', build: 2, keys: [key], isLast: false })).to.include({
        code: 'INVALID_ARGUMENT',
      })
    }
    for (const gaps of [[lease, 0], [lease + 9]]) {
      expect(await world.propose({ kind: 'buildSummaries', build: 1, from: 0, to: lease + 9, gaps })).to.include({
        code: 'INVALID_ARGUMENT',
      })
    }
  })

  it('stops counting above the limit of placements', () => {
    const values = new Map<string, unknown>()
    const records = {
      get: <T>(key: Uint8Array, _schema: Schema<T>) => values.get(keyName(key)) as T | undefined,
      put: <T>(key: Uint8Array, _schema: Schema<T>, value: T) => void values.set(keyName(key), value),
      del: (key: Uint8Array) => void values.delete(keyName(key)),
    }
    const points = { ...world.machine.points, records, summaries: () => ({ ...state(), phase: 'ready' as const }) }
    records.put(placementsKey, placementsRecord, { count: placementsMax - 1, hasOverflowed: false })
    const usable = [1, 1, 2, 3].map((disk) => {
      addToCount(records, placementKey({ kind: 'chunks', use: 'replicated', copies: 1, disks: [disk] }), 1, lease, 1)
      return hasCounts(points)
    })
    expect([usable, values.size]).to.deep.equal([[true, true, false, false], 2])
  })
})
