/** The backups that a machine takes by itself, and the age at which a backup is stale. */

import { isMachineName } from '../disks/machine.ts'
import { StoreError } from '../errors.ts'
import { quote } from '../names.ts'

const hourMs = 3_600_000

/** Names the machine that keeps a backup on its disks, and says when it takes the next one. */
export interface BackupSchedule {
  readonly machine: string
  /** At most a day. */
  readonly intervalMs: number
}

export const backupAgeLimits = {
  /** A machine's backup is stale after this many of its intervals. */
  missedIntervals: 3,
  /** An operator's backup is stale after a day. The margin covers a slow backup and the end of summer time. */
  operatorMs: 26 * hourMs,
  intervalMsDefault: hourMs,
  intervalMsMax: 24 * hourMs,
  /** The leader tracks the backups of this many machines. */
  machinesMax: 16,
} as const

/** Throws INVALID_ARGUMENT. */
export function checkBackupSchedule({ machine, intervalMs }: BackupSchedule): void {
  if (typeof machine !== 'string' || !isMachineName(machine)) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `the machine of a backup, ${quote(String(machine))}, is not a machine name`,
    )
  }
  if (!Number.isSafeInteger(intervalMs) || intervalMs < 1 || intervalMs > backupAgeLimits.intervalMsMax) {
    throw new StoreError('INVALID_ARGUMENT', 'the interval of backups must be whole milliseconds, and at most a day')
  }
}
