/** The crash points of disk-crash-points.test.ts, with many more crash states and other interleavings. */

import { crashEverywhere } from '../../support/disk/crash-driver.ts'
import { procedures } from '../../support/disk/crash-procedures.ts'

const seeds = 2
const firstSeed = Number(process.env['DISK_SEED'] ?? 100)

describe('the disk engine at every crash point, at length', () => {
  for (const procedure of procedures) {
    it(procedure.name, async () => {
      for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
        await crashEverywhere(procedure, {
          seed,
          pointsMax: Number.POSITIVE_INFINITY,
          exhaustiveMax: 9,
          each: true,
          samples: 100,
          againEvery: 15,
          againPart: 1,
          killEvery: 1,
          rebuildEvery: 12,
        })
      }
    })
  }
})
