/** The types of `store.admin.masterKey`. Keys are named by their check values. */

import type { RotationPhase } from '../../model/access/key-ring.ts'
import type { CallLimits } from '../api/call-limits.ts'
import type { WorkProgress } from '../../model/tasks/progress.ts'

export interface MasterKeyStatus {
  /** The current master key. Null if the meta nodes have none. */
  readonly check: string | null
  readonly phase: RotationPhase
  /** The key that is being distributed. */
  readonly nextCheck: string | null
  /** The meta members that are not known to have that key. */
  readonly waitingFor: readonly { readonly node: string; readonly reason: string }[]
  /** Records that were moved to the current key. */
  readonly rewrapped: number
  /** The current pass over the records. Absent unless they are being rewrapped. */
  readonly progress?: WorkProgress
  /** Why the leader's last step failed. It keeps trying. */
  readonly problem: string | null
  /** When the current key took over. Earlier backups need an earlier key. */
  readonly rotatedMs: number | null
  /** Earlier keys whose temporary keys and capabilities are accepted until `retireMs`, newest first. */
  readonly olderChecks: readonly string[]
  readonly retireMs: number | null
  /** The last 64 retired keys, newest first. */
  readonly retiredChecks: readonly string[]
}

export interface RotateMasterKeyOptions extends CallLimits {
  /** False: resolve once the rotation has begun. It continues without the caller in either case. */
  readonly wait?: boolean | undefined
  readonly onProgress?: ((status: MasterKeyStatus) => void) | undefined
}

export interface MasterKeyAdmin {
  status(options?: CallLimits): Promise<MasterKeyStatus>
  /**
   * Makes `key`, 32 random bytes, the master key, and resolves when no record uses an earlier one. Store the key safely
   * first: no call returns it. The same key continues an interrupted rotation. Needs cluster version 4.
   */
  rotate(key: Uint8Array, options?: RotateMasterKeyOptions): Promise<MasterKeyStatus>
  /** Ends a rotation that is still distributing its key. */
  cancel(options?: CallLimits): Promise<MasterKeyStatus>
  /** Retires the earlier keys now. That ends the temporary keys from before the rotation. */
  retire(options?: CallLimits): Promise<MasterKeyStatus>
}
