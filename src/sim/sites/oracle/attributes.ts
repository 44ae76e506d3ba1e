/** Judges the tags, legal hold and retention of a version: when it is made, changed, merged and removed. */

import type { Retention } from '../../../model/objects/attributes.ts'
import {
  type Attributes,
  type Field,
  fields,
  type Ledger,
  type Life,
  nameOf,
  show,
  type Update,
  type UserRequest,
  type Version,
} from './ledger.ts'

const calendarDayMs = 86_400_000
const unlocked: Attributes = { tags: {}, legalHold: false, retention: undefined }

function retentionInForce(ledger: Ledger, { retention }: Attributes): Retention | undefined {
  return retention !== undefined && retention.untilMs > ledger.nowMs() + ledger.toleranceMs ? retention : undefined
}

function localLock({ localRetention }: Version): Attributes {
  return { ...unlocked, retention: localRetention }
}

export function isLocked(ledger: Ledger, version: Version): boolean {
  return version.legalHold || [version, localLock(version)].some((lock) => retentionInForce(ledger, lock))
}

function weakens(ledger: Ledger, field: Field, before: Attributes, after: Attributes): boolean {
  if (field !== 'retention') return field === 'legalHold' && before.legalHold && !after.legalHold
  const [old, next] = [retentionInForce(ledger, before), after.retention]
  if (old === undefined) return false
  return next === undefined || next.untilMs < old.untilMs || (old.mode === 'COMPLIANCE' && next.mode !== old.mode)
}

export function changedFields(before: Attributes, after: Attributes): Field[] {
  return fields.filter((field) => show(before, field) !== show(after, field))
}

function checkLock(ledger: Ledger, life: Life, lock: Attributes, bypassGovernance: boolean): void {
  const mode = retentionInForce(ledger, lock)?.mode
  if (!lock.legalHold && (mode === undefined || (mode === 'GOVERNANCE' && bypassGovernance))) return
  throw new Error(`${nameOf(life)} was destroyed under ${show(lock, lock.legalHold ? 'legalHold' : 'retention')}`)
}

/** For a removal by a user or a lifecycle rule. A bypass counts as lifting the retention. */
export function applyRemoval(ledger: Ledger, life: Life, bypassGovernance: boolean): void {
  const { version, importedMs } = life
  for (const lock of [version, localLock(version)]) checkLock(ledger, life, lock, bypassGovernance)
  if (bypassGovernance)
    life.updates.push({ field: 'retention', before: version, after: unlocked, atMs: ledger.nowMs(), importedMs })
}

/** True if neither of the version's retentions is as strong as that of `wanted`. */
function lacksRetention(ledger: Ledger, wanted: Attributes, version: Version): boolean {
  return [version, localLock(version)].every((lock) => weakens(ledger, 'retention', wanted, lock))
}

/** `given`: the attributes of the request, or every state that the source of a copy has had. */
export function checkNewAttributes(ledger: Ledger, life: Life, given: readonly Partial<Attributes>[]): void {
  const { version, site, bornMs } = life
  const { objectLock, encryption } = ledger.plan[site].config
  if (encryption !== undefined && !version.isEncrypted) throw new Error(`${nameOf(life)} lacks the default encryption`)
  const preset = objectLock?.defaultRetention
  const isCopy = life.importedMs > 0
  // A version's own retention replaces the default, except in a read-only copy.
  const bringsOwn = isCopy
    ? ledger.plan.rule === 'two-way' && version.retention !== undefined
    : given[0]?.retention !== undefined
  const getsDefault = preset !== undefined && !bringsOwn
  for (const field of fields) {
    if (
      given.some((one) => show(one, field) === show(version, field)) ||
      (field === 'retention' && getsDefault && !isCopy)
    )
      continue
    throw new Error(`${nameOf(life)} was made with ${show(version, field)}, which no user requested`)
  }
  if (!getsDefault) return
  const retention = { mode: preset.mode, untilMs: bornMs + (preset.days ?? 0) * calendarDayMs - ledger.toleranceMs }
  if (lacksRetention(ledger, { ...unlocked, retention }, version)) {
    const found = show(isCopy ? localLock(version) : version, 'retention')
    throw new Error(`${nameOf(life)} has ${found}, but the bucket's default is ${show({ retention }, 'retention')}`)
  }
  if (isCopy) ledger.count('copies with a default retention')
}

function refuse(life: Life, next: Attributes, field: Field, why: string): never {
  throw new Error(`${nameOf(life)} went from ${show(life.version, field)} to ${show(next, field)}: ${why}`)
}

export function applyUpdate(ledger: Ledger, life: Life, next: Version, request: UserRequest): void {
  const { version: before, importedMs } = life
  for (const lock of [before, localLock(before)]) {
    const mayWeaken = lock.retention?.mode === 'GOVERNANCE' && request.bypassGovernance === true
    if (lacksRetention(ledger, lock, next) && !mayWeaken)
      refuse(life, next, 'retention', 'a user has weakened a retention in force')
  }
  if (ledger.atPeer(life)?.updates.some(({ atMs }) => atMs > importedMs)) ledger.count('concurrent attribute changes')
  for (const field of fields) {
    if (field in (request.attributes ?? {}))
      life.updates.push({ field, before, after: next, atMs: ledger.nowMs(), importedMs })
  }
}

function allUpdates(life: Life | undefined): Update[] {
  return life === undefined ? [] : [...allUpdates(life.earlier), ...life.updates]
}

/** Replication may weaken a lock only for a user at the other site who has lifted it, and who could know of it. */
function checkWeakening(ledger: Ledger, life: Life, next: Attributes, field: Field): void {
  if (!weakens(ledger, field, life.version, next)) return
  if (field === 'retention' && life.version.retention?.mode === 'COMPLIANCE')
    refuse(life, next, field, 'replication has weakened a retention in force')
  const own = life.updates.findLast((one) => one.field === field && show(one.before, field) !== show(one.after, field))
  const lockedMs = own !== undefined && weakens(ledger, field, own.after, next) ? own.atMs : 0
  const isLifted = allUpdates(ledger.atPeer(life)).some(
    (one) => one.field === field && one.importedMs >= lockedMs && weakens(ledger, field, one.before, one.after),
  )
  // A repeated copy can bring back a version that a user of this site has deleted with a bypass. That delete still counts.
  const wasBypassed =
    next === unlocked &&
    own === undefined &&
    allUpdates(life.earlier).some(
      (one) => one.field === field && one.after === unlocked && show(one.before, field) === show(life.version, field),
    )
  if (!isLifted && !wasBypassed) refuse(life, next, field, 'replication has weakened a lock that no user lifted')
}

export function checkImportedUpdate(ledger: Ledger, life: Life, next: Version): void {
  if (lacksRetention(ledger, localLock(life.version), next))
    throw new Error(`replication has weakened the default retention of ${nameOf(life)}`)
  for (const field of changedFields(life.version, next)) {
    checkWeakening(ledger, life, next, field)
    ledger.count('attribute changes copied')
  }
}

/** The change that lifted a lock cannot be copied once its version is gone, so the removal brings it along. */
export function checkImportedRemoval(ledger: Ledger, life: Life): void {
  checkLock(ledger, life, localLock(life.version), false)
  for (const field of fields) checkWeakening(ledger, life, unlocked, field)
}

/** How the attributes of a version that both sites have differ from the merge of all updates. */
export function mergeProblems(ledger: Ledger, life: Life, copy: Life): string[] {
  return fields.flatMap((field) => {
    const [here, there] = [show(life.version, field), show(copy.version, field)]
    const differs = `${nameOf(life)} has ${here}, and its copy ${there}`
    if (field === 'retention') {
      return weakens(ledger, field, copy.version, life.version) || weakens(ledger, field, life.version, copy.version)
        ? differs
        : []
    }
    if (here !== there) return differs
    const last = [life, copy].flatMap(({ updates }) => updates.findLast((one) => one.field === field) ?? [])
    if (last.length === 0) return []
    // An update that preceded a delete may have reached the other site before the version was copied back.
    const earlier = [life, copy].flatMap((one) => allUpdates(one.earlier)).filter((one) => one.field === field)
    // Tags are unique, so an update that has replaced those of the other site is the later one.
    const winners = [...last, ...earlier].filter(
      ({ after }) => field !== 'tags' || !last.some(({ before }) => show(before, field) === show(after, field)),
    )
    const wanted = winners.map(({ after }) => show(after, field))
    return wanted.length === 0 || wanted.includes(here)
      ? []
      : `${nameOf(life)} has ${here} instead of ${wanted.join(' or ')}`
  })
}
