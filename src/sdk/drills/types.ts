/** Public types for live drills. */

import type { DrillResult, LiveFault, Targets } from '../../model/drills/live.ts'
import type { CallLimits } from '../api/call-limits.ts'

export interface LiveDrill {
  readonly id: string
  readonly scenario: string
  /** Milliseconds since 1970 UTC. */
  readonly startedMs: number
}

export interface DrillStatus {
  readonly running: LiveDrill | null
  /** The last one that ran to its end. */
  readonly last: (LiveDrill & { readonly passed: boolean }) | null
  /** The same for each scenario, newest first. Absent if none has run at cluster version 6 or later. */
  readonly latest?: readonly (LiveDrill & { readonly passed: boolean })[]
  /** Why the cluster cannot inject faults itself. Null if it can. */
  readonly unavailable: string | null
}

/** The right to inject faults. Without `renew`, it ends after 30 s, and so does its fault. */
export interface DrillSession {
  readonly id: string
  /** Earlier drills that may have left their buckets behind. */
  readonly abortedIds: readonly string[]
  /** Rejects with FENCED if the cluster has ended the drill. */
  renew(options?: CallLimits): Promise<void>
  /** Resolves with the time of the fault on its machine's clock. CONDITION_FAILED if the cluster cannot afford it. */
  inject(fault: LiveFault, targets: Targets, options?: CallLimits): Promise<number>
  /** Ends the fault. The nodes may not be ready yet. */
  undo(options?: CallLimits): Promise<void>
  end(result: DrillResult, options?: CallLimits): Promise<void>
}

export interface DrillsAdmin {
  status(options?: CallLimits): Promise<DrillStatus>
  /** Changes nothing. Rejects with CONDITION_FAILED if a new drill could not take these nodes down now. */
  check(targets: Targets, options?: CallLimits): Promise<void>
  /** Needs cluster version 5. Rejects with CONDITION_FAILED while another drill runs. */
  begin(scenario: string, options?: CallLimits): Promise<DrillSession>
  /** Ends the running drill and its fault, and resolves with that drill. */
  stop(options?: CallLimits): Promise<LiveDrill | null>
}
