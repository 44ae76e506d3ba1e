/** Mutants of the restore. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const sources: Finder = { by: 'test', file: 'test/server/restore/restore.test.js' }
const machines: Finder = { by: 'test', file: 'test/server/restore/other-machines.test.js' }

export const restore: readonly Mutant[] = [
  mutant('history rule 4: a chosen history can lose to an earlier restore', 'meta/recovery/restore.js', sources, [
    'isChosen ? incarnationStepMax : 0',
    '0',
  ]),
  mutant('history rule 9: a restore ignores newer metadata elsewhere', 'server/restore/other-machines.js', machines, [
    'newestFirst(best.newest, state) < 0',
    'false',
  ]),
  mutant('history rule 10: the Raft log is not replayed', 'server/restore/old-directory.js', sources, [
    'at < chain.length',
    'false',
  ]),
  mutant('history rule 10: the log of another history is replayed', 'server/restore/old-directory.js', sources, [
    '!hasSameHistory(kv, before)',
    'false',
  ]),
]
