/** Every file of a disk missing, emptied and cut, and flipped bits in every header and record. */

import { expectDamagesSurvived } from '../../support/disk/damage-matrix.ts'
import { damagesOf } from '../../support/disk/file-damage.ts'

describe('a disk with one damaged file', () => {
  for (const stop of ['kill', 'clean stop'] as const) {
    it(`loses only the chunks whose own bytes were hit, after a ${stop}`, async () => {
      await expectDamagesSurvived(stop, (disk) => damagesOf(disk, 3))
    })
  }
})
