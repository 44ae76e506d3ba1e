/**
 * Flips a sample of the bytes of a small store, one at a time, on the real drivers. rot.test.ts flips all of them. The
 * sample is seeded (ROT_SEED), and a failure names the byte.
 */

import { expect } from 'chai'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { seeded } from '../../support/disk/world.ts'
import {
  flipAndRun,
  makeStore,
  flipAll,
  corruptionDirectory,
  type Spot,
  type SpotKind,
  spotsOf,
} from '../../support/metadata/corruption.ts'

const seed = Number(process.env['ROT_SEED'] ?? '1')
/** Sample size by kind of byte. Kinds with more read paths get more samples. */
const sample: Record<SpotKind, number> = { index: 30, identity: 4, header: 12, payload: 8, blank: 1 }

function choose(spots: readonly Spot[]): Spot[] {
  const random = seeded(seed)
  const chosen: Spot[] = []
  for (const kind of Object.keys(sample) as SpotKind[]) {
    const all = spots.filter((spot) => spot.kind === kind)
    for (let i = 0; i < sample[kind]; i++) chosen.push(all[Math.floor(random() * all.length)] as Spot)
  }
  return chosen
}

describe('real files: corruption', () => {
  let base = ''

  before(async () => {
    base = await mkdtemp(join(corruptionDirectory, 'holdfast-rot-'))
  })

  after(async () => {
    await rm(base, { recursive: true, force: true })
  })

  for (const stop of ['clean', 'crash'] as const) {
    it(`no reader gets a wrong byte, and no loss goes unreported (${stop})`, async () => {
      const store = join(base, stop)
      await makeStore(store, stop)
      const { counts, broken } = await flipAll(choose(await spotsOf(store)), (spot) =>
        flipAndRun(store, join(base, 'work'), spot),
      )
      expect(broken, broken.join('\n')).to.deep.equal([])
      expect(counts.get('index repaired')).to.be.greaterThan(10)
      expect(counts.get('payload reported')).to.be.greaterThan(2)
    })
  }
})
