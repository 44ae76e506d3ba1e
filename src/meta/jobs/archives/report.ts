/** The status of archives as health codes and as metrics. */

import { sharedFateOf } from '../../../model/archive/location.ts'
import type { ArchiveStatus } from '../../../model/archive/status.ts'
import {
  type FindingText,
  type HealthCodeName,
  type HealthFinding,
  prefixed,
  withAdvice,
} from '../../../model/health-codes.ts'
import { quote } from '../../../model/names.ts'
import { shortList } from '../../../model/short-list.ts'
import type { Sample } from '../../../ports/metrics.ts'
import { warningOf } from '../report.ts'

/** Fewer failures in a row are usual during an election. */
const failuresMin = 3
const notices: readonly HealthCodeName[] = [
  'ARCHIVE_PAUSED',
  'ARCHIVE_KEY_CHANGED',
  'ARCHIVE_DAMAGED',
  'ARCHIVE_SCRUB_LATE',
]
const doing = {
  job: 'run',
  list: 'list its points',
  point: 'make a point',
  prune: 'prune',
  rehearsal: 'rehearse',
  refill: 'refill chunks',
  scrub: 'read its files',
}

function showAge(ageMs: number): string {
  const minutes = Math.floor(ageMs / 60_000)
  if (minutes < 120) return `${minutes} minutes`
  return minutes < 2880 ? `${Math.floor(minutes / 60)} hours` : `${Math.floor(minutes / 1440)} days`
}

function lateness({ point, state, directory, target }: ArchiveStatus): string | FindingText {
  const age = point?.ageMs ? `is ${showAge(point.ageMs)} old` : 'is dated in the future'
  const newest = point ? `its newest complete point ${age}` : 'it has no complete point'
  if (directory?.state === 'absent')
    return withAdvice(`is late: ${newest}`, `mount its disk or share at ${target}`, '; ')
  return `is late: ${newest}${state === 'waiting' ? ', and no archiver runs it' : ''}`
}

type Problem = [HealthCodeName, string | FindingText]

/** What is wrong with one archive, by health code. */
function problemsOf(archive: ArchiveStatus, isKeyExported: boolean): Problem[] {
  const { state, readOnly, partial, rehearsal, proven } = archive
  if (state === 'paused') return readOnly ? [] : [['ARCHIVE_PAUSED', 'is paused and gets no points']]
  const problems: Problem[] = []
  const failure = archive.failures.find(({ task, count }) => task === 'job' || count >= failuresMin)
  if (failure) problems.push(['ARCHIVE_FAILING', `cannot ${doing[failure.task]}: ${failure.message}`])
  if (readOnly) return problems
  if (archive.lost === 'points') problems.push(['ARCHIVE_POINTS_LOST', 'has lost points that pruning did not remove'])
  if (archive.damagedPoints) {
    const points = archive.damagedPoints === 1 ? '1 damaged point' : `${archive.damagedPoints} damaged points`
    problems.push([
      'ARCHIVE_DAMAGED',
      withAdvice(`has ${points}, because the store has lost or damaged files`, '"holdfast archive ls" marks them'),
    ])
  } else if (archive.lost === 'files')
    problems.push(['ARCHIVE_DAMAGED', 'has damaged or missing files, so earlier points may be incomplete'])
  if (archive.late) problems.push(['ARCHIVE_LATE', lateness(archive)])
  else if (archive.fullRead?.scrub?.late) {
    const share = Math.floor(100 * archive.fullRead.scrub.share)
    problems.push([
      'ARCHIVE_SCRUB_LATE',
      withAdvice(`was not read whole in time, and its pass is at ${share} %`, 'keep it mounted'),
    ])
  }
  if (partial)
    problems.push(['ARCHIVE_PARTIAL', `has a partial newest point; incomplete objects: ${partial.affectedObjects}`])
  if (!isKeyExported) {
    problems.push([
      'ARCHIVE_KEY_NOT_EXPORTED',
      withAdvice('needs the new master key for a restore', 'run "holdfast master-key export"'),
    ])
  } else if (archive.keyChanged) {
    // The user who rotates the key has its file, but the team may not.
    problems.push(['ARCHIVE_KEY_CHANGED', 'has points that only the new master key opens: make sure that you have it'])
  }
  if (rehearsal?.outcome === 'failed') problems.push(['REHEARSAL_FAILED', `failed its rehearsal: ${rehearsal.cause}`])
  else if (rehearsal?.outcome === 'skipped')
    problems.push(['REHEARSAL_SKIPPED', `was not rehearsed: ${rehearsal.cause}`])
  else if (archive.rehearsalOverdue) {
    problems.push([
      'REHEARSAL_OVERDUE',
      `has passed no rehearsal${proven?.ageMs ? ` for ${showAge(proven.ageMs)}` : ''}`,
    ])
  }
  return problems
}

/** Beside a separate archive, one on a drive of the cluster is a useful source of refills. */
function notSeparate(archives: readonly ArchiveStatus[]): HealthFinding[] {
  const written = archives.filter(({ readOnly }) => !readOnly)
  if (written.length === 0 || written.some(({ location }) => sharedFateOf(location) === undefined)) return []
  const lines = written.map(({ name, location }) => `archive ${quote(name)} ${sharedFateOf(location)}`)
  const cause = `${shortList(lines, '; ', 3)}, so the data has no copy that outlives the cluster's drives`
  const next = 'run "holdfast archive add --name NAME --to URL" with a USB disk, a NAS or an S3 store'
  return [{ code: 'ARCHIVE_NOT_SEPARATE', severity: 'notice', ...withAdvice(cause, next) }]
}

export function archiveFindings(archives: readonly ArchiveStatus[], isKeyExported: boolean): HealthFinding[] {
  const problems = archives.flatMap((archive) =>
    problemsOf(archive, isKeyExported).map(([code, text]) => ({
      code,
      text,
      subject: `archive ${quote(archive.name)}`,
    })),
  )
  const findings = [...new Set(problems.map(({ code }) => code))].flatMap((code) => {
    const own = problems.filter((problem) => problem.code === code)
    const subjects = own.map(({ subject }) => subject)
    const severity = notices.includes(code) ? 'notice' : 'warning'
    const lines = own.map(({ subject, text }) =>
      prefixed(`${subject} `, typeof text === 'string' ? { summary: text } : text),
    )
    return warningOf(code, lines).map((finding): HealthFinding => ({ ...finding, severity, subjects }))
  })
  if (archives.length === 0 || archives.some(({ readOnly }) => !readOnly))
    return [...findings, ...notSeparate(archives)]
  const summary = 'this cluster only reads an archive, and has none of its own: run "holdfast archive add --to DIR"'
  return [...findings, { code: 'ARCHIVE_MISSING', severity: 'notice', summary }]
}

/** The cluster's data is on its own machines only. */
export const noCopyOutside: HealthFinding = {
  code: 'ARCHIVE_MISSING',
  severity: 'notice',
  summary:
    'the data has no copy outside the cluster: run "holdfast archive add --to DIR" with a USB disk or a NAS, or with the URL of an S3 store',
}

/** Names the directories that may be away, once the cluster needs their chunks. `codes` are its other findings. */
export function awaitedDirectories(
  archives: readonly ArchiveStatus[],
  codes: readonly { readonly code?: string | null }[],
): HealthFinding[] {
  if (!codes.some(({ code }) => code === 'CHUNKS_LOST' || code === 'CHUNKS_RESTORING')) return []
  const absent = archives.filter(({ directory }) => directory?.state === 'absent')
  const lines = absent.map(({ name, target }) =>
    withAdvice(`archive ${quote(name)} may have the missing chunks`, `mount it at ${target}`),
  )
  const subjects = absent.map(({ name }) => `archive ${quote(name)}`)
  return warningOf('ARCHIVE_NEEDED', lines).map((finding) => ({ ...finding, subjects }))
}

export function archiveSamples(archive: ArchiveStatus, isKeyExported: boolean): Sample[] {
  const { name, point, proven, fullRestoreMs } = archive
  const labels = { name }
  const samples = problemsOf(archive, isKeyExported).map(
    ([code]): Sample => ({ name: 'holdfast_archive_problem', value: 1, labels: { name, code } }),
  )
  if (archive.readOnly) return samples
  if (point) samples.push({ name: 'holdfast_archive_point_age_seconds', value: point.ageMs / 1000, labels })
  if (proven) samples.push({ name: 'holdfast_archive_rehearsal_age_seconds', value: proven.ageMs / 1000, labels })
  if (fullRestoreMs) samples.push({ name: 'holdfast_archive_restore_seconds', value: fullRestoreMs / 1000, labels })
  return samples
}
