/** Mutants of the rescue rules. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const leader: Finder = { by: 'test', file: 'test/meta/control/rescue/turns.test.js' }
const member: Finder = { by: 'test', file: 'test/export/rehearser.test.js' }
const turns = 'meta/control/rescue/turns.js'

export const rescue: readonly Mutant[] = [
  mutant('rescue rule 1: two members rehearse at once', turns, leader, ['this.#runner() !== undefined', 'false']),
  mutant('rescue rule 3: a moved replica is a fault', 'export/rehearse/confirm.js', member, [
    'counts && suspect.disks.includes(disk)',
    'true',
  ]),
  mutant('rescue rule 4: a failure is not repeated', 'core/meta/rescue/schedule.js', leader, [
    "run?.outcome === 'failed' || ",
    '',
  ]),
]
