/** The layout of stripes over machines, against a search of all sets of nodes. */

import { expect } from 'chai'
import { chooseKeepers } from '../../../src/core/erasure/keepers.ts'
import { fitsIn, layoutIn, limitsOf, machinesSurvived } from '../../../src/core/erasure/layout.ts'
import { toleranceOf, whyUnfit } from '../../../src/core/erasure/tolerance.ts'
import type { NodeLocation } from '../../../src/core/placement/spread.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { onMachines } from '../../support/erasure/nodes.ts'

const scheme = { k: 4, m: 2, unit: 'node' } as const

describe('erasure: layout', () => {
  it('finds a layout whenever one exists, and one that survives the most machine failures', () => {
    const random = new Seeded(24)
    const seen = new Set<number>()
    for (let round = 0; round < 150; round++) {
      const [zones, machines] = [1 + random.below(4), 1 + random.below(9)]
      const nodes = Array.from({ length: 9 }, (_, disk) => ({
        disk,
        disks: 1,
        node: `s${disk}`,
        zone: `z${random.below(zones)}`,
        machine: `m${random.below(machines)}`,
      }))
      const isAllowed = (chosen: readonly NodeLocation[]): boolean =>
        new Set(chosen).size === 6 &&
        (['zone', 'machine'] as const).every(
          (level) =>
            new Set(nodes.map((node) => node[level])).size === 1 ||
            chosen.every((one) => chosen.filter((other) => other[level] === one[level]).length <= 2),
        )
      const all = Array.from({ length: 512 }, (_, bits) => nodes.filter(({ disk }) => (bits >> disk) & 1)).filter(
        isAllowed,
      )
      const best = Math.max(-1, ...all.map((chosen) => machinesSurvived(chosen, 2)))
      seen.add(best)
      expect(fitsIn(nodes, scheme), `round ${round}`).to.equal(all.length > 0)
      if (all.length === 0) continue
      const members = [3, 3, 3, 3, 0, 0].map((replicas) => {
        const order = random.shuffle(nodes)
        return { held: order.slice(0, replicas), targets: order.slice(replicas) }
      })
      for (const chosen of [layoutIn(nodes, scheme), chooseKeepers(members, limitsOf(nodes, 2).zone) ?? []]) {
        expect([isAllowed(chosen), machinesSurvived(chosen, 2)], `round ${round}`).to.deep.equal([true, best])
      }
    }
    expect([...seen]).to.have.members([-1, 0, 1, 2])
  })

  it('refuses a scheme that one of several machines would break, and says what others survive', () => {
    expect(whyUnfit(scheme, onMachines([4, 4]), 0, 5)).to.match(/at most 2 on a machine.*or use 2\+2, which fits/)
    const survived = (...sizes: number[]) => toleranceOf(scheme, onMachines(sizes)).survivesMachines
    expect([survived(6), survived(4, 4, 4), survived(2, 2, 2, 2, 2, 2)]).to.deep.equal([0, 1, 2])
  })
})
