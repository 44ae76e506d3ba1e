/**
 * Drills: failures made on purpose, under a real client load, and what is told of them: live as events, afterwards as a report.
 *
 * Times of events are milliseconds since 1970 UTC; those inside a report are milliseconds since T0, the moment of the
 * failure, and negative before it. Everything here is plain data that survives JSON.
 */

import type { ServiceTolerances } from '../core/health/service.ts'
import type { HandAction } from '../ports/fault-injector.ts'
import type { CheckVerdict, ServiceFigure } from '../model/states.ts'
import type { Incident } from '../sdk/api/incident-types.ts'

/** In this order; `clean-up` undoes what the failure left, when the cluster lives on. */
export const drillPhases = ['start', 'warm-up', 'baseline', 'failure', 'recovery', 'verification', 'clean-up'] as const
export type DrillPhase = (typeof drillPhases)[number]

/** What `drill ls` shows of a scenario. */
export interface ScenarioSummary {
  /** As it is given on the command line, for example `kill-storage-node`. */
  readonly name: string
  readonly title: string
  /** What is done, and what a healthy cluster makes of it. */
  readonly about: string
  readonly needs: readonly HandAction[]
}

export interface DrillRequest {
  readonly scenario: string
  /** Decides what the clients do. Default 1. */
  readonly seed?: number | undefined
  /** What may change from before the failure to after it. Differences of a few milliseconds are noise and always pass. */
  readonly tolerances?: Partial<ServiceTolerances> | undefined
  /** How long the cluster is measured before the failure, and again after the recovery. Default 10 s. */
  readonly measureMs?: number | undefined
  /** Before that, so that programs are compiled and caches filled. Default 5 s. */
  readonly warmMs?: number | undefined
  /** After the recovery, clients may need so long until they are served as before. Default 60 s. */
  readonly patienceMs?: number | undefined
}

/** A slice of the load, `sliceMs` long. */
export interface LoadSlice {
  readonly atMs: number
  /** Operations that ended in it, and those that failed. */
  readonly done: number
  readonly failed: number
  /** Mean time of those that ended; 0 when none did. */
  readonly meanMs: number
  /** The longest that anyone had waited, those who still wait too. */
  readonly maxMs: number
}

export const sliceMs = 100

export const timelineNames = ['T0', 'T1', 'T2', 'T3', 'T4'] as const
export type TimelineName = (typeof timelineNames)[number]

/** One point of the timeline. */
export interface TimelinePoint {
  readonly name: TimelineName
  /** Since T0; null: it was not needed, or did not come. */
  readonly atMs: number | null
  /** What happened then, and who says so. */
  readonly what: string
}

export type DrillEvent =
  | { readonly kind: 'phase'; readonly atMs: number; readonly phase: DrillPhase }
  /** Something was done or seen, one line. */
  | { readonly kind: 'step'; readonly atMs: number; readonly text: string }
  /** A point of the timeline is known; `atMs` of the point is since T0, that of the event is when it happened. */
  | { readonly kind: 'point'; readonly atMs: number; readonly point: TimelinePoint }
  /** A slice of the load is over. */
  | { readonly kind: 'load'; readonly atMs: number; readonly slice: LoadSlice }
  | { readonly kind: 'report'; readonly atMs: number; readonly report: DrillReport }

export interface DrillCheck {
  readonly name: ServiceFigure
  /** `response-time` in milliseconds, `throughput` in operations per second, `error-rate` and `cpu` as shares of one. */
  readonly before: number
  readonly after: number
  /** As in `ServiceTolerances`. */
  readonly tolerance: number
  readonly verdict: CheckVerdict
}

/** The latency of the load over time, a column for each figure of `LoadSlice`; the first slice begins `fromMs` after T0. */
export interface LoadSeries {
  readonly fromMs: number
  readonly sliceMs: number
  readonly done: readonly number[]
  readonly failed: readonly number[]
  readonly meanMs: readonly number[]
  readonly maxMs: readonly number[]
}

export interface DrillReport {
  readonly scenario: ScenarioSummary
  /** Nothing was lost and every tolerance held. */
  readonly passed: boolean
  /** Why it did not pass, a line each. */
  readonly failures: readonly string[]
  /** Moment of the failure, milliseconds since 1970 UTC. */
  readonly t0Ms: number
  /** T0 to T4, always all five. */
  readonly timeline: readonly TimelinePoint[]
  /** What was done and seen, in order. */
  readonly steps: readonly { readonly atMs: number; readonly text: string }[]
  readonly checks: readonly DrillCheck[]
  readonly load: {
    readonly seed: number
    readonly puts: number
    readonly gets: number
    readonly deletes: number
    readonly failed: number
    /** What the first of them failed with, since T0. */
    readonly errors: readonly { readonly atMs: number; readonly text: string }[]
    readonly acknowledgedBytes: number
    /** Longest time without any operation that ended well. */
    readonly longestGapMs: number
  }
  /** Every object that was acknowledged, read again and compared byte for byte. */
  readonly verified: {
    readonly objects: number
    readonly bytes: number
    /** Deleted ones that are still gone. */
    readonly deleted: number
    /** Not there, other bytes, or back from the dead. */
    readonly lost: readonly string[]
  }
  readonly series: LoadSeries
  /** Incidents that the cluster recorded because of it, with their decisions. */
  readonly incidents: readonly Incident[]
  readonly cluster: {
    /** For example "local, 3 meta and 4 storage nodes in 2 zones". */
    readonly about: string
    /** Settings that differ from the defaults, for example how long repair waits. */
    readonly settings: readonly string[]
  }
}

/** Runs drills; what a face is given, so that it need not know how a cluster is made. */
export interface DrillRunner {
  readonly scenarios: readonly ScenarioSummary[]
  /**
   * Makes a cluster of its own, runs the scenario, removes the cluster. A drill that did not pass resolves like one that did.
   * Rejects with NOT_FOUND for an unknown scenario, CONDITION_FAILED when it is refused, CANCELLED after an abort, everything
   * cleaned up.
   */
  run(request: DrillRequest, watch: (event: DrillEvent) => void, signal?: AbortSignal): Promise<DrillReport>
}
