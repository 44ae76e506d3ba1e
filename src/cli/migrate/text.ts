/** The plans, progress and reports of migrations as text. Tables escape what the source has chosen. */

import type { EndedPass, Evidence, Loss } from '../../model/replication/migration.ts'
import type { FinishReport } from '../../replication/migration/admin/finish.ts'
import type { LeftBehind } from '../../replication/migration/admin/left-behind.ts'
import type { BucketPlan, Fit } from '../../replication/migration/admin/plan.ts'
import type { MigrationStatus, ParkedEntry } from '../../replication/migration/admin/status.ts'
import { plural, showBytes, showName, showSeconds, showTime, table } from '../format.ts'
import { minioCompatibleEffects } from '../bucket-settings.ts'

const parkedShown = 20

function fields(rows: readonly (readonly [string, string | false])[]): string {
  return table(
    [],
    rows.flatMap(([name, value]) => (value === false ? [] : [[name, value]])),
  )
}

function showSize({ versions, markers, bytes }: { versions: number; markers: number; bytes: number }): string {
  const ofMarkers = markers > 0 ? ` and ${plural(markers, 'delete marker')}` : ''
  return `${plural(versions - markers, 'version')} (${showBytes(bytes)})${ofMarkers}`
}

export function showLosses(losses: readonly Loss[]): string[] {
  if (losses.length === 0) return []
  return ['Not kept:', ...losses.map(({ what, why }) => showName(`  - ${what}: ${why}`))]
}

export function showWarnings(evidence: Evidence | null | undefined): string[] {
  if (!evidence?.warnings.length) return []
  return ['The source may have more than it lists:', ...evidence.warnings.map((warning) => showName(`  - ${warning}`))]
}

function showCount(evidence: Evidence | null): string {
  if (!evidence?.count) return 'not available'
  const { unit, counted, listed, verdict } = evidence.count
  return `${unit}: ${counted} counted, ${listed} listed${verdict === 'lower' ? ' (the count lags, and proves nothing)' : ''}`
}

export function showProgress({ state, pass, total, done, perSecond, secondsLeft }: MigrationStatus): string {
  if (pass === null || done === null || perSecond === null) return state === 'waiting' ? 'starting' : state
  const versions = `${done.versions}${total ? ` of ${total.versions}` : ''} versions`
  const bytes = `${showBytes(done.bytes)}${total ? ` of ${showBytes(total.bytes)}` : ''}`
  const rate = `${showBytes(Math.round(perSecond.bytes))}/s, ${Math.round(perSecond.versions)} versions/s`
  const left = secondsLeft === null ? 'counting' : `${showSeconds(secondsLeft)} left`
  return `${state}  ${left}  ${bytes}  ${versions}  ${rate}`
}

export function showPass({ tally, startedMs, endedMs }: EndedPass): string {
  const counts = {
    removed: tally.removed,
    updated: tally.updated,
    'changed meanwhile': tally.unsettled,
    parked: tally.parked,
  }
  const more = Object.entries(counts).flatMap(([name, count]) => (count > 0 ? [`, ${count} ${name}`] : []))
  const took = showSeconds((endedMs - startedMs) / 1000)
  return `compared ${showSize(tally)} in ${took}: ${tally.copied} copied (${showBytes(tally.copiedBytes)})${more.join('')}`
}

export function showParked(parked: readonly ParkedEntry[], count: number, shownMax: number = parkedShown): string[] {
  if (count === 0) return []
  const rows = parked.slice(0, shownMax).map(({ key, versionId, reason }) => [key, versionId, reason])
  const more = count > rows.length ? [`and ${count - rows.length} more; --json lists up to 10,000`] : []
  return [table(['PARKED', 'VERSION', 'CAUSE'], rows), ...more]
}

export function showStatus(status: MigrationStatus, parked: readonly ParkedEntry[]): string {
  const { lastPass, copied, state } = status
  const hints: Partial<Record<MigrationStatus['state'], string>> = {
    idle: 'waits for its next pass',
    waiting: 'waits for a replicator',
    finishing: `run "holdfast migrate finish ${status.bucket}" again`,
  }
  const summary = fields([
    ['bucket', status.bucket],
    ['source', `${status.source}${status.isOffSiteCopy ? ' (an off-site copy)' : ''}`],
    ['state', hints[state] ?? showProgress(status)],
    ['error', status.error !== '' && status.error],
    ['copied', `${plural(copied.versions, 'version')} (${showBytes(copied.bytes)})`],
    ['last pass', lastPass !== null && `${showTime(lastPass.endedMs)} UTC, ${showPass(lastPass)}`],
  ])
  return [summary, ...showParked(parked, status.parked), ...showWarnings(status.evidence)].join('\n')
}

export function showStatuses(statuses: readonly MigrationStatus[]): string {
  if (statuses.length === 0) return 'no migrations: start one with "holdfast migrate start BUCKET --from URL/BUCKET"'
  const rows = statuses.map((one) => [one.bucket, one.source, String(one.parked), one.error || showProgress(one)])
  return table(['BUCKET', 'SOURCE', 'PARKED', 'STATE'], rows, ['PARKED'])
}

export function showPlan(plan: BucketPlan): string {
  const versionLosses = plan.versionLosses.map(({ what, why, versions, examples }) => ({
    what: `${what} (${versions}, such as ${examples.join(', ')})`,
    why,
  }))
  const summary = fields([
    ['bucket', plan.bucket],
    ['source', `${plan.source}${plan.isOffSiteCopy ? ' (an off-site copy)' : ''}`],
    ['size', showSize(plan)],
    ["source's count", showCount(plan.evidence)],
    ['settings', plan.settings.join(', ') || 'none'],
    [
      'MinIO',
      plan.settings.includes('minioCompatible') &&
        `minioCompatible keeps what its applications rely on: ${minioCompatibleEffects}`,
    ],
    ['cannot start', plan.obstacle ?? false],
  ])
  return [summary, ...showLosses([...versionLosses, ...plan.losses]), ...showWarnings(plan.evidence), ''].join('\n')
}

export function showFit({ fits, replicas, neededBytes, freeBytes, exceededQuotas }: Fit): string {
  const free = freeBytes === null ? 'the free space is not known yet' : `${showBytes(freeBytes)} are free`
  const quotas = exceededQuotas.map((bucket) => ` It exceeds the quota of ${bucket ?? 'the cluster'}.`)
  return `It ${fits ? 'fits' : 'does not fit'}: it needs ${showBytes(neededBytes)} with ${plural(replicas, 'replica')}, and ${free}.${quotas.join('')}`
}

export function showLeftBehind(buckets: readonly LeftBehind[]): string {
  const rows = buckets.map(({ source, existsHere, hasArrived }) => [
    source,
    existsHere
      ? `${hasArrived ? '' : 'the bucket here lacks versions of it, unless they were removed since: '}compare it with "holdfast migrate verify BUCKET --from URL/BUCKET"`
      : 'it was not copied: run "holdfast migrate start BUCKET --from URL/BUCKET"',
  ])
  return table(['WITHOUT A MIGRATION', 'BEFORE THE OLD STORE GOES'], rows)
}

function showShortfall({ complete, shortfall }: FinishReport): string[] {
  const { versions, settings, unlisted, hasCoveredKeys } = shortfall
  const parts = [
    versions > 0 && plural(versions, 'parked version'),
    settings > 0 && plural(settings, 'setting'),
    unlisted > 0 && `up to ${unlisted} that the source counts but does not list`,
    hasCoveredKeys && 'any keys that the source hides below its objects',
  ]
  return complete
    ? []
    : [`Left behind: ${parts.filter(Boolean).join(', ')}. Keep the source until you have checked them.`]
}

export function showReport(report: FinishReport): string {
  const { bucket, source, evidence, proof, settings, losses, skipped } = report
  const { tally } = proof
  const isWhole = tally.parked === 0
  const summary = fields([
    ['compared', `${showSize(tally)}, at ${showTime(proof.endedMs)} UTC`],
    ['by', 'id, order, time, size, ETag, checksum, metadata, headers, encryption, tags and lock'],
    ["source's count", showCount(evidence)],
    ['differences', isWhole ? '0' : `${plural(tally.parked, 'version')} skipped, and no other`],
    ['locked', plural(tally.locked, 'version')],
    ['settings', settings.join(', ') || 'none'],
  ])
  const scope = evidence?.warnings.length ? ' in all that the source lists' : ''
  const verdict = `${bucket} is equal to ${source}${scope}${isWhole ? '' : ' apart from the parked versions'}, and is now writable`
  return [
    verdict,
    summary,
    ...showParked(skipped, tally.parked, skipped.length),
    ...showLosses(losses),
    ...showWarnings(evidence),
    ...showShortfall(report),
  ].join('\n')
}
