/** Mutants of the undo rules. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const sim: Finder = { by: 'cluster', undo: true }
const core: Finder = { by: 'test', file: 'test/core/meta/undo.test.js' }
const leader: Finder = { by: 'test', file: 'test/meta/control/undo.slow.test.js' }
const kept: Finder = { by: 'test', file: 'test/meta/control/space/kept.slow.test.js' }
const marks: Finder = { by: 'test', file: 'test/core/meta/kept.test.js' }
const rewind: Finder = { by: 'test', file: 'test/sdk/rewind/undo.test.js' }
const command: Finder = { by: 'test', file: 'test/cli/undo/erase.test.js' }
const undoCommand: Finder = { by: 'test', file: 'test/cli/undo/undo.test.js' }
const bursts: Finder = { by: 'test', file: 'test/sdk/undo/bursts.test.js' }
const loss: Finder = { by: 'test', file: 'test/cli/undo/loss.test.js' }
const summaries: Finder = { by: 'test', file: 'test/core/space/undo-summaries.test.js' }
const wipe: Finder = { by: 'test', file: 'test/storage/engine/wipe/wipe.test.js' }
const tables: Finder = { by: 'test', file: 'test/drivers/leveldb/plain-store.test.js' }
const wipes: Finder = { by: 'test', file: 'test/meta/control/wipes/wipes.test.js' }
const extentWiper = 'storage/engine/wipe/extent-wiper.js'
const versions = 'core/meta/objects/versions.js'
const manifests = 'core/meta/objects/manifests.js'
const queue = 'core/meta/undo/queue.js'
const erase = 'core/meta/undo/erase.js'
const order = 'meta/control/undo/yield-order.js'
const pressure = 'meta/control/space/pressure.js'

export const undo: readonly Mutant[] = [
  mutant('undo rule 1: an overwrite keeps nothing', versions, sim, [
    'keepVersion(tx, slot, destroyed, sequenceOf(destroyed))',
    '',
  ]),
  mutant('undo rule 1: a delete keeps nothing', versions, core, [
    'keepVersion(tx, slot, object, sequenceOf(object))',
    '',
  ]),
  mutant('undo rule 1: kept data enters the trash', manifests, core, ['(manifest.kept === undefined)', '(true)']),
  mutant('undo rule 1: a restored object goes with its record', manifests, core, [' || left.references > 0', '']),
  mutant('undo rule 1: a kept chunk counts as lost', 'meta/control/repair/discarded.js', leader, [
    " && record.state !== 'kept'",
    '',
  ]),
  mutant('undo rule 2: the horizon stays', queue, core, ['[before, ...passed]', '[before]']),
  mutant('undo rule 2: a key is newer before the horizon', 'sdk/rewind/history.js', rewind, [
    "atMs < horizonMs ? 'it was",
    "false ? 'it was",
  ]),
  mutant('undo rule 2: a forgotten version is not counted', queue, loss, ['kept?.isMarker === false', 'false']),
  mutant('undo rule 3: kept data blocks a put', pressure, leader, [
    'rooms.values()].map((room) => [room, { bytes: needOf(room) }]',
    'rooms.values()].map((room) => [room, { bytes: 0 }]',
  ]),
  mutant('undo rule 3: nothing yields to a conversion', pressure, sim, ['this.#parts.conversionWaits()', 'false']),
  mutant('undo rule 3: full disks alone end undo', pressure, leader, ['isLastCopy || putFails', 'true']),
  mutant('undo rule 3: recent undo yields to every repair', order, kept, ['(!takesRecent)', '(false)']),
  mutant('undo rule 3: a last replica waits for undo', pressure, kept, ['isLastCopy || putFails', 'putFails']),
  mutant('undo rule 3: the oldest go, whoever fills the disks', order, kept, ['bucket === cause?.bucket', 'false']),
  mutant('undo rule 3: a mass delete yields like any other', order, kept, ['isOpen && finding', 'false && finding']),
  mutant('undo rule 3: nothing yields to a move', pressure, kept, ['if (hasMoves)', 'if (false)']),
  mutant('undo rule 3: writes free nothing', 'core/space/undo-debt.js', leader, ['excessBytes <= 0', 'true']),
  mutant('undo rule 4: one clock ends a period', queue, core, ['> confirmedMs(tx)', '> tx.nowMs']),
  mutant('undo rule 4: held deletes hold nothing', queue, core, ['tx.cluster().deletesHeld', 'false']),
  mutant('undo rule 4: the records have no limit', 'core/space/undo-records.js', core, [
    'kept + live - peak - spare',
    '0',
  ]),
  mutant('undo rule 4: a large delete counts as churn', 'core/space/undo-records.js', summaries, [
    'peakOf(samples).weight',
    '0',
  ]),
  mutant('undo rule 5: any reader gets a kept version', 'meta/access/rights.js', rewind, [
    'isKeptId(versionId)',
    'false',
  ]),
  mutant('undo rule 5: any reader lists kept versions', 'meta/access/call-rules.js', rewind, ['[toUndo]', '[]']),
  mutant('undo rule 5: an id works under any name', 'core/meta/undo/read.js', core, [
    'queueOf(state, id.bucket)?.name !== name',
    'false',
  ]),
  mutant('undo rule 6: an unreadable version is restored', 'meta/undo/readable.js', leader, [
    'isReadable(deps, chunk, states)',
    'true',
  ]),
  mutant('undo rule 7: a rotation skips kept versions', 'core/meta/keys/sealed-records.js', sim, ["'~r'", "'~z'"]),
  mutant('undo rule 7: a restored cluster claims the past', 'archive/image/load.js', sim, [
    'restoredMs: head.timeMs',
    'restoredMs: 0',
  ]),
  mutant('undo rule 7: an archive counts kept references', 'archive/image/live.js', sim, [
    ' && manifest.kept === undefined',
    '',
  ]),
  mutant('undo rule 8: erase ignores a lock', erase, command, [
    'slot, found.object, false)',
    'slot, Object.assign(found.object, { attributes: undefined }), false)',
  ]),
  mutant('undo rule 8: erased data has a grace period', erase, core, ['target, erasedMs)', 'target, tx.nowMs)']),
  mutant('undo rule 8: erase uncovers a version', erase, core, ['found.isMarker &&', 'false &&']),
  mutant('undo rule 9: kept chunks are repaired like live ones', 'meta/control/repair/redundancy.js', kept, [
    'keptMs === undefined',
    'true',
  ]),
  mutant('undo rule 9: a restored chunk stays marked', 'core/meta/objects/current.js', marks, [
    'awaitUnmarking(tx, source.manifest)',
    '',
  ]),
  mutant('undo rule 10: a restored chunk gives up a replica', 'core/meta/kept/trim.js', marks, [
    "?.state !== 'kept'",
    '=== undefined',
  ]),
  mutant('undo rule 10: the last replica is given up', 'core/meta/kept/trim.js', marks, [
    'provenReplicas(tx, chunk, one) === 0',
    'false',
  ]),
  mutant('undo rule 10: versions go before spare replicas', 'meta/control/undo/spare-replicas.js', kept, [
    'context.version < keptChunksVersion',
    'true',
  ]),
  mutant('undo rule 11: a wipe trusts an incomplete index', extentWiper, wipe, [
    'dead.liveBytes !== liveBytes',
    'false',
  ]),
  mutant('undo rule 11: a wipe does not wait for readers', extentWiper, wipe, ['holders() <=', '0 <=']),
  mutant('undo rule 11: a wipe leaves old bytes beyond the log', extentWiper, wipe, ['!isZero(', 'false && isZero(']),
  mutant('undo rule 11: a wipe skips the deepest tables', 'drivers/leveldb/plain-store.js', tables, [
    'batch(deletes,',
    'batch([],',
  ]),
  mutant('undo rule 11: a wipe begins before the delete', 'meta/control/wipes/wipes.js', wipes, [
    '|| this.#isErasedInTrash',
    '',
  ]),
  mutant('undo rule 12: a burst includes steady changes', 'sdk/undo/bursts.js', bursts, [
    '!burst.except.some(',
    '![].some(',
  ]),
  mutant('undo rule 12: newer content is replaced', 'sdk/undo/restore.js', undoCommand, [
    '!scope.exact && hasChanged(choice)',
    'false',
  ]),
  mutant('undo rule 12: a repeated undo redoes the mistake', 'sdk/undo/changes.js', undoCommand, [
    "isRestore ? 'restore'",
    "false ? 'restore'",
  ]),
  mutant('undo rule 12: the forgotten start of a burst is not counted', 'sdk/undo/restore.js', loss, [
    'keptOf === undefined || exact',
    'true',
  ]),
]
