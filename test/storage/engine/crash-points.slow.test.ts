/** The crash points of the disk engine with a few of their states. test/long/engine/disk-crash-points.test.ts has the rest. */

import { expect } from 'chai'
import { crashEverywhere } from '../../support/disk/crash-driver.ts'
import { procedures } from '../../support/disk/crash-procedures.ts'
import { byForm } from '../../support/form.ts'

const depth = {
  seed: 2,
  pointsMax: byForm(6, 12),
  exhaustiveMax: 1,
  each: false,
  samples: 2,
  againEvery: 1000,
  againPart: 0.5,
  killEvery: 4,
  rebuildEvery: 2,
}

describe('disk engine, a crash in the middle of', () => {
  for (const procedure of procedures) {
    it(procedure.name, async () => {
      expect((await crashEverywhere(procedure, depth)).states).to.be.greaterThan(5)
    })
  }
})
