/**
 * Crashes the disk engine at every point of every write procedure, with every subset of the unsynced writes (or a
 * sample if there are too many), and again during recovery. The disk must then open, hold every acknowledged chunk and
 * no deleted or unknown one, and have correct counters.
 */

import { expect } from 'chai'
import { crashEverywhere } from '../../support/disk/crash-driver.ts'
import { procedures } from '../../support/disk/crash-procedures.ts'

const depth = {
  seed: 1,
  pointsMax: Number.POSITIVE_INFINITY,
  exhaustiveMax: 5,
  each: true,
  samples: 8,
  againEvery: 40,
  againPart: 1,
  killEvery: 3,
  rebuildEvery: 12,
}

describe('sim: the disk engine at every crash point', () => {
  // The longest case takes half a minute alone. A case that times out keeps running beside the next.
  for (const procedure of procedures) {
    it(procedure.name, async () => {
      const tally = await crashEverywhere(procedure, depth)
      expect(tally.states).to.be.greaterThan(5)
      if (process.env['CRASH_TALLY']) console.log(JSON.stringify(tally))
    })
  }
})
