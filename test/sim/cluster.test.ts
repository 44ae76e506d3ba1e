/** Whole-cluster simulations: fixed seeds satisfy all invariants, runs are deterministic, and hangs are detected. */

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect } from 'chai'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { SimFailure } from '../../src/sim/cluster/outcome.ts'
import type { FaultKind } from '../../src/sim/cluster/nemesis.ts'
import type { SwarmOverrides } from '../../src/sim/cluster/swarm.ts'
import { slowTurns, turns } from '../../tools/turns.ts'

/** A run that once failed. If the seed's random choices change, it still runs but no longer covers that bug. */
interface Pinned extends SwarmOverrides {
  readonly seed: number
  readonly faults?: readonly FaultKind[]
  readonly chaosMs: number
  /** The bug that the run found. */
  readonly why: string
}

const pinned = JSON.parse(readFileSync(resolve('test/sim/seeds.json'), 'utf8')) as readonly Pinned[]

const healMs = 120_000

describe('sim: cluster', () => {
  for (const storage of ['real', 'model'] as const) {
    it(`satisfies all invariants and recovers, with ${storage} storage nodes`, async () => {
      const result = await simulate({ seed: 1, turns, chaosMs: 5000, healMs, storage })
      // Five seconds of faults block clients most of the time. A run without any successful operation proves nothing.
      expect(result.operations).to.be.at.least(10)
    })
  }

  it('loses no data while storage nodes are drained and maintained during faults', async () => {
    const faults: FaultKind[] = ['node-mode', 'crash-storage', 'crash-leader', 'reset']
    for (const seed of [21, 22, 23]) await simulate({ seed, turns, chaosMs: 4000, healMs, storage: 'model', faults })
  })

  for (const seed of [2, 3]) {
    it(`satisfies all invariants while chunks are relayed, with seed ${seed}`, async () => {
      const { pulls } = await simulate({ seed, turns, chaosMs: 4000, healMs, relays: true })
      expect(pulls).to.be.at.least(10)
    })
  }

  for (const { why, ...options } of pinned) {
    it(`passes regression seed ${options.seed}: ${why}`, async () => {
      await simulate({ ...options, turns, healMs })
    })
  }

  for (const storage of ['real', 'model'] as const) {
    it(`is deterministic for a seed and differs between seeds, with ${storage} storage nodes`, async () => {
      const options = { chaosMs: 2000, healMs, storage }
      const first = await simulate({ ...options, seed: 11, turns })
      const second = await simulate({ ...options, seed: 11, turns })
      const slow = await simulate({ ...options, seed: 11, turns: slowTurns })
      const other = await simulate({ ...options, seed: 12, turns })
      expect(second.hash).to.equal(first.hash)
      expect(second.events).to.equal(first.events)
      expect(slow.hash).to.equal(first.hash)
      expect(other.hash).not.to.equal(first.hash)
    })
  }

  it('reports the options that reproduce a failed run', async () => {
    const drawn: unknown = await simulate({ seed: 6, turns, chaosMs: 500, healMs: 1 }).catch((error: unknown) => error)
    expect(drawn).to.be.instanceOf(SimFailure)
    const { message, faults, clients, storage } = drawn as SimFailure
    expect(message).to.match(/not done within 1 ms of virtual time/)
    const first = await simulate({ seed: 6, turns, chaosMs: 500, healMs })
    const again = await simulate({ seed: 6, turns, chaosMs: 500, healMs, faults, clients, storage })
    expect(again.hash).to.equal(first.hash)
  })
})
