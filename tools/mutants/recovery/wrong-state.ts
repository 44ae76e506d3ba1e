/** Mutants of the check and the rebuild of a wrong state. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const broken: Finder = { by: 'test', file: 'test/server/check/broken-state.test.js' }
const checker: Finder = { by: 'test', file: 'test/server/check/state-checker.test.js' }
const decisions: Finder = { by: 'test', file: 'test/server/check/decisions.test.js' }
const rebuild = 'server/metadata/wrong-state.js'

export const wrongState: readonly Mutant[] = [
  mutant('state check rule 1: a broken state is started again', rebuild, broken, [
    'if (broken !== undefined)',
    'if (false)',
  ]),
  mutant('state check rule 1: the rebuild begins at the newest backup', rebuild, broken, [
    '(await findBackups(disks)).reverse()',
    '(await findBackups(disks))',
  ]),
  mutant('state check rule 1: each start repeats a rebuild that has failed', rebuild, broken, [
    'failure?.triedSources === triedSources',
    'false',
  ]),
  mutant('state check rule 2: other writes hold no deletes', rebuild, checker, [
    'if (differences.hasOtherWrites)',
    'if (false)',
  ]),
  mutant('state check rule 2: a replay may lack acknowledged objects', 'server/check/compare.js', decisions, [
    ' && !hasOtherObjects',
    '',
  ]),
  mutant('state check rule 2: a replay may undo a delete', 'server/check/compare.js', decisions, [
    '(isBroken || !hasOtherChanges)',
    'true',
  ]),
  mutant('state check rule 1: a backup that has failed its check is a base', rebuild, broken, [
    'base.index <= wrongIndex',
    'false',
  ]),
  mutant('state check rule 1: a read error counts as damage', 'server/check/replay.js', broken, [
    'if (end.index > reached())',
    'if (false)',
  ]),
  mutant('state check rule 6: only a lack of space is reported', 'server/check/state-checker.js', checker, [
    'stepped(message)',
    "stepped(code === 'NO_SPACE' ? message : undefined)",
  ]),
  mutant('state check rule 3: only the digests are compared', 'server/check/state-checker.js', checker, [
    'differences.count > 0',
    'differences.hasOtherWrites',
  ]),
  mutant('state check rule 4: the last good backup is pruned', 'server/backups/keep-backups.js', checker, [
    'isDiskFull && !isWrong ? [] : indexes',
    '[]',
  ]),
  mutant('state check rule 5: members that disagree replace another', 'server/check/plan.js', decisions, [
    ' && checksum === one.checksum',
    '',
  ]),
  mutant(
    'state check rule 5: two comparisons replace a member',
    'server/check/state-checker.js',
    { by: 'test', file: 'test/server/check/outvoted.slow.test.js' },
    [' && this.#wasOutvotedAgain', ''],
  ),
]
