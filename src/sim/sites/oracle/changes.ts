/**
 * Judges each committed change of a key. A version disappears only through a permitted delete or overwrite, or through a
 * rule that is due by true time. It never disappears while it is locked, and never expires while it is owed to the copy.
 */

import { peerOf, sends, type SiteName } from '../plan.ts'
import {
  applyUpdate,
  changedFields,
  checkImportedUpdate,
  checkNewAttributes,
  applyRemoval,
  checkImportedRemoval,
} from './attributes.ts'
import { checkDue, dueMs } from './expiry.ts'
import { type KeyChange, type Ledger, type Life, nameOf, type UserRequest, type Version, wasDeleted } from './ledger.ts'

interface Difference {
  readonly site: SiteName
  readonly key: string
  readonly added: readonly Version[]
  readonly removed: readonly Life[]
  readonly rewritten: readonly (readonly [life: Life, next: Version])[]
}

function newLife({ site, key }: Difference, version: Version, bornMs: number, hides?: Version): Life {
  return { site, key, version, bornMs, hides, states: [version], updates: [], importedMs: 0 }
}

function describe({ site, key, added, removed, rewritten }: Difference): string {
  const parts = [
    ...added.map(({ name }) => `${name} was added`),
    ...removed.map(({ version }) => `${version.name} disappeared`),
    ...rewritten.map(([, { name }]) => `${name} was rewritten`),
  ]
  return `${key} at site ${site}: ${parts.join(', ')}`
}

/** Only a null version replaces another. */
function isOverwritten({ added }: Difference, { version }: Life): boolean {
  return version.versionId === 'null' && added.some(({ versionId }) => versionId === 'null')
}

function changesAttributes({ rewritten }: Difference): boolean {
  return rewritten.some(([life, next]) => changedFields(life.version, next).length > 0)
}

function permits({ plan }: Ledger, request: UserRequest, difference: Difference): boolean {
  const { site, key, added, removed, rewritten } = difference
  const { kind, target, attributes } = request
  if (request.site !== site || request.key !== key || added.length > 1) return false
  if (kind === 'update') {
    const isAsked = ([{ version }, next]: readonly [Life, Version]): boolean =>
      version.versionId === target && changedFields({ ...version, ...attributes }, next).length === 0
    return added.length + removed.length === 0 && rewritten.every(isAsked)
  }
  if (changesAttributes(difference) || added.length + removed.length === 0) return false
  if (kind === 'remove') return added.length === 0 && removed.every(({ version }) => version.versionId === target)
  const keepsAll = plan[site].config.versioning === 'Enabled' && !plan.switchesVersioning
  if (removed.some(({ version }) => keepsAll || version.versionId !== 'null')) return false
  return kind === 'put' ? added[0]?.name === target : added.every(({ isMarker }) => isMarker)
}

function judgeUser(ledger: Ledger, difference: Difference): Life[] {
  const requests = [...ledger.requests].filter((one) => permits(ledger, one, difference))
  // Several can fit if some had no answer. Then all stay open, because any of them may still arrive.
  const request = requests.find((one) => one.bypassGovernance) ?? requests[0]
  if (request === undefined) throw new Error(`${describe(difference)}, but no user asked for that`)
  if (requests.length === 1) ledger.requests.delete(request)
  for (const life of difference.removed) {
    applyRemoval(ledger, life, request.bypassGovernance === true)
    ledger.count('versions deleted')
  }
  if (request.kind === 'update')
    for (const [life, next] of difference.rewritten) applyUpdate(ledger, life, next, request)
  return difference.added.map((version) => {
    const lagMs = Math.min(Math.max(0, request.sentMs - version.modifiedMs), ledger.dateLagMaxMs[difference.site])
    const life = newLife(difference, version, request.sentMs - lagMs)
    if (!version.isMarker) checkNewAttributes(ledger, life, [request.attributes ?? {}])
    ledger.count('versions written')
    return life
  })
}

function judgeLifecycle(ledger: Ledger, difference: Difference): Life[] {
  const { site, key, added, removed } = difference
  for (const life of removed) {
    if (!isOverwritten(difference, life)) checkDue(ledger, life)
    applyRemoval(ledger, life, false)
    if (sends(ledger.plan, site, key) && !life.version.isMarker && ledger.atPeer(life) === undefined) {
      throw new Error(`${nameOf(life)} expired while it was owed to the copy`)
    }
  }
  ledger.count('versions expired')
  const [current] = ledger.present(site, key)
  if (current === undefined || changesAttributes(difference) || added.some(({ isMarker }) => !isMarker)) {
    throw new Error(`${describe(difference)}, which no lifecycle rule can do`)
  }
  if (added.length > 0) checkDue(ledger, current)
  return added.map((marker) => newLife(difference, marker, dueMs(ledger, current), current.version))
}

function mayRemoveCopy(ledger: Ledger, difference: Difference, life: Life): boolean {
  const { rule, a, b, switchesVersioning } = ledger.plan
  // Withdrawing a marker that no user wrote loses nothing.
  if (life.hides !== undefined) return true
  // Versioning at the destination alone keeps everything.
  if (b.config.versioning !== a.config.versioning && !switchesVersioning) return false
  return [life, ledger.atPeer(life)].some(wasDeleted) && (rule !== 'no-deletes' || isOverwritten(difference, life))
}

function judgeReplication(ledger: Ledger, difference: Difference): Life[] {
  const { site, key, added, removed, rewritten } = difference
  const copiesDeletes = ledger.plan.rule !== 'no-deletes'
  if (!sends(ledger.plan, peerOf(site), key)) throw new Error(`${describe(difference)}, outside the replication rule`)
  for (const life of removed) {
    if (!mayRemoveCopy(ledger, difference, life))
      throw new Error(`replication removed ${nameOf(life)} without a delete to copy`)
    checkImportedRemoval(ledger, life)
    ledger.count('deletes copied')
  }
  for (const [life, next] of rewritten) {
    checkImportedUpdate(ledger, life, next)
    life.importedMs = ledger.nowMs()
  }
  return added.map((version) => {
    const source = ledger.atPeer({ site, key, version })
    const covered = ledger.present(site, key).find((life) => !removed.includes(life))
    // A destination with versioning turns the delete of a null version into a marker.
    if (source === undefined && version.isMarker && covered !== undefined && wasDeleted(ledger.atPeer(covered))) {
      return newLife(difference, version, covered.bornMs, covered.version)
    }
    if (source === undefined || (version.isMarker && !copiesDeletes))
      throw new Error(`${describe(difference)}, without a write to copy`)
    const life = {
      ...newLife(difference, version, source.bornMs, source.hides),
      importedMs: ledger.nowMs(),
      earlier: ledger.life(site, key, version.name),
    }
    if (!version.isMarker) checkNewAttributes(ledger, life, source.states)
    if (source.version.isEncrypted && !version.isEncrypted) throw new Error(`${nameOf(life)} was copied in plain text`)
    ledger.count(site === 'b' ? 'copies' : 'copies from the second site')
    return life
  })
}

const judges = { user: judgeUser, lifecycle: judgeLifecycle, replication: judgeReplication }

/** Throws if the change is not permitted. Otherwise enters it in the ledger. */
export function judgeChange(ledger: Ledger, site: SiteName, { key, actor, versions }: KeyChange): void {
  const before = ledger.present(site, key)
  const nextOf = (life: Life): Version | undefined => versions.find(({ name }) => name === life.version.name)
  const added = versions.filter(({ name }) => !before.some(({ version }) => version.name === name))
  const removed = before.filter((life) => nextOf(life) === undefined)
  const rewritten = before.flatMap((life) => {
    const next = nextOf(life) ?? life.version
    const isSame = next.revision === life.version.revision && changedFields(life.version, next).length === 0
    return isSame ? [] : [[life, next] as const]
  })
  const difference = { site, key, added, removed, rewritten }
  if (added.length + removed.length + rewritten.length === 0) return
  const lives = [...before, ...judges[actor](ledger, difference)]
  if (actor === 'user' && added.length > 0 && added[0] !== versions[0])
    throw new Error(`${describe(difference)}, but not as the latest version`)
  for (const life of removed) life.removedBy = actor
  for (const [life, next] of rewritten) {
    life.version = next
    life.states.push(next)
  }
  const after = versions.flatMap(({ name }) => lives.find(({ version }) => version.name === name) ?? [])
  for (const [i, life] of after.entries()) {
    const newer = after[i - 1]
    life.replacedMs = newer && Math.min(life.replacedMs ?? Infinity, newer.bornMs)
  }
  ledger.setPresent(site, key, after)
}
