/** Mutants of the inspection of stripes: fsck and `chunk why`. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const checked: Finder = { by: 'test', file: 'test/meta/control/verify/fsck-stripes.test.js' }
const shown: Finder = { by: 'test', file: 'test/meta/control/verify/stripe-views.test.js' }
const stripes = 'meta/control/verify/fsck-stripes.js'
const decodable = 'lacking <= 0'

export const erasureFsck: readonly Mutant[] = [
  mutant('erasure rule 10: fsck calls a decodable member lost', stripes, checked, [decodable, 'false']),
  mutant('erasure rule 10: fsck takes k - 1 members for enough', stripes, checked, [decodable, 'lacking <= 1']),
  mutant('erasure rule 10: fsck calls parity lost', stripes, checked, [
    'this.#isAvailable(listed) || this.isParity(listed)',
    'this.#isAvailable(listed)',
  ]),
  mutant('erasure rule 10: fsck gives up a member that returning disks decode', stripes, checked, [
    '!suffice((member) => this.#mayReturn(member))',
    '!this.#mayReturn(listed)',
  ]),
  mutant('erasure rule 10: fsck does not know the object of parity', stripes, checked, [
    'if (!this.isParity(listed))',
    'if (true)',
  ]),
  mutant(
    'erasure rule 10: chunk why judges a member without its stripe',
    'meta/control/status/repair-status.js',
    shown,
    ['factsOf(context.points, chunk, record)', '{ wanted: record.copies, replicas }'],
  ),
]
