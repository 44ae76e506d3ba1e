/** Whole-cluster simulations with erasure coding, and the checks that judge them. */

import { expect } from 'chai'
import { encode } from '../../src/base/schema.ts'
import { keys } from '../../src/core/meta/schema/keys.ts'
import { chunkRecord, diskRecord } from '../../src/core/meta/schema/records.ts'
import { erasureKeys, type StripeRecord, stripeRecord } from '../../src/core/meta/stripes/schema.ts'
import type { RealDisk } from '../../src/sim/cluster/real-disk.ts'
import { checkDecodable, checkTotals, leakProblem, stripeProblem } from '../../src/sim/erasure/checks.ts'
import { expectedParity } from '../../src/sim/erasure/parity.ts'
import { StripeTolerance } from '../../src/sim/erasure/tolerance.ts'
import { Truth } from '../../src/sim/erasure/truth.ts'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { addErasureCounts, noErasureCounts } from '../../src/sim/erasure/counts.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: erasure coding', () => {
  const options = { turns, chaosMs: 4000, healMs: 120_000, erasure: true }

  it('converts, writes, gives up, loses, rebuilds and unseals stripes under faults, and keeps every object', async () => {
    const total = noErasureCounts()
    // Seed 4 has a node for each member, and seed 8 has three nodes. The others run only while a count is 0.
    for (const seed of [4, 8, 2, 19, 5, 7]) {
      addErasureCounts(total, (await simulate({ ...options, seed })).erasure ?? noErasureCounts())
      if (seed !== 4 && !Object.values(total).includes(0)) break
    }
    for (const [name, count] of Object.entries(total)) expect(count, name).to.be.at.least(1)
  })

  it('is deterministic for a seed', async () => {
    const short = { ...options, seed: 12, chaosMs: 1000 }
    expect((await simulate(short)).hash).to.equal((await simulate(short)).hash)
  })
})

describe('sim: the checks of stripes', () => {
  const data = [Uint8Array.of(1, 2, 3), Uint8Array.of(200, 100)]
  const stripe: StripeRecord = {
    bucket: 0,
    manifest: '0'.repeat(32),
    data: data.map(({ length }, id) => ({ id, length, copies: 3 })),
    parity: [2, 3],
    isUnsealing: false,
  }

  /** A 2+2 stripe whose member i is chunk i on disk i. `stored` has the true contents of the disks. */
  function cluster(nodes = ['a', 'b', 'c', 'd'], zones = ['x', 'x', 'y', 'y']) {
    const members = [...data, expectedParity(data, 0), expectedParity(data, 1)]
    const stored = members.map((bytes, id) => new Map([[id, bytes]]))
    const state = new Map([[erasureKeys.stripe(2).join(), encode(stripeRecord, stripe)]])
    const disks = stored.map((chunks, i) => {
      const [id, node] = [String(i).repeat(32), nodes[i] ?? '']
      const facts = { generation: 1, live: true, reconciled: true, capacityBytes: 0, usedBytes: 0, removed: false }
      state.set(keys.disk(i).join(), encode(diskRecord, { ...facts, id, node, state: 'ok' }))
      const chunk = { length: 3, root: new Uint8Array(8), copies: 1, references: 1, pinned: false, stripe: 2 }
      const replicas = [{ disk: i, generation: 1, state: 'current' as const }]
      state.set(
        keys.chunk(i).join(),
        encode(chunkRecord, { ...chunk, commitId: id, committedMs: 0, garbageMs: 0, replicas }),
      )
      const has = (chunkId: number): boolean => chunks.has(chunkId)
      const disk = { id, intact: has, holds: has, bytesOf: (chunkId: number) => chunks.get(chunkId) }
      return { disk: disk as unknown as RealDisk, node, zone: zones[i] ?? '' }
    })
    return { stored, truth: new Truth(disks, (key) => state.get(key.join())) }
  }

  it('find a shared node, a crowded zone, wrong parity, a leaked copy and a missing index entry', () => {
    const { truth, stored } = cluster()
    expect(stripeProblem(truth, 2, stripe)).to.equal(undefined)
    expect(leakProblem(truth, 3, false)).to.equal(undefined)
    expect(stripeProblem(cluster(['a', 'a', 'c', 'd']).truth, 2, stripe)).to.include('share a node')
    expect(stripeProblem(cluster(undefined, ['x', 'x', 'x', 'y']).truth, 2, stripe)).to.include('zone x has more')
    stored[3]?.set(3, expectedParity(data, 0))
    expect(stripeProblem(truth, 2, stripe)).to.include('parity chunk 3 differs')
    stored[0]?.set(3, expectedParity(data, 1))
    expect(leakProblem(truth, 3, false)).to.equal('a still stores chunk 3, unlisted')
    expect(() => checkTotals(truth, 'coded', [2])).to.throw('disagree on stripe 2')
  })

  it('let the nemesis destroy m members and no more', () => {
    const { truth, stored } = cluster()
    const allowed = truth.disks.map(({ disk }, id) => {
      const isAllowed = new StripeTolerance().allows(truth, disk, [id])
      if (isAllowed) stored[id]?.clear()
      return isAllowed
    })
    expect(allowed).to.deep.equal([true, true, false, false])
    checkDecodable(truth, stripe)
    stored[2]?.clear()
    expect(() => checkDecodable(truth, stripe)).to.throw('needs 2 members, and has 1 intact')
  })
})
