/**
 * Public types for incidents: the timeline of each failure (T0 to T4) and availability over a window.
 *
 * Times are milliseconds since 1970 UTC by the meta leader's clock. Null means not reached yet, or not needed.
 */

import type { CheckVerdict, IncidentKind, ServiceFigure } from '../../model/states.ts'
import type { CallLimits } from './call-limits.ts'

export interface ServiceCheck {
  readonly name: ServiceFigure
  /** Units: `response-time` in ms, `throughput` in operations per second, `error-rate` and `cpu` as fractions. */
  readonly before: number
  readonly after: number
  readonly verdict: CheckVerdict
}

export interface Incident {
  readonly id: number
  readonly kind: IncidentKind
  /** Id of the node, zone, machine or meta node; a disk as `node/number`. */
  readonly subject: string
  readonly open: boolean
  /** Only of a machine: the incidents of its processes, without their decisions. Lists do not repeat them. */
  readonly parts?: readonly Incident[]
  /** Only of such a part: the id of the machine's incident. */
  readonly partOf?: number
  /** Why it was opened, one line. */
  readonly cause: string
  /** T0: the subject was last known to be healthy. */
  readonly lastGoodMs: number
  /** T1: the failure was detected. */
  readonly detectedMs: number
  /** T2: the first repair was scheduled; null when none was needed. */
  readonly decidedMs: number | null
  /** Every chunk was fully replicated again. */
  readonly wholeMs: number | null
  /** T3: full redundancy, and every repaired replica was read back and verified. */
  readonly verifiedMs: number | null
  /** T4: client latency was back to its earlier level. */
  readonly steadyMs: number | null
  readonly closedMs: number | null
  readonly chunksAtRisk: number
  readonly bytesAtRisk: number
  readonly chunksRepaired: number
  readonly bytesRepaired: number
  readonly chunksVerified: number
  /** Repaired replicas that await verification. */
  readonly chunksUnverified: number
  /** Chunks with no available replica, now or when the incident was closed. */
  readonly chunksLost: number
  /** Client-visible downtime caused by the incident. */
  readonly outageMs: number
  /** Oldest first; empty in lists. */
  readonly decisions: readonly { readonly atMs: number; readonly text: string }[]
  readonly checks: readonly ServiceCheck[]
}

export interface IncidentSummary {
  /** Length of the window; shorter than requested when the cluster is younger. */
  readonly windowMs: number
  readonly opened: number
  readonly open: number
  readonly outageMs: number
  /** Share of the window in which clients could be served, 0 to 1. */
  readonly availability: number
  readonly meanDetectMs: number
  readonly meanRecoverMs: number
}

export interface IncidentsPage {
  /** Newest first. */
  readonly incidents: readonly Incident[]
  readonly summary: IncidentSummary
}

export interface IncidentsOptions extends CallLimits {
  /** Lists only incidents with a lower id. */
  readonly before?: number
  /** Default 20, at most 256. */
  readonly limit?: number
  /** Window of the summary. Default 30 days. */
  readonly windowMs?: number
}

export interface IncidentsAdmin {
  list(options?: IncidentsOptions): Promise<IncidentsPage>
  /** Returns one incident with its decisions. NOT_FOUND if it does not exist or is no longer retained. */
  get(id: number, options?: CallLimits): Promise<Incident>
}
