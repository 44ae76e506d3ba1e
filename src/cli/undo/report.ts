/** The plan or the result of `holdfast erase`, in words. */

import type { EraseTotals } from '../../sdk/undo/types.ts'
import { plural, showBytes, showName, table } from '../format.ts'
import type { Holder } from './holders.ts'
import type { Selection } from './selection.ts'

export interface EraseReport extends Selection, EraseTotals {
  readonly dryRun: boolean
  /** The open multipart uploads that are aborted. */
  readonly uploads: number
  /** Why others may stay. */
  readonly uploadFailure?: string
  /** Null if that could not be read. */
  readonly deletesHeld: boolean | null
  readonly holders: readonly Holder[]
}

const shownMax = 20

const refusalAdvice: Readonly<Record<string, string>> = {
  locked: 'lift the legal hold or the retention, or wait for its end',
  'read-only': 'the bucket is a copy: delete it at the source, and repeat this when the delete has arrived',
  changed: 'it was written meanwhile: repeat the command',
}

export function hasFoundNothing({ live, kept, uploads, refusedCount, isUndercounted }: EraseReport): boolean {
  return live + kept + uploads + refusedCount === 0 && !isUndercounted
}

function listed(title: string, rows: readonly string[][], count: number): string[] {
  if (count === 0) return []
  const shown = rows.slice(0, shownMax).map((row) => ['', ...row])
  return ['', title, table([], shown), ...(count > shown.length ? [`  and ${count - shown.length} more`] : [])]
}

function showCounts(report: EraseReport): string[] {
  const { bucket, prefix, exact, dryRun, live, kept, bytes, uploads, isUndercounted } = report
  const place = `${exact ? 'of' : 'below'} ${bucket}/${showName(prefix)}`
  if (hasFoundNothing(report)) {
    return [
      `the cluster has no ${report.deletedOnly ? 'deleted ' : ''}version ${place}`,
      'data that undo does not keep leaves the disks after the grace period, once no backup needs it',
    ]
  }
  const counts = `${isUndercounted ? 'at least ' : ''}${plural(live, 'live version')} and ${plural(kept, 'deleted version')}`
  return [
    `${dryRun ? 'would erase' : 'erased'} ${counts} (${showBytes(bytes)}) ${place}`,
    ...(uploads > 0 ? [`${dryRun ? 'would abort' : 'aborted'} ${plural(uploads, 'open multipart upload')}`] : []),
    ...(isUndercounted ? ['a reply was lost, so it is unknown whether a copy under another name uses the data'] : []),
  ]
}

function showStaying(report: EraseReport): string[] {
  const { refused, refusedCount, shared, sharedCount, uploadFailure, deletesHeld } = report
  const held = 'no chunk leaves the disks: see "holdfast deletes status"'
  return [
    ...(uploadFailure === undefined ? [] : [`open multipart uploads may stay: ${showName(uploadFailure)}`]),
    ...(deletesHeld === false ? [] : [deletesHeld ? `deletes are held, so ${held}` : `if deletes are held, ${held}`]),
    ...listed(
      `${plural(refusedCount, 'version')} cannot be erased:`,
      refused.map(({ reason, versionId, key }) => [reason, versionId, key]),
      refusedCount,
    ),
    ...Object.entries(refusalAdvice)
      .filter(([reason]) => refused.some((one) => one.reason === reason))
      .map(([reason, advice]) => `${reason}: ${advice}`),
    ...listed(
      'A copy or a move gave the data of these keys another name. Erase that name too, unless this run covered it:',
      shared.map((key) => [key]),
      sharedCount,
    ),
  ]
}

export function showReport(report: EraseReport): string {
  const holders = report.holders.flatMap(({ kind, where, notes, command }) => [
    `  ${kind}: ${where}`,
    ...notes.map((note) => `    ${note}`),
    ...(command === undefined ? [] : [`    run there: ${command}`]),
  ])
  return [...showCounts(report), ...showStaying(report), '', 'Erasing does not reach:', ...holders.map(showName)].join(
    '\n',
  )
}
