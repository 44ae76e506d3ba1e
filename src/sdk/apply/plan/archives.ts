/**
 * Plans archives.
 *
 * Invariants: no plan moves an archive, or gives its place to another name. A removal changes nothing in the store.
 */

import {
  type ArchiveAccess,
  type ArchivePlace,
  inDirectory,
  isDirectory,
  isSamePlace,
  placeName,
} from '../../../model/archive/place.ts'
import { keepPeriods, type KeepRule } from '../../../model/archive/points.ts'
import { protectionOf, weakeningsOf } from '../../../model/archive/protection.ts'
import {
  archiveAccessOf,
  archiveDefaults,
  archiveJobName,
  type ArchiveSettings,
  archiveSpecOf,
  newArchiveJob,
  rehearsalBytesDefault,
} from '../../../model/archive/spec.ts'
import { showBytes } from '../../../model/disks/space.ts'
import type { Field } from '../../../model/document-field.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { Observed, StoredArchive } from '../observe.ts'
import type { ArchiveWish } from '../read/archives.ts'
import type { Wanted } from '../read/file.ts'
import type { Named } from '../read/values.ts'
import { type Differs, type Plan, timeText } from './plan.ts'

function ruleText({ periodMs, forMs }: KeepRule): string {
  const [period = `each ${timeText(periodMs)}:`] = [...keepPeriods].find(([, ms]) => ms === periodMs) ?? []
  return period + timeText(forMs)
}

/** As the file writes them. A size gets its exact number too, because the texts are compared. */
function settingTexts(settings: ArchiveSettings, place: ArchivePlace): Record<string, string> {
  const { everyMs, keep, lockMs, awayMs = 0, rate, rehearsalBytes, excluded } = settings
  const sizeText = (bytes: number, zero: string): string =>
    bytes === 0 ? zero : `${showBytes(bytes)} (${bytes} bytes)`
  return {
    every: timeText(everyMs, 'auto'),
    keep: keep.map(ruleText).join(','),
    lock: timeText(lockMs, 'none'),
    away: timeText(awayMs, 'none'),
    rate: sizeText(rate, 'none'),
    rehearsalTraffic: sizeText(rehearsalBytes ?? (isDirectory(place) ? 0 : rehearsalBytesDefault), 'unlimited'),
    exclude: excluded.toSorted().join(',') || 'none',
  }
}

function settingsDiffer(
  differs: Differs,
  place: ArchivePlace,
  before: ArchiveSettings,
  after: ArchiveSettings,
): boolean {
  const old = settingTexts(before, place)
  return Object.entries(settingTexts(after, place))
    .map(([name, text]) => differs(name, old[name], text))
    .includes(true)
}

/** `before` has what the file leaves out. */
function accessOf(wish: ArchiveWish, field: Field, before?: ArchiveAccess): ArchiveAccess {
  if (isDirectory(wish.place)) return before ?? { place: wish.place }
  const old = before && !inDirectory(before) ? before : undefined
  const { region = old?.place.region, ca = old?.place.ca, credentials = old?.credentials } = wish
  if (credentials === undefined) return field.fail('key is missing: a new archive in a store needs its id and secret')
  return { place: { ...old?.place, ...wish.place, region: region ?? undefined, ca: ca ?? undefined }, credentials }
}

function accessDiffers(differs: Differs, before: ArchiveAccess | undefined, after: ArchiveAccess): boolean {
  if (inDirectory(after)) return false
  const old = before && !inDirectory(before) ? before : undefined
  const [{ place, credentials }, oldCa] = [after, old?.place.ca?.trim()]
  const hasNewKey = (['accessKeyId', 'secretAccessKey'] as const).some(
    (part) => old?.credentials[part] !== credentials[part],
  )
  return [
    differs('region', old?.place.region, place.region ?? null),
    oldCa !== place.ca?.trim() && differs('ca', oldCa && '(old CA)', place.ca === undefined ? null : '(new CA)'),
    hasNewKey && differs('key', '(old key)', '(new key)'),
  ].includes(true)
}

/** `added` has the places of the file's earlier new archives. */
function planNew(plan: Plan, { name, field }: Named, wish: ArchiveWish, added: Map<string, ArchivePlace>): void {
  const { settings, sharedFilesystem } = wish
  const access = accessOf(wish, field)
  const claim = (place: ArchivePlace): void => {
    const [other] = [...added].find(([one, taken]) => one !== name && isSamePlace(taken, place)) ?? []
    const advice = isDirectory(place) ? 'add one disk of a rotation in each run' : 'give another bucket or prefix'
    if (other !== undefined) throw new StoreError('INVALID_ARGUMENT', `archive ${quote(other)} is there too: ${advice}`)
    added.set(name, place)
  }
  field.near('to').check(() => claim(access.place))
  const differs = plan.change('create', 'archive', name)
  differs('to', null, placeName(access.place))
  accessDiffers(differs, undefined, access)
  settingsDiffer(differs, access.place, archiveDefaults, { ...archiveDefaults, ...settings })
  const jobOf = (at: ArchiveAccess) => ({ ...newArchiveJob(name, at, settings), flows: [] })
  const request = jobOf(access)
  plan.call(field, 'createJob', request)
  plan.test(field, async (tools) => {
    const test = { name, access, lockMs: settings.lockMs ?? 0, sharedFilesystem }
    const tested = await (await tools.archives()).testNew(test, tools)
    // Only its marker shows that two paths lead to one directory, and the job must name that marker.
    claim(tested.place)
    Object.assign(request, jobOf(tested))
  })
}

function warnOfWeakening(plan: Plan, field: Field, before: ArchiveSettings, after: ArchiveSettings): void {
  const weaker = weakeningsOf(protectionOf(before), protectionOf(after))
  if (weaker.length > 0) plan.warn(field, [`the archive protects less, with ${weaker.join(' and ')}`])
  const isKept = (old: KeepRule): boolean =>
    after.keep.some(({ periodMs, forMs }) => periodMs <= old.periodMs && forMs >= old.forMs)
  if (!before.keep.every(isKept))
    plan.warn(field.near('keep'), ['pruning will delete the points that only the old rules keep'])
}

function planChange(plan: Plan, { name, field }: Named, wish: ArchiveWish, { job, secret }: StoredArchive): void {
  const before = field.check(() => archiveSpecOf(job))
  if (before.readOnly) {
    const advice = 'run "holdfast takeover" if this cluster replaces its writer, or use another name and place'
    field.fail(`this archive is read-only: ${advice}`, 'CONDITION_FAILED')
  }
  if (placeName(before.place) !== placeName(wish.place)) {
    const advice = `add the new place under another name, and write "${name}: none" when that has a point`
    field.near('to').fail(`this archive is at ${job.target}, and its points cannot move: ${advice}`, 'CONDITION_FAILED')
  }
  const oldAccess = field.check(() => archiveAccessOf(job, secret))
  const access = accessOf(wish, field, oldAccess)
  const spec = { ...before, ...wish.settings, ...(!inDirectory(access) && { place: access.place }) }
  const differs = plan.change('update', 'archive', name)
  const hasNewAccess = accessDiffers(differs, oldAccess, access)
  if (!settingsDiffer(differs, before.place, before, spec) && !hasNewAccess) return
  plan.call(field, 'changeJob', {
    job: archiveJobName(name),
    ifRevision: job.revision,
    spec: JSON.stringify(spec),
    ...(hasNewAccess && { secret: JSON.stringify(access.credentials) }),
  })
  warnOfWeakening(plan, field, before, spec)
  const hasNewLock = spec.lockMs > 0 && spec.lockMs !== before.lockMs
  if (!inDirectory(access) && (hasNewAccess || hasNewLock))
    plan.test(field, async (tools) => (await tools.archives()).testStore(access, spec.lockMs, tools))
}

function planRemoval(plan: Plan, { name, field }: Named, { job }: StoredArchive): void {
  plan.change('remove', 'archive', name)
  plan.call(field, 'removeJob', archiveJobName(name))
  plan.warn(field, [`the archive at ${job.target} gets no more points and repairs no lost data; its points stay there`])
  plan.test(field, async (tools) => (await tools.archives()).checkRemoval(job, tools))
}

export function planArchives(plan: Plan, { archives, buckets }: Wanted, observed: Observed): void {
  const added = new Map<string, ArchivePlace>()
  for (const archive of archives) {
    const { name, field, wish } = archive
    const stored = observed.archives.get(name)
    const planned = plan.calls.length
    if (wish === null) {
      if (stored !== undefined) planRemoval(plan, archive, stored)
      continue
    }
    if (stored === undefined) planNew(plan, archive, wish, added)
    else planChange(plan, archive, wish, stored)
    const others = wish.settings.excluded?.filter((bucket) => !buckets.some((one) => one.name === bucket)) ?? []
    if (others.length > 0 && plan.calls.length > planned)
      plan.test(field.near('exclude'), async (tools) => (await tools.archives()).checkExcluded(others, tools))
  }
}
