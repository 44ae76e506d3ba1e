/** Mutants of the pair rules for a server that writes alone. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const leader: Finder = { by: 'test', file: 'test/meta/control/alone/alone.test.js' }
const decision = 'core/machines/alone.js'

export const alone: readonly Mutant[] = [
  mutant('a server writes alone beside two others', decision, leader, ['machines.length === 2 && ', '']),
  mutant('a server goes on writing alone after the other is back', decision, leader, [
    "one !== own && one.presence === 'present'",
    'false',
  ]),
  mutant('a server with two disks waits for one', decision, leader, ['acksMax = 2', 'acksMax = 1']),
  mutant('a period of writing alone ends before its chunks are copied', decision, leader, [
    'copied.includes(one.machine)',
    'true',
  ]),
  mutant('repair waits for the client of a chunk that was written alone', 'meta/control/repair/repair.js', leader, [
    ' || wasWrittenAlone(topology, counted)',
    '',
  ]),
  mutant(
    'a period of writing alone ends while the disks with its chunks are down',
    'meta/control/alone/copied.js',
    leader,
    ['live === 0 && (isQueueComplete || kept + stripes === 0)', 'true'],
  ),
  mutant('the replicas of the absent server count', 'core/placement/write-concern.js', leader, [
    'machine === alone.machine',
    'true',
  ]),
  mutant('repair does not wait for the absent server', 'meta/control/alone/repair-wait.js', leader, [
    'isAway && hasDisk',
    'false',
  ]),
  mutant('repair fills the disks of a server that writes alone', 'meta/control/repair/plan.js', leader, [
    'lacksOnlyOtherMachine(topology, facts, counted)',
    'false',
  ]),
]
