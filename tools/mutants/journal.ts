/** Mutants of the journal, the catch-up and the pruning of backups. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const writes: Finder = { by: 'test', file: 'test/server/journal/journal.test.js' }
const catchUp: Finder = { by: 'test', file: 'test/server/journal/catch-up.test.js' }

export const journal: readonly Mutant[] = [
  mutant('journal: it is never synced', 'server/journal/writer.js', writes, ['await writer.sync();', '']),
  mutant('journal: a gap starts no backup', 'server/journal/backup-journals.js', writes, [
    '!this.#continues(writer) ||',
    '',
  ]),
  mutant('journal: it claims no deleted data', 'meta/control/claims/backups.js', writes, [
    'this.#parts.journals.covers(claim.machine, trashedMs)',
    'false',
  ]),
  mutant('journal: a replay ignores the digest', 'meta/journal/replay.js', catchUp, [' || digest !== end.digest', '']),
  mutant('journal: a catch-up replaces another history', 'server/metadata/catch-up.js', catchUp, [
    'containsMark(recordsOf(newer), mark)',
    'true',
  ]),
  mutant('journal: backups are pruned during a hold', 'server/backups/prune.js', catchUp, [
    '!deletesHeld ||',
    'true ||',
  ]),
]
