/** Removals, rollbacks, schedules and expiring snapshots in words. The console shows the same. */

import type {
  FinalReason,
  SnapshotSchedule,
  VolumeEntry,
  VolumeRemoval,
  VolumeRollback,
} from '../../sdk/api/volume-types.ts'
import { showBytes, showTime, table } from '../format.ts'

export const finalReasons: Readonly<Record<FinalReason, string>> = {
  asked: 'it is removed permanently',
  snapshot: 'undo keeps no snapshots',
  'undo-off': 'undo is off for it',
  'old-cluster': 'undo keeps volumes only after "holdfast upgrade"',
  incomplete: 'it was incomplete or unreadable',
  damaged: 'it is damaged',
  refused: 'the cluster refused the snapshot that would keep it',
}

const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
] as const

/** As `--every` and `--keep` take it. */
export function showInterval(ms: number): string {
  const [unit, unitMs] = units.find(([, one]) => ms % one === 0) ?? ['ms', 1]
  return `${ms / unitMs}${unit}`
}

export function showSchedule({ everyMs, keepMs }: SnapshotSchedule): string {
  return `every ${showInterval(everyMs)}, kept ${showInterval(keepMs)}`
}

/** `undo` says how to roll back to a snapshot. */
export function showRemoval(name: string, removal: VolumeRemoval, undo: (snapshot: string) => string): string {
  if (name.includes('@')) return `removed snapshot ${name}`
  if (removal.keptAs !== null) {
    const until = `until ${showTime(removal.keptUntilMs)} UTC, unless its space is needed`
    return `removed volume ${name}; undo keeps it ${until}\nto bring it back: ${undo(removal.keptAs)}`
  }
  const why = removal.reason === 'asked' ? '' : `: ${finalReasons[removal.reason]}`
  return `removed volume ${name}; this cannot be undone${why}`
}

export function showRollback(
  snapshot: string,
  { volume, savedAs }: VolumeRollback,
  undo: (snapshot: string) => string,
): string {
  const done = `rolled volume ${volume.name} back to ${snapshot}  ${showBytes(volume.size)}`
  return savedAs === null ? done : `${done}\nto undo this: ${undo(savedAs)}`
}

export function showUntil({ expiry, state }: VolumeEntry): string {
  return expiry === undefined || state !== 'ready' ? '-' : showTime(expiry.untilMs)
}

export function showSnapshots(title: string, snapshots: readonly VolumeEntry[]): string {
  const rows = snapshots.map((one) => [
    one.name,
    showBytes(one.size),
    showBytes(one.storedBytes),
    one.state === 'ready' ? showUntil(one) : one.state,
  ])
  return table([title, 'SIZE', 'STORED', 'KEPT UNTIL (UTC)'], rows, ['SIZE', 'STORED'])
}
