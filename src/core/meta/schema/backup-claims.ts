/** The claims of backups on deleted data, and the last backups, since cluster version 4. The leader replaces a whole record. */

import { extended, list, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { hexId } from './records.ts'

const backupClaim = struct({
  id: hexId,
  /** The backup's snapshot was taken between these times. `finishedMs` and `index` are 0 while it runs. */
  begunMs: uint,
  finishedMs: uint,
  index: uint,
  /** Counts from the later of the two times. */
  keepMs: uint,
  givenUpMs: uint,
  /** Chunks with lower ids count as older than the backup. Their dates may come from a clock that was ahead. */
  olderIdsEnd: uint,
})
export type BackupClaimRecord = TypeOf<typeof backupClaim>

/** The newest finished backups and the running ones. The claims of an earlier cluster incarnation are void. */
export const backupClaimsRecord = extended(
  struct({ incarnation: uint, claims: list(backupClaim) }),
  /** The machine of each claim. An empty or missing name stands for the operator, and `:archive` for an archive. */
  struct({ machines: list(text) }),
  { machines: [] },
)

/** One moment, by cluster time and by confirmed time. */
export const backupDate = struct({ wallMs: uint, confirmedMs: uint })
export type BackupDate = TypeOf<typeof backupDate>

/** `machine` is empty and `intervalMs` is 0 for the operator's backup. */
const lastBackup = struct({ machine: text, intervalMs: uint, index: uint, date: backupDate })
export type LastBackupRecord = TypeOf<typeof lastBackup>

/** The last verified backup of each machine, newest first. The record of an earlier cluster incarnation is void. */
export const lastBackupsRecord = struct({
  incarnation: uint,
  /** The date of the newest backup. Without one, when a leader first found data in the cluster. */
  since: backupDate,
  backups: list(lastBackup),
})
export type LastBackupsRecord = TypeOf<typeof lastBackupsRecord>

export const backupCommands = {
  setLastBackups: { tag: 360, body: struct({ nowMs: uint, record: lastBackupsRecord }) },
  setBackupClaims: { tag: 380, body: struct({ nowMs: uint, record: backupClaimsRecord }) },
}
