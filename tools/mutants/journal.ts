/** Mutants of the journal, the catch-up and the pruning of backups. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const writes: Finder = { by: 'test', file: 'test/server/journal/journal.test.js' }
const replay: Finder = { by: 'test', file: 'test/server/journal/replay.test.js' }
const catchUp: Finder = { by: 'test', file: 'test/server/journal/catch-up.test.js' }

export const journal: readonly Mutant[] = [
  mutant('history rule 7: the journal is never synced', 'server/journal/writer.js', writes, [
    'await writer.sync();',
    '',
  ]),
  mutant('history rule 7: a gap starts no backup', 'server/journal/backup-journals.js', writes, [
    '!this.#continues(writer) ||',
    '',
  ]),
  mutant('history rule 8: the journal claims no deleted data', 'meta/control/claims/backups.js', writes, [
    'this.#parts.journals.covers(claim.machine, trashedMs)',
    'false',
  ]),
  mutant('history rule 6: a replay ignores the digest', 'meta/journal/replay.js', replay, [
    ' || digest !== end.digest',
    '',
  ]),
  mutant('history rule 4: a catch-up replaces another history', 'server/metadata/catch-up.js', catchUp, [
    'containsMark(recordsOf(newer), mark)',
    'true',
  ]),
  mutant('history rule 1: backups are pruned during a hold', 'server/backups/prune.js', catchUp, [
    '!deletesHeld ||',
    'true ||',
  ]),
]
