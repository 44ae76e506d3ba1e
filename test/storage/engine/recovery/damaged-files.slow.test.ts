/** One damage of each kind. test/long/engine/disk-damaged-files.test.ts has them all. */

import { expectDamagesSurvived } from '../../../support/disk/damage-matrix.ts'
import { damagesOf, oneOfEachKind } from '../../../support/disk/file-damage.ts'

describe('a killed disk with one damaged file', () => {
  it('loses only the chunks whose own bytes were hit', async () => {
    await expectDamagesSurvived('kill', (disk) => oneOfEachKind(damagesOf(disk, 1)))
  })
})
