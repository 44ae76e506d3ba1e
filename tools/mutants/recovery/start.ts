/** Mutants of what a start of `holdfast server` does with its disks and its saved state. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const test = (name: string): Finder => ({ by: 'test', file: `test/server/start/${name}.test.js` })

export const start: readonly Mutant[] = [
  mutant('start: an unmounted disk is formatted', 'server/start/assign-disks.js', test('assign-disks'), [
    'isEmpty && acceptsEmpty',
    'isEmpty',
  ]),
  mutant("start: another cluster's disk is opened", 'server/start/await-disk.js', test('assign-disks'), [
    'disk.clusterId !== owner.clusterId || ',
    '',
  ]),
  mutant('start: damaged options are believed', 'server/start/state-file.js', test('saved-state'), [
    'checksum !== checksumOf(fields)',
    'false',
  ]),
]
