/** Rules of 0.6.0, and a wrong count, that the judge of claims must detect. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const judge: Finder = { by: 'test', file: 'test/sim/claims.test.js' }

const allReplicasStay = mutant('kept data keeps every replica', 'meta/control/undo/spare-replicas.js', judge, [
  'context.version < keptChunksVersion',
  'true',
])

export const claims: readonly Mutant[] = [
  {
    ...mutant('claims: undo yields to every write above 70 %', 'meta/control/undo/undo-space.js', judge, [
      'takesRecent: false, isRoutine: true',
      'takesRecent: true',
    ]),
    also: allReplicasStay,
  },
  mutant('claims: an export succeeds with an old or damaged journal', 'export/run/run.js', judge, [
    ' && lacksNothing(this.coverage)',
    '',
  ]),
  mutant('claims: a revert succeeds without what undo has given up', 'sdk/rewind/rewind.js', judge, [
    'const isComplete = loss === undefined && ',
    'const isComplete = ',
  ]),
  mutant('claims: status counts the last replica as spare', 'meta/control/status/data-tolerance.js', judge, [
    'count[level]) - 1',
    'count[level])',
  ]),
]
