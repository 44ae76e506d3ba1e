/** The types of `store.admin.releases`. */

import type { MachineRelease } from '../../model/releases/release.ts'
import type { CallLimits } from '../api/call-limits.ts'

export interface RollOptions extends CallLimits {
  /** Default: the newest installed release. With `restart`, the one that each machine runs. */
  readonly to?: string | undefined
  /** Also restarts the machines that already run the release. */
  readonly restart?: boolean | undefined
  /** Accepts that clients fail while a machine is away, and that an npm install cannot go back. */
  readonly force?: boolean | undefined
  /** How long a machine may take to serve again. From 20 s to a day, default 5 minutes. */
  readonly waitMs?: number | undefined
  readonly onProgress?: ((line: string) => void) | undefined
}

export interface RolledMachine {
  readonly machine: string
  readonly from: string
  readonly to: string
  /** `went-back`: it runs `from` again. `away`: it had not returned when the roll stopped. */
  readonly result: 'done' | 'went-back' | 'away' | 'not-started'
}

export interface RollReport {
  /** Why the roll has stopped early, or null. */
  readonly failure: string | null
  /** The machines that needed a restart, in its order. */
  readonly machines: readonly RolledMachine[]
  /** The metadata backup from before the first restart. */
  readonly backup: { readonly machine: string; readonly index: number } | null
  /** What a client met that put and read an object meanwhile. Null if it could not write at the start. */
  readonly client: { readonly requests: number; readonly failed: number; readonly longestStallMs: number } | null
  readonly elapsedMs: number
}

export interface ReleasesAdmin {
  /** The machines that run `holdfast server`, sorted by name. */
  list(options?: CallLimits): Promise<MachineRelease[]>
  /**
   * Restarts one machine at a time with a release that all have installed. A refusal before the first restart rejects with
   * CONDITION_FAILED, and a later failure is in the report. Another call continues. It never raises the cluster version.
   */
  roll(options?: RollOptions): Promise<RollReport>
}
