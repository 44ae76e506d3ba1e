/** Mutants of lifecycle expiry, of its meeting with replication and locks, and of reclamation (see list.ts). */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const test: Finder = { by: 'test', file: 'test/meta/control/lifecycle/lifecycle.test.js' }
const rule = (name: string): Finder => ({ by: 'test', file: `test/replication/rule/${name}.slow.test.js` })
const clocks: Finder = { by: 'test', file: 'test/meta/time/wrong-clocks.slow.test.js' }
const sites = (faults: string): Finder => ({ by: 'cluster', sites: true, faults })
const claimsTest: Finder = { by: 'test', file: 'test/meta/control/space/claims.test.js' }
const claimRule = 'core/space/claims.js'
const expire = 'core/meta/objects/expire.js'

export const lifecycle: readonly Mutant[] = [
  mutant(
    'space: a grace period that the operator set yields',
    claimRule,
    claimsTest,
    ['policy.gcGraceYields === true', 'true'],
    ['policy.gcGraceYields !== true', 'false'],
  ),
  mutant('space: the grace period has no floor', claimRule, claimsTest, ['? graceFloorMs :', '? 0 :']),
  mutant('space: all claims yield at once', claimRule, claimsTest, [
    'yieldOrder.indexOf(claim) <= yieldOrder.indexOf(last)',
    'true',
  ]),
  mutant('space: held deletes yield', claimRule, claimsTest, ['data.deletesHeld', 'false']),
  mutant('space: a referenced chunk is reclaimed', 'core/meta/replicas/replicas.js', claimsTest, [
    'isReferenced(chunk) || isReclaimed(chunk)',
    'isReclaimed(chunk)',
  ]),
  mutant('space: a write that may still commit is swept', 'meta/control/gc/leases.js', claimsTest, [
    'mayBeCommitted(this.#context.points.records, chunk)',
    'false',
  ]),
  mutant('space: a late commit names a reclaimed chunk', 'core/meta/objects/acks.js', claimsTest, [
    'isSpent(tx, intake.lease, chunk.id)',
    'false',
  ]),
  mutant('time: a lock ends by an unconfirmed time', 'core/meta/objects/lock.js', clocks, [
    '=== undefined || retention.untilMs <= confirmedMs(tx)',
    '=== undefined || retention.untilMs <= tx.nowMs',
  ]),
  mutant('time: the nodes of one machine confirm each other', 'core/time/agreement.js', clocks, [
    'machine !== latestFirst[0]?.machine',
    'true',
  ]),
  mutant('lifecycle: a version that changed after the scan is deleted', expire, test, [
    'found.object.version !== target.version',
    'false',
  ]),
  mutant('lifecycle: rules that were replaced still delete', expire, test, [
    '?.index !== body.rulesIndex',
    ' === undefined',
  ]),
  mutant('lifecycle: it deletes while deletes are held', expire, test, ['tx.cluster().deletesHeld', 'false']),
  mutant('lifecycle: it bypasses a retention', expire, test, ['found.object, false)', 'found.object, true)']),
  mutant('lifecycle: a version that became one of the newest is deleted', expire, test, ['>= target.kept', '>= 0']),
  mutant('paired: apply expires a version that is owed to its copy', 'core/meta/objects/expire.js', test, [
    "guard(target) !== 'expires'",
    'false',
  ]),
  mutant('paired: a parked version expires', 'core/meta/replica/expiry-guard.js', rule('expiry'), [
    'notes.parked.count > 0',
    'false',
  ]),
  mutant('paired: a lifecycle marker hides a newer put', 'core/meta/replica/import-version.js', rule('expiry'), [
    'isMarker && hidesNewerWrite',
    'false && hidesNewerWrite',
  ]),
  mutant('paired: a broken rule shows no lag', 'core/meta/jobs/lag.js', rule('expiry'), [
    'isBroken || parked > 0',
    'parked > 0',
  ]),
  mutant('paired: the later change replaces all fields', 'core/meta/replica/attributes.js', rule('merge'), [
    'if (stamps !== undefined)',
    'if (false)',
  ]),
  mutant('paired: copies get no default retention', 'core/meta/replica/own-settings.js', rule('settings'), [
    'defaultRetention(tx, slot.settings)',
    'undefined',
  ]),
  mutant('paired: dormant lifecycle rules start at the upgrade', 'core/meta/replica/expiry-guard.js', test, [
    '?.inReplica !== true',
    ' === undefined',
  ]),
  mutant(
    'sites: cluster time follows one wrong clock',
    'meta/time/term-time.js',
    sites('wrong-clock'),
    ['agrees(wallMs, nowMs) ? wallMs : nowMs', 'wallMs'],
    ['const heldAtMs = isHeld', 'const heldAtMs = false'],
  ),
  mutant('sites: expiry does not wait for the copy', 'core/meta/replica/expiry-guard.js', sites('cut-sites'), [
    'if (pairing === undefined)',
    'if (true)',
  ]),
  mutant('sites: the last writer wins across fields', 'core/meta/replica/attributes.js', sites('cut-sites'), [
    'if (stamps !== undefined)',
    'if (false)',
  ]),
  mutant('sites: the default retention misses copies', 'core/meta/replica/own-settings.js', sites('cut-sites'), [
    'defaultRetention(tx, slot.settings)',
    'undefined',
  ]),
]
