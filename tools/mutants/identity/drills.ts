/** Mutants of live drills, of requests to machines and of the search for the local server (see list.ts). */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const test = (name: string): Finder => ({ by: 'test', file: `test/${name}.test.js` })
const faults = test('server/drills/faults')

export const drills: readonly Mutant[] = [
  mutant('drills: two run at once', 'core/meta/drills/execute.js', test('meta/drills/lease'), [
    'if (running !== undefined)',
    'if (false)',
  ]),
  mutant('drills: a fault needs no consent of the machines', 'meta/drills/faults.js', faults, [
    "problem !== ''",
    'false',
  ]),
  mutant('drills: a fault outlives its drill', 'server/drills/machine-faults.js', faults, ['this.#renew(fault);', '']),
  mutant('a restarted machine runs a request again', 'meta/enrollment/requests.js', test('meta/enrollment/requests'), [
    'pending.instance = checkIn.instance;',
    '',
  ]),
  mutant(
    'a command trusts a directory that anyone can write',
    'main/discovery/machine-server.js',
    test('main/discovery/machine-server'),
    [' || !isProtected', ''],
  ),
]
