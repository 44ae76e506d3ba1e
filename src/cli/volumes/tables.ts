/** Volumes as text. `table` escapes control characters, which a client could put into its description. */

import type { VolumeAttachment, VolumeEntry } from '../../sdk/api/volume-types.ts'
import { plural, showBytes, showSeconds, showTime, table } from '../format.ts'
import { showSchedule, showUntil } from './history-text.ts'

/** The time comes from a meta node, whose clock may be ahead. */
function showLastSeen({ seenMs }: VolumeAttachment, nowMs: number): string {
  return `${showSeconds(Math.max(0, nowMs - seenMs) / 1000)} ago`
}

export function showState({ state, readOnly, attachment, rollingBackTo }: VolumeEntry): string {
  if (rollingBackTo !== undefined) return `rolling back to ${rollingBackTo}`
  if (state !== 'ready') return state
  if (readOnly) return 'snapshot'
  if (attachment === null) return 'detached'
  return `attached, ${attachment.mode}${attachment.session?.standby ? ', migrating' : ''}`
}

/** The size and the stored bytes. */
export function showSizes({ state, size, storedBytes }: VolumeEntry): string[] {
  return [size, storedBytes].map((bytes) => (state === 'unreadable' ? '-' : showBytes(bytes)))
}

export function showVolumes(volumes: readonly VolumeEntry[], nowMs: number): string {
  if (volumes.length === 0) return 'no volumes: create one with "holdfast volume create NAME --size SIZE"'
  const rows = volumes.map((volume) => [
    volume.name,
    ...showSizes(volume),
    showState(volume),
    volume.attachment === null ? '-' : showLastSeen(volume.attachment, nowMs),
    volume.attachment?.client ?? '-',
  ])
  const problems = volumes.flatMap(({ problem }) => (problem === undefined ? [] : [[problem]]))
  const listed = table(['VOLUME', 'SIZE', 'STORED', 'STATE', 'LAST SEEN', 'CLIENT'], rows, ['SIZE', 'STORED'])
  return problems.length === 0 ? listed : `${listed}\n\n${table([], problems)}`
}

export function showVolume(volume: VolumeEntry, nowMs: number): string {
  const { attachment } = volume
  const facts = [
    ['volume', volume.name],
    ['size', `${showBytes(volume.size)} (${plural(volume.size, 'byte')})`],
    ['stored', `${showBytes(volume.storedBytes)} in ${plural(volume.objects, 'object')}, before replication`],
    ['replicas', `${volume.replicas}, write concern ${volume.write}`],
    ['created', `${showTime(volume.createdMs)} UTC${volume.source === null ? '' : ` from ${volume.source}`}`],
    ['state', showState(volume)],
  ]
  if (volume.schedule) facts.push(['snapshots', showSchedule(volume.schedule)])
  if (volume.expiry) facts.push(['kept until', `${showUntil(volume)} UTC`])
  if (attachment !== null) {
    facts.push(
      ['client', attachment.client],
      ...(attachment.session?.standby ? [['also on', attachment.session.standby]] : []),
      ['since', `${showTime(attachment.sinceMs)} UTC`],
      ['last seen', showLastSeen(attachment, nowMs)],
    )
  }
  return table([], facts)
}
