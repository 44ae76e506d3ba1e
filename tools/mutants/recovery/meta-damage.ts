/** Mutants of the repair of a meta directory. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const prepare: Finder = { by: 'test', file: 'test/server/metadata/prepare.test.js' }
const host: Finder = { by: 'test', file: 'test/meta/raft/host.test.js' }
const repair = 'server/metadata/repair.js'

export const metaDamage: readonly Mutant[] = [
  mutant('meta damage: one of three members votes with a shortened log', repair, prepare, [
    'config.members.length <= 2',
    'true',
  ]),
  mutant('meta damage: a member stays in the term of a forgotten vote', repair, prepare, [' + skippedTerms', '']),
  mutant('meta damage: unsynced copies prove the end of the log after a reboot', 'meta/wal/tail-copy.js', prepare, [
    'getU32(ring, at + 12) === this.#boot',
    'true',
  ]),
  mutant('meta damage: the log is compacted without a flush of the state', 'meta/raft/pipelines.js', host, [
    'machine.flush?.()',
    'undefined',
  ]),
]
