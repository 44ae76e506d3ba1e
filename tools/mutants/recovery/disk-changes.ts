/** Mutants of adding, replacing and removing disks. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const leader: Finder = { by: 'test', file: 'test/meta/control/disks/disk-changes.test.js' }
const machine: Finder = { by: 'test', file: 'test/server/disks/check-path.test.js' }
const retirement = 'meta/control/disks/retirement.js'

export const diskChanges: readonly Mutant[] = [
  mutant('disks: the only copy is given up unasked', 'meta/control/disks/disk-actions.js', leader, [
    'lost === 0 ||',
    'true ||',
  ]),
  mutant('disks: the leader removes a disk with the only copy', retirement, leader, ['lost > 0', 'false']),
  mutant('disks: a disk that was left out is removed while deletes are held', retirement, leader, [
    'deletesHeld !== false',
    'deletesHeld === 0',
  ]),
  mutant('disks: a bare mount point becomes a disk', 'server/disks/check-path.js', machine, [
    'shared === undefined',
    'true',
  ]),
]
