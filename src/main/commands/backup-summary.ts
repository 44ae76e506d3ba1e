/** Formats the summary of a backup for `holdfast backup` and `holdfast restore`. */

import { plural, showBytes, showTime, table } from '../../cli/format.ts'
import type { BackupSummary } from '../../sdk/api/admin-types.ts'

export function showBackup(backup: Omit<BackupSummary, 'fileBytes'>): string {
  const { clusterId, incarnation, version, index, createdMs, node, objects, bytes, chunks, members } = backup
  return table(
    [],
    [
      ['cluster', `${clusterId}, incarnation ${incarnation}, version ${version}`],
      ['created', `${showTime(createdMs)} UTC by ${node}, at index ${index}`],
      ['holds', `${plural(objects, 'object')}, ${showBytes(bytes)} in ${plural(chunks, 'chunk')} (metadata only)`],
      ['meta nodes', members.map(({ id, addresses }) => `${id}=${addresses[0] ?? '?'}`).join(', ')],
    ],
  )
}
