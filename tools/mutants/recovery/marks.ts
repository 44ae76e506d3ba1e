/** Mutants of the mark and of the hold on deletes (see ../list.ts). */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const state: Finder = { by: 'test', file: 'test/core/meta/history.test.js' }
const leader: Finder = { by: 'test', file: 'test/meta/control/history/hold.test.js' }
const peers: Finder = { by: 'test', file: 'test/meta/peers/transport.test.js' }
const hold = 'meta/control/history/hold.js'
const execute = 'core/meta/history/execute.js'

export const marks: readonly Mutant[] = [
  mutant('history rule 1: a leadership includes the next no-op', execute, state, ['term === last.term', 'true']),
  mutant('history rule 1: a leadership includes the id gap', 'meta/recovery/id-gap.js', state, [
    'leadership !== undefined',
    'false',
  ]),
  mutant('history rule 1: messages are sent to another history', 'meta/peers/transport.js', peers, [
    '!this.sharesHistory(link.id)',
    'false',
  ]),
  mutant('history rule 1: messages of another history are accepted', 'meta/peers/transport.js', peers, [
    'messages.length > 0 && !differs',
    'messages.length > 0',
  ]),
  mutant('history rule 2: a disk registers before its mark is judged', 'meta/control/nodes/registrations.js', leader, [
    'await checked;',
    '',
  ]),
  mutant('history rule 2: a new leader deletes at once', 'meta/control/history/history-control.js', leader, [
    'context.deferDeletes()',
    '() => {}',
  ]),
  mutant('history rule 3: a mark is judged without a barrier', hold, leader, ['await this.#context.barrier();', '']),
  mutant('history rule 3: open leases outlast the evidence', hold, leader, [
    'await this.#leases.expireOpen(above);',
    '',
  ]),
  mutant('history rule 5: a history that was given up is reported again', execute, leader, [
    'number: number + 1',
    'number',
  ]),
  mutant('history rule 12: every entry moves the mark', 'meta/control/history/marks.js', leader, [
    '!results.some(changesData)',
    'false',
  ]),
]
