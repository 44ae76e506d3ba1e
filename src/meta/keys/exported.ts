/** Whether an operator has the current master key. */

import { readAuthority } from '../../core/meta/machines/read.ts'
import type { MetaPoints } from '../state/queries.ts'

/** Only `holdfast server` draws the master key itself. In any other cluster, the operator has supplied it. */
export function isMasterKeyExported(points: Pick<MetaPoints, 'records' | 'access'>): boolean {
  const authority = readAuthority(points.records)
  return !authority?.adminKeyId || authority.exportedCheck === points.access().masterKeyCheck
}
