/** Mutants of the snapshots that expire. Each name has the number of its rule in test/COVERAGE.md. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const client: Finder = { by: 'test', file: 'test/sdk/volumes/snapshots.test.js' }
const decisions: Finder = { by: 'test', file: 'test/core/volume/expiry.test.js' }
const leader: Finder = { by: 'test', file: 'test/meta/control/volumes/snapshots.slow.test.js' }
const restored: Finder = { by: 'test', file: 'test/archive/refill/volume-snapshots.test.js' }
const writer: Finder = { by: 'test', file: 'test/meta/control/volumes/writer-room.test.js' }

const removal = 'sdk/volumes/snapshots/removal.js'
const rollback = 'sdk/volumes/snapshots/rollback.js'
const expiry = 'core/volume/expiry.js'
const passes = 'meta/control/volumes/snapshot-expiry.js'

export const volumeSnapshots: readonly Mutant[] = [
  mutant('snapshot rule 1: a removal ignores a later writer', 'sdk/volumes/snapshots/stop-writer.js', client, [
    'head.writer !== before.head.writer',
    'false',
  ]),
  mutant('snapshot rule 1: a session resumes during a removal', 'sdk/volumes/snapshots/stop-writer.js', client, [
    'attachment: withoutSessions(attachment)',
    'attachment',
  ]),
  mutant('snapshot rule 2: a damaged volume cannot be removed', removal, client, ["CORRUPT: 'damaged',", '']),
  mutant('snapshot rule 3: a volume is usable during its rollback', rollback, client, [
    "...fresh, state: 'creating'",
    "...fresh, state: 'ready'",
  ]),
  mutant('snapshot rule 3: a rollback keeps the old writer', rollback, client, [
    'const writer = randomToken(env)',
    'const writer = stopped.head.writer',
  ]),
  mutant('snapshot rule 4: an outage costs all scheduled snapshots', expiry, decisions, [
    'counted.has(snapshot)',
    'false',
  ]),
  mutant('snapshot rule 4: snapshots expire by the clock', passes, restored, [
    'context.confirmedMs()',
    'context.env.clock.wallMs()',
  ]),
  mutant('snapshot rule 5: a snapshot goes that frees nothing', 'meta/control/volumes/snapshot-space.js', leader, [
    '![...freed.keys()].some((disk) => (needs.get(disk)?.bytes ?? 0) > 0)',
    'false',
  ]),
  mutant('snapshot rule 5: snapshots stay on a filled disk', 'meta/control/undo/undo-space.js', leader, [
    'this.snapshots.bytesOn(number)',
    '0',
  ]),
  mutant('snapshot rule 5: a small write costs a large snapshot', 'meta/control/volumes/snapshot-space.js', leader, [
    'isTooLarge(freed, needs)',
    'false',
  ]),
  mutant('snapshot rule 5: a writer leaves dead data to a snapshot', 'meta/control/volumes/writer-room.js', writer, [
    'Number(isKept)',
    '0',
  ]),
  mutant('snapshot rule 5: expiring snapshots count in quotas', 'core/meta/objects/buckets.js', leader, [
    'expiringOfKey(key) === undefined',
    'true',
  ]),
  mutant('snapshot rule 6: nobody reports a schedule without snapshots', passes, leader, [
    'this.#watch(inventory)',
    '',
  ]),
]
