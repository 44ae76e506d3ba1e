/** The claims of backups on deleted data, since cluster version 4. The leader replaces the whole record. */

import { list, struct, type TypeOf, uint } from '../../../base/schema.ts'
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

/** The newest finished backup and the running ones. The claims of an earlier cluster incarnation are void. */
export const backupClaimsRecord = struct({ incarnation: uint, claims: list(backupClaim) })

export const backupCommands = {
  setBackupClaims: { tag: 380, body: struct({ nowMs: uint, record: backupClaimsRecord }) },
}
