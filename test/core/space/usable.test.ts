/** The usable space of machines and disks of unequal size. */

import { expect } from 'chai'
import { type FreePlace, usableBytes } from '../../../src/core/space/usable.ts'

const replicas = { width: 3, data: 1, perDomain: 1 }
const stripes = { width: 6, data: 4, perDomain: 2 }

function machines(...sizes: number[][]): FreePlace[] {
  return sizes.flatMap((disks, i) =>
    disks.map((freeBytes) => ({ zone: 'a', machine: `m${i}`, node: `s${i}`, freeBytes })),
  )
}

describe('usable space', () => {
  const cases: Record<string, [FreePlace[], number, number]> = {
    'equal disks': [machines([60, 60], [60, 60], [60, 60]), 120, 240],
    'one small disk': [machines([10, 60], [60, 60], [60, 60]), 70, 40],
    'one large machine': [machines([60, 60, 60, 60], [60, 60], [60, 60]), 120, 240],
    'four machines': [machines([60, 60], [60, 60], [60, 60], [60, 60]), 160, 320],
    'one machine': [machines([60, 60, 60]), 60, 0],
    'a full machine': [machines([0, 0], [60, 60], [60, 60]), 0, 0],
  }
  for (const [name, [places, replicated, coded]] of Object.entries(cases)) {
    it(`follows the spread of replicas and stripes with ${name}`, () => {
      expect([usableBytes(places, replicas), usableBytes(places, stripes)]).to.eql([replicated, coded])
    })
  }
})
