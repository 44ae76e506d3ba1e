/** The count of replicas against the wording of rule 10. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { countReplicas, type WriteLocation } from '../../../src/core/placement/write-concern.ts'

const distinct = (disks: readonly WriteLocation[], level: keyof WriteLocation): number =>
  new Set(disks.map((disk) => disk[level])).size

describe('write concern', () => {
  it('counts n replicas exactly if they are on n disks, min(n, nodes) nodes and min(n, machines) machines', async () => {
    const drawn = fc.array(fc.tuple(fc.nat(3), fc.nat(2), fc.nat(2)), { minLength: 1, maxLength: 10 })
    await fc.assert(
      fc.property(drawn, fc.integer({ min: 1, max: 8 }), (rows, n) => {
        const disks = rows.map(([machine, node, acks], disk) => ({
          disk,
          machine: `${machine}`,
          node: `${machine}.${node}`,
          acks,
        }))
        const replicas = disks.flatMap((disk) => Array.from({ length: disk.acks }, () => disk))
        const members = { machine: distinct(disks, 'machine'), node: distinct(disks, 'node') }
        const isMet =
          distinct(replicas, 'disk') >= n &&
          distinct(replicas, 'node') >= Math.min(n, members.node) &&
          distinct(replicas, 'machine') >= Math.min(n, members.machine)
        expect(countReplicas(replicas, members).count >= n).to.equal(isMet)
      }),
      { numRuns: 2000 },
    )
  })
})
