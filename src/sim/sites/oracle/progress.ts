/** What replication and lifecycle rules still have to do. The lag must show the first, and both must end after healing. */

import type { JobLag } from '../../../model/replication/jobs.ts'
import { objectKeys, sends, siteNames } from '../plan.ts'
import { isLocked, mergeProblems } from './attributes.ts'
import { dueMs } from './expiry.ts'
import { type Ledger, type Life, nameOf } from './ledger.ts'

function mayOutliveDelete(ledger: Ledger, life: Life, deleted: Life): boolean {
  const [latest, ...older] = ledger.present(life.site, life.key)
  if (life.version.isMarker) {
    // An expiry must not make a version current again whose own removal waits for a lock.
    return deleted.removedBy === 'lifecycle' && older.some(({ version }) => isLocked(ledger, version))
  }
  const isKept = deleted.version.versionId === 'null' && ledger.plan[life.site].config.versioning === 'Enabled'
  return (isKept && life !== latest) || isLocked(ledger, life.version)
}

function owedFor(ledger: Ledger, life: Life): string[] {
  const { plan } = ledger
  const { site, key, version } = life
  const copiesDeletes = plan.rule !== 'no-deletes'
  const peer = ledger.atPeer(life)
  if (peer?.removedBy !== undefined) {
    const isOwed = copiesDeletes && sends(plan, peer.site, key) && !mayOutliveDelete(ledger, life, peer)
    return isOwed ? [`the delete of ${nameOf(peer)} is not copied`] : []
  }
  if (!sends(plan, site, key) || (version.isMarker && !copiesDeletes)) return []
  return peer === undefined ? [`${nameOf(life)} is not copied`] : mergeProblems(ledger, life, peer)
}

/** The changes that the rule must still deliver. It cannot deliver one that would destroy a locked version. */
export function owedChanges(ledger: Ledger): string[] {
  return ledger.allPresent().flatMap((life) => owedFor(ledger, life))
}

/** `owedBefore`: what was owed when the lag was requested. */
export function checkLag(
  ledger: Ledger,
  owedBefore: readonly string[],
  { state, lagSeconds, lagObjects, parked }: JobLag,
): void {
  const owed = owedChanges(ledger).find((change) => owedBefore.includes(change))
  if (owed !== undefined) ledger.count('lag checks while behind')
  if (parked > 0) ledger.count('lag checks with parked changes')
  if (state === 'broken' && lagSeconds === 0) throw new Error('a broken rule shows lag 0')
  // A site cannot count the changes that wait at the other one.
  const isZero = lagSeconds === 0 || (lagObjects === 0 && ledger.plan.rule !== 'two-way' && state === 'following')
  if (owed !== undefined && isZero)
    throw new Error(`the rule is ${state} with a lag of ${lagSeconds} s and ${lagObjects} objects, but ${owed}`)
}

/**
 * A lock keeps the current version at one site after its delete at the other. The sites then have different current
 * versions, and the delete marker of an expiry would hide both.
 */
function hasParkedDelete(ledger: Ledger, { site, key, replacedMs }: Life): boolean {
  if (replacedMs !== undefined || ledger.plan.rule !== 'two-way' || !sends(ledger.plan, site, key)) return false
  const latest = siteNames.flatMap((one) => ledger.present(one, key).slice(0, 1))
  return latest.some((life) => isLocked(ledger, life.version) && ledger.atPeer(life)?.removedBy !== undefined)
}

/** The versions that were due at `byMs`, and that nothing protects. */
export function overdueVersions(ledger: Ledger, byMs: number): string[] {
  const { plan } = ledger
  return ledger.allPresent().flatMap((life) => {
    const { site, key, version, replacedMs } = life
    const isOwed = sends(plan, site, key) && !version.isMarker && ledger.atPeer(life) === undefined
    const isKept = isOwed || hasParkedDelete(ledger, life) || (replacedMs !== undefined && isLocked(ledger, version))
    return !isKept && dueMs(ledger, life) <= byMs ? `${nameOf(life)} is due and has not expired` : []
  })
}

/** No automatic action overrides a user's newer write. An expiry can race a write at the other site, and must then be undone. */
export function hiddenWrites(ledger: Ledger): string[] {
  return ledger.allPresent().flatMap((life) => {
    const { site, key, version } = life
    const [latest, next] = ledger.present(site, key)
    if (next !== life || latest?.hides === undefined || version.isMarker || version.versionId === 'null') return []
    // Its user has deleted it at the other site, and only a lock keeps it here.
    if (ledger.atPeer(life)?.removedBy === 'user' && isLocked(ledger, version)) return []
    const isNewer = latest.hides.versionId < version.versionId
    return isNewer ? `an expiry hides the newer ${nameOf(life)}` : []
  })
}

export function checkSameOrder(ledger: Ledger): void {
  for (const key of objectKeys) {
    const [here, there] = [ledger.present('a', key), ledger.present('b', key)]
    const shared = (lives: readonly Life[], others: readonly Life[]): string =>
      lives.flatMap((life) => (others.some((other) => other === ledger.atPeer(life)) ? life.version.name : [])).join()
    if (shared(here, there) !== shared(there, here))
      throw new Error(`the sites order the versions of ${key} differently`)
  }
}
