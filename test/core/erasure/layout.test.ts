/** The layout of stripes over machines, against a search of all sets of nodes. */

import { expect } from 'chai'
import { chooseDiskKeepers, chooseKeepers } from '../../../src/core/erasure/keepers.ts'
import { fitsIn, layoutIn, limitsOf, machinesSurvived, sizesOf } from '../../../src/core/erasure/layout.ts'
import { offeredScheme, toleranceOf, whyUnfit } from '../../../src/core/erasure/tolerance.ts'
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

  it('places members on distinct disks, with at most m on one of several machines or nodes, whenever that is possible', () => {
    const random = new Seeded(25)
    const seen = new Set<string>()
    for (let round = 0; round < 300; round++) {
      const machines = 1 + random.below(4)
      const nodes = Array.from({ length: 1 + random.below(5) }, (_, i) => ({
        zone: 'z',
        machine: `m${i % machines}`,
        node: `s${i}`,
        disks: random.pick([1, 2, 2, 3, 12]),
      }))
      const disks = nodes.flatMap((node, i) =>
        Array.from({ length: node.disks }, (_, j) => ({ ...node, disk: 100 * i + j })),
      )
      const level = machines > 1 && nodes.length > 1 ? 'machine' : 'node'
      const limit = nodes.length > 1 ? 2 : 6
      const fits = sizesOf(disks, level).reduce((sum, size) => sum + Math.min(size, limit), 0) >= 6
      seen.add(`${level} ${fits}`)
      expect(whyUnfit(scheme, nodes, 0, 5) === undefined, `round ${round}`).to.equal(fits)
      if (!fits) continue
      const members = [3, 3, 3, 3, 0, 0].map((replicas) => {
        const order = random.shuffle(disks)
        return { held: order.slice(0, replicas), targets: order.slice(replicas) }
      })
      const chosen = chooseDiskKeepers(members, 6, level) ?? []
      expect(new Set(chosen).size, `round ${round}`).to.equal(6)
      expect(Math.max(...sizesOf(chosen, level)), `round ${round}`).to.be.at.most(limit)
    }
    expect(seen.size).to.equal(4)
  })

  it('tells a small cluster what it lacks', () => {
    const servers = (...sizes: number[]) =>
      sizes.map((disks, i) => ({ zone: 'z', machine: `m${i}`, node: `s${i}`, disks }))
    expect(whyUnfit(scheme, servers(2, 2, 2), 0, 4)).to.include('run "holdfast upgrade", and set the policy again')
    expect(whyUnfit(scheme, servers(1, 1, 1), 0, 5)).to.include('add 3 disks to machines that have fewer than 2')
    expect(whyUnfit(scheme, servers(4, 4, 1), 0, 5)).to.match(/add 1 disk .* or use 3\+2/)
    expect(whyUnfit(scheme, servers(6, 6), 0, 5)).to.match(/add 1 machine .* or use 2\+2/)
    expect(whyUnfit(scheme, servers(4), 0, 5)).to.include('add 2 disks, or use 2+2')
    expect(offeredScheme(servers(2, 2, 2), 5)).to.eql({ k: 4, m: 2, unit: 'disk' })
    expect(offeredScheme(servers(2, 2, 2, 2, 2, 2), 5)).to.eql(scheme)
  })

  it('refuses a scheme that one of several machines would break, and says what others survive', () => {
    expect(whyUnfit(scheme, onMachines([4, 4]), 0, 5)).to.match(/at most 2 on a machine.*or use 2\+2, which fits/)
    const survived = (...sizes: number[]) => toleranceOf(scheme, onMachines(sizes)).survivesMachines
    expect([survived(6), survived(4, 4, 4), survived(2, 2, 2, 2, 2, 2)]).to.deep.equal([0, 1, 2])
  })
})
