/**
 * What operators read of failures: the timeline of each, T0 to T4, and how the service did over a time.
 *
 * Times are milliseconds since 1970 UTC by the clock of the meta leader; null: not yet, or it was not needed.
 */

import type { CheckVerdict, IncidentKind, ServiceFigure } from '../../model/states.ts'
import type { CallLimits } from './call-limits.ts'

export interface ServiceCheck {
  readonly name: ServiceFigure
  /** `response-time` in milliseconds, `throughput` in operations per second, `error-rate` and `cpu` as shares of one. */
  readonly before: number
  readonly after: number
  readonly verdict: CheckVerdict
}

export interface Incident {
  readonly id: number
  readonly kind: IncidentKind
  /** Id of the node, zone or meta node; a disk as `node/number`. */
  readonly subject: string
  readonly open: boolean
  /** Why it was opened, one line. */
  readonly cause: string
  /** T0: the last good sign. */
  readonly lastGoodMs: number
  /** T1: the failure was detected. */
  readonly detectedMs: number
  /** T2: the first repair was ordered; null when none was needed. */
  readonly decidedMs: number | null
  /** Every chunk had all its copies again. */
  readonly wholeMs: number | null
  /** T3: full redundancy, and every repaired copy was read again and is intact. */
  readonly verifiedMs: number | null
  /** T4: clients wait no longer than before. */
  readonly steadyMs: number | null
  readonly closedMs: number | null
  readonly chunksAtRisk: number
  readonly bytesAtRisk: number
  readonly chunksRepaired: number
  readonly bytesRepaired: number
  readonly chunksVerified: number
  /** Repaired copies that are still to be read again. */
  readonly chunksUnverified: number
  /** Chunks without any copy now, or when it was closed. */
  readonly chunksLost: number
  /** Clients could not be served for so long because of it. */
  readonly outageMs: number
  /** Oldest first; empty in lists. */
  readonly decisions: readonly { readonly atMs: number; readonly text: string }[]
  readonly checks: readonly ServiceCheck[]
}

export interface IncidentSummary {
  /** What the figures are over; shorter than asked for when the cluster is younger. */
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
  /** Only those with a lower id. */
  readonly before?: number
  /** Default 20, at most 256. */
  readonly limit?: number
  /** Of the summary. Default 30 days. */
  readonly windowMs?: number
}

export interface IncidentsAdmin {
  list(options?: IncidentsOptions): Promise<IncidentsPage>
  /** With its decisions. NOT_FOUND when there is no such incident, or it is so old that it was forgotten. */
  get(id: number, options?: CallLimits): Promise<Incident>
}
