/** Mutants of the repair and the status of stripes. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const test = (name: string): Finder => ({ by: 'test', file: `test/meta/control/repair/stripes/${name}.test.js` })
const repair = 'meta/control/repair'
const targets = `${repair}/stripes/targets.js`
const redundancy = `${repair}/redundancy.js`

export const erasureRepair: readonly Mutant[] = [
  mutant('erasure rule 7: a rebuild is given no quarantined member', `${repair}/stripes/rebuild.js`, test('rebuild'), [
    "['deleting', 'corrupt']",
    "['deleting']",
  ]),
  mutant(
    'erasure rule 9: a member is rebuilt beside another although the stripe has a spare',
    targets,
    test('placement'),
    ['!hasSpare', 'true'],
  ),
  mutant('erasure rule 9: two rebuilds of one stripe take the same node', targets, test('placement'), [
    'underWay.map(',
    '[].map(',
  ]),
  mutant('erasure rule 9: two members stay on one node', `${repair}/stripes/spread.js`, test('placement'), [
    'distinct < present',
    'false',
  ]),
  mutant('erasure rule 9: a zone stays crowded', `${repair}/stripes/spread.js`, test('placement'), [
    'topology.live.count.zone * m < k + m',
    'true',
  ]),
  mutant('erasure rule 10: a missing member is a lost chunk', redundancy, test('status'), [
    'health.isDecodable || spared.length > 0 || canDecode(topology, stripe)',
    'false',
  ]),
  mutant('erasure rule 10: missing parity is a lost chunk', redundancy, test('status'), [
    "stripe.isParity ? 'none' : 'lost'",
    "'lost'",
  ]),
  mutant(
    'erasure rule 10: a member has replication factor 1',
    'meta/control/status/min-replication.js',
    test('status'),
    ['this.saw(chunk, m + 1)', 'this.saw(chunk, 1)'],
  ),
  mutant('erasure rule 10: an unsealed member is under-replicated', redundancy, test('status'), [
    'health.isWhole',
    'false',
  ]),
  mutant('erasure rule 14: a reboot starts a rebuild', `${repair}/stripes/waiting.js`, test('disks'), [
    'hosts === 1',
    'true',
  ]),
  mutant(
    'erasure rule 15: a rebuild takes the last space',
    targets,
    { by: 'test', file: 'test/long/erasure/disk-layouts.test.js' },
    ['hasHeadroom(view)', 'true'],
  ),
  mutant(
    'erasure rule 17: a stripe stays crowded beside a nearly full disk',
    'meta/control/repair/stripes/member-planner.js',
    test('placement'),
    ['!this.#restoresProtection(facts)', 'true'],
  ),
  mutant(
    'repair fills two machines while the third awaits its replacement',
    'meta/control/repair/plan.js',
    { by: 'test', file: 'test/long/space/full-operations.test.js' },
    ["record.mode === 'decommissioned'", 'false'],
  ),
  mutant('erasure repair: a stripe without a spare member waits its turn', redundancy, test('rebuild'), [
    'spare <= 0',
    'false',
  ]),
]
