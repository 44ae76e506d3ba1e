/** How long new chunks wait for a replica on a disk whose space is being reclaimed. */

import { setImmediate as turn } from 'node:timers/promises'
import { expect } from 'chai'
import type { Env } from '../../../src/ports/env.ts'
import type { MetaCaller } from '../../../src/sdk/meta/calls.ts'
import { Placements } from '../../../src/sdk/write/placements.ts'
import { WritePolicy } from '../../../src/sdk/write/replicas/write-policy.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

/** The leader places chunks on `disksAt` of three disks, and says that the others will have room. */
function placer(disksAt: (nowMs: number) => number): {
  take(): Promise<[disks: number, seconds: number]>
  clock: ManualClock
} {
  const clock = new ManualClock()
  const env = { clock, entropy: { unit: () => 0.5 } } as unknown as Env
  const call = (): Promise<object> => {
    const numbers = [1, 2, 3].slice(0, disksAt(clock.monotonicMs()))
    const disks = numbers.map((disk) => ({ disk, node: `s${disk}`, zone: 'default' }))
    const lacking = 3 - numbers.length
    const placements = Array.from({ length: 32 }, () => ({ disks: numbers }))
    return Promise.resolve({ placements, disks, full: lacking, reclaiming: lacking, away: 0, roomBytes: 1, zonesUp: 1 })
  }
  const placements = new Placements(env, { call } as unknown as MetaCaller, new WritePolicy(env), 20_000)
  const take = async (): Promise<[number, number]> => {
    clock.advance(1000)
    const startMs = clock.monotonicMs()
    const taken = placements.take(3, 'quorum', new AbortController().signal)
    while ((await Promise.race([taken, turn()])) === undefined) clock.advance(100)
    return [(await taken).length, Math.round((clock.monotonicMs() - startMs) / 1000)]
  }
  return { take, clock }
}

describe('a chunk whose third disk is being reclaimed', () => {
  it('waits for that disk each time, as long as the wait helps', async () => {
    const { take } = placer((nowMs) => (nowMs % 4000 === 0 ? 3 : 2))
    expect(await take()).to.eql([3, 3])
    expect(await take()).to.eql([3, 3])
  })

  it('does not wait for a while after a wait that did not help', async () => {
    const { take, clock } = placer(() => 2)
    expect(await take()).to.eql([2, 5])
    expect(await take()).to.eql([2, 0])
    clock.advance(30_000)
    expect(await take()).to.eql([2, 5])
  })

  it('still waits after an earlier chunk spent its time waiting for the write concern', async () => {
    const { take } = placer((nowMs) => (nowMs < 8000 ? 1 : nowMs < 11_000 ? 2 : 3))
    expect(await take()).to.eql([2, 7])
    expect(await take()).to.eql([3, 2])
  })
})
