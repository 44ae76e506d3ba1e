/**
 * Whether an operator has exported the current master key.
 *
 * The entry that switches the key also sets `exportedCheck`, and cluster version 5 cannot change that. So the export of a
 * rotated key is recorded apart, as a lasting mute whose code is no health code.
 */

import { readAlertTable } from '../../core/meta/alerts/execute.ts'
import { readAuthority } from '../../core/meta/machines/read.ts'
import { alertsVersion } from '../../model/alerts/targets.ts'
import type { MetaPoints } from '../state/queries.ts'

type Points = Pick<MetaPoints, 'records' | 'access'>

const markPrefix = 'exported master key '
const markMs = 1000 * 365 * 86_400_000

export function isExportMark({ code }: { readonly code: string }): boolean {
  return code.startsWith(markPrefix)
}

function needsMark(points: Points, version: number): boolean {
  return version >= alertsVersion && (points.access().ring?.switchedMs ?? 0) > 0
}

/** The mutes that record the export of the key `check`, and end the marks of earlier keys. */
export function exportMarks(points: Points, version: number, check: string): { code: string; forMs: number }[] {
  if (!needsMark(points, version)) return []
  const code = markPrefix + check
  const earlier = readAlertTable(points.records).mutes.filter((mute) => isExportMark(mute) && mute.code !== code)
  return [{ code, forMs: markMs }, ...earlier.map((mute) => ({ code: mute.code, forMs: 0 }))]
}

/** Only `holdfast server` draws the master key itself. In any other cluster, the operator has supplied it. */
export function isMasterKeyExported(points: Points, version: number): boolean {
  const authority = readAuthority(points.records)
  if (!authority?.adminKeyId) return true
  const { masterKeyCheck } = points.access()
  const hasMark = readAlertTable(points.records).mutes.some(({ code }) => code === markPrefix + masterKeyCheck)
  return authority.exportedCheck === masterKeyCheck && (hasMark || !needsMark(points, version))
}
