/** The plan or the result of `holdfast erase`, in words. */

import { wipeVersion } from '../../model/objects/undo.ts'
import { shortList } from '../../model/short-list.ts'
import type { EraseTotals } from '../../sdk/undo/types.ts'
import { plural, showBytes, showName, showTime, table } from '../format.ts'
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

/** True if no deadline holds for the files on the disks. */
export function isWipeDelayed({ wipe, downloading, deletesHeld }: EraseReport): boolean {
  return wipe === null || wipe.unavailableDisks.length > 0 || downloading > 0 || deletesHeld === true
}

function showWipe(report: EraseReport): string[] {
  const { wipe, downloading, dryRun } = report
  const readable = 'anybody who can read the disks can recover it, for example with "export --at"'
  if (wipe === null) {
    return [
      `The files on the disks keep the data, without a deadline, and ${readable}.`,
      `Wiping them needs cluster version ${wipeVersion}: run "holdfast upgrade", and then repeat this command.`,
    ]
  }
  const { dueMs, earlierDueMs, unavailableDisks } = wipe
  const wipes = `The disks ${dryRun ? 'would' : 'will'} wipe the data from their files`
  const due = `by ${showTime(dueMs)} UTC`
  const disks = `${unavailableDisks.length === 1 ? 'disk' : 'disks'} ${shortList(unavailableDisks.map(String))}`
  return [
    isWipeDelayed(report) ? `${wipes}, but cannot promise that ${due}.` : `${wipes} ${due}.`,
    ...(unavailableDisks.length > 0 ? [`  unavailable, and wiped only after a return: ${disks}`] : []),
    ...(downloading > 0
      ? [`  being downloaded, and no wipe begins before that ends: ${plural(downloading, 'version')}`]
      : []),
    `Until then, ${readable}. "holdfast status" shows ERASE_PENDING, or ERASE_LATE after that time.`,
    'The wipe includes all other data that the cluster has given up, so no export recovers that afterwards.',
    ...(earlierDueMs > 0
      ? [`Aborted uploads, and deleted versions that undo does not keep, follow by ${showTime(earlierDueMs)} UTC.`]
      : []),
  ]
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
    return [`the cluster has no ${report.deletedOnly ? 'deleted ' : ''}version ${place}`]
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
  return [
    ...showCounts(report),
    ...showStaying(report),
    '',
    ...showWipe(report),
    '',
    'Erasing does not reach:',
    ...holders.map(showName),
  ].join('\n')
}
