/** The facts about an archive that `status`, `archive status` and the console show. */

import { sharedFateOf } from '../../model/archive/location.ts'
import type { ArchiveStatus, DirectoryStatus, FullRead } from '../../model/archive/status.ts'
import { plural, showBytes, showSeconds, showTime } from '../format.ts'

export const noArchive = 'no archive protects against the loss of the whole cluster'

export function showSpan(ms: number): string {
  const hours = Math.floor(ms / 3_600_000)
  return (hours < 48 ? showSeconds(ms / 1000) : `${Math.floor(hours / 24)}d ${hours % 24}h`).replace(/ 0+[smh]$/, '')
}

export function showPercent(share: number): string {
  return `${Math.floor(share * 1000) / 10} %`
}

export function showArchiveTitle({ name, target, readOnly, state, directory }: ArchiveStatus): string {
  const notes = { active: '', paused: ', paused', waiting: ', waiting for an archiver' }
  return `${name} at ${target}${readOnly ? ', read-only' : ''}${directory?.state === 'absent' ? ', absent' : notes[state]}`
}

function showDirectory({ state, archiver, cause }: DirectoryStatus): string {
  if (state === 'absent') return `absent: ${cause}`
  const where = archiver === null ? '' : ` at archiver ${archiver}`
  return state === 'idle' ? `idle${where}: it can be unmounted` : `in use${where}: keep it mounted`
}

/** Rounded up, so that it promises no more than is true. */
export function showPeriod(ms: number): string {
  const days = Math.ceil(ms / 86_400_000)
  return days > 730 ? `${Math.ceil(days / 36.5) / 10} years` : plural(days, 'day')
}

/** What keeps an archive from counting as a copy elsewhere. It completes a sentence about the archive. */
export function showLocation({ location, directory, readOnly }: ArchiveStatus): string | undefined {
  if (location === undefined)
    return directory && !readOnly ? "is not yet compared with the cluster's drives" : undefined
  if (location.kind === 'same-machine') return 'is served by a machine of the cluster'
  if (location.kind !== 'unknown') return sharedFateOf(location)
  return directory ? 'may share a drive with the cluster' : 'could not be located'
}

function showFullRead({ everyMs, scrub }: FullRead): string {
  const every = `once in about ${showPeriod(everyMs)}`
  if (scrub === undefined) return `${every}, by rehearsals`
  const last = scrub.last ? `the last pass ended ${showSpan(scrub.last.ageMs)} ago` : 'no pass has ended yet'
  return `${every}; ${last}${scrub.share < 1 ? `; this one is at ${showPercent(scrub.share)}` : ''}${scrub.late ? ' (late)' : ''}`
}

export function archiveFacts(archive: ArchiveStatus): [name: string, text: string][] {
  const { point, partial, proven, rehearsal, fullRestoreMs } = archive
  const newest = point && `${showSpan(point.ageMs)} ago, ${plural(point.objects, 'object')}, ${showBytes(point.bytes)}`
  const facts: [string, string][] = [['newest point', `${newest ?? 'none'}${archive.late ? ' (late)' : ''}`]]
  if (archive.directory) facts.push(['directory', showDirectory(archive.directory)])
  const location = showLocation(archive)
  if (location !== undefined) facts.push(['location', `it ${location}`])
  if (partial) {
    facts.push([
      'partial point',
      `${showSpan(partial.ageMs)} ago, ${plural(partial.affectedObjects, 'incomplete object')}`,
    ])
  }
  if (archive.damagedPoints) {
    const which = point?.state === 'damaged' ? 'including the newest' : 'which "holdfast archive ls" marks'
    facts.push(['damaged points', `${archive.damagedPoints}, ${which}`])
  }
  if (point && !archive.directory)
    facts.push(['locked until', point.lockedUntilMs ? `${showTime(point.lockedUntilMs)} UTC` : 'not locked'])
  if (archive.settings.excluded.length > 0) facts.push(['left out', archive.settings.excluded.join(', ')])
  if (archive.readOnly && rehearsal === null) return facts
  facts.push(
    [
      'proven restore',
      proven ? `${showSpan(proven.ageMs)} ago, ${showPercent(proven.shareRead)} of the data read` : 'none',
    ],
    ['full restore', fullRestoreMs === null ? 'unknown' : `about ${showSpan(fullRestoreMs)} (estimate)`],
  )
  if (archive.fullRead) facts.push(['read whole', showFullRead(archive.fullRead)])
  if (rehearsal && rehearsal.outcome !== 'passed') {
    facts.push(['last rehearsal', `${rehearsal.outcome} ${showSpan(rehearsal.ageMs)} ago: ${rehearsal.cause}`])
  }
  return facts
}

export function archiveRows(archive: ArchiveStatus): string[][] {
  return [['archive', showArchiveTitle(archive)], ...archiveFacts(archive).map(([name, text]) => [`  ${name}`, text])]
}
