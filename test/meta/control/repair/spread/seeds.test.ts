/** After a random change of machines, the moves come to an end, and the data survives what the leader promises. */

import { expect } from 'chai'
import { outageWaitMs } from '../../../../../src/meta/control/repair/stripes/waiting.ts'
import { Seeded } from '../../../../../src/sim/world/seed.ts'
import { onStripes, type StripeCluster } from '../../../../support/stripes.ts'
import { converted, pause, repaired } from '../stripes/steps.ts'
import { chunksOf, declare, machinesOf, on, tolerance } from './steps.ts'

const seeds = Number(process.env['SPREAD_SEEDS'] ?? 3)

/** The machine failures, up to two, that all data survives according to the disks. */
async function survived(c: StripeCluster, letters: string): Promise<number> {
  const stripes = (await c.stripes()).map(({ k, members }) => ({ k, ids: members.map(({ id }) => id) }))
  const replicated = (await chunksOf(c)).filter((id) => c.leadership.context.points.chunk(id)?.copies === 3)
  const all = [...stripes, ...replicated.map((id) => ({ k: 1, ids: [id] }))]
  const survives = (lost: string): boolean =>
    all.every(({ k, ids }) => ids.filter((id) => new RegExp(`[^${lost}]`).test(machinesOf(c, id))).length >= k)
  const machines = letters.split('')
  return Number(machines.every(survives)) + Number(machines.every((a) => machines.every((b) => survives(a + b))))
}

describe('spreading over random machines', () => {
  for (let seed = 1; seed <= seeds; seed++) {
    const random = new Seeded(seed)
    const [length, zones, machines] = [7 + random.below(3), [1, 3, 4][seed % 3] ?? 1, 2 + random.below(7)]
    const isNested = zones > 1 && random.chance(0.5)
    const machineOf = (node: number): number =>
      isNested ? 2 * (node % zones) + random.below(2) : random.below(machines)
    const letters = Array.from({ length }, (_, node) => 'abcdefgh'.charAt(machineOf(node))).join('')
    it(
      `settles on machines ${letters} in ${zones} zones (seed ${seed})`,
      onStripes(on('a'.repeat(length), { zones, seed }), async (c) => {
        await converted(c, 12)
        for (const key of 'uvwxyz') await c.put(key, 1)
        await pause(c)
        await declare(c, letters)
        expect((await tolerance(c)).machine).to.be.at.most(await survived(c, letters))
        await c.store.admin.repair.resume()
        // Stripes that no longer fit return to replicas only after this wait.
        await c.sleep(outageWaitMs(c.leadership.context) + 20_000)
        const copies = repaired(c, 'chunk copied').length
        await c.sleep(6000)
        expect(repaired(c, 'chunk copied')).to.have.length(copies)
        expect(c.leadership.trim.size).to.equal(0)
        expect((await c.store.admin.status()).summary).to.equal('healthy')
        expect((await tolerance(c)).machine).to.be.within(
          Math.min(1, new Set(letters).size - 1),
          await survived(c, letters),
        )
      }),
    )
  }
})
