/** Mutants of what follows a broken assertion. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const leader: Finder = { by: 'test', file: 'test/meta/tasks/leader.test.js' }
const context = 'meta/control/runtime/leader-context.js'

export const assertions: readonly Mutant[] = [
  mutant('assertions: the leader keeps its term', context, leader, ["action === 'hold-deletes'", 'true']),
  mutant('assertions: a broken leader deletes', context, leader, ['this.#isDistrusted = true', '']),
  mutant('assertions: one task ends every term', 'meta/control/runtime/broken-assertions.js', leader, [
    'this.#stopped.add(name)',
    '',
  ]),
]
