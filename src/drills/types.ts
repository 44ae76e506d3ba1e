/**
 * The requests, live events and reports of drills. A drill injects a failure under a real client workload.
 *
 * Event times are milliseconds since 1970 UTC. Times in a report are milliseconds since T0, the moment of the failure,
 * and negative before it. All events and reports are JSON-serializable.
 */

import type { ServiceTolerances } from '../core/health/service.ts'
import type { FaultAction } from '../ports/fault-injector.ts'
import type { Credentials, RelayedClient } from '../model/access/security.ts'
import type { CheckVerdict, ServiceFigure } from '../model/states.ts'
import type { Incident } from '../sdk/api/incident-types.ts'

/** In execution order. `clean-up` undoes the faults, and runs only on a cluster that is not disposable. */
export const drillPhases = ['start', 'warm-up', 'baseline', 'failure', 'recovery', 'verification', 'clean-up'] as const
export type DrillPhase = (typeof drillPhases)[number]

/** What `drill ls` shows of a scenario. */
export interface ScenarioSummary {
  /** The name on the command line, for example `kill-storage-node`. */
  readonly name: string
  readonly title: string
  /** Describes the fault and the expected reaction of the cluster. */
  readonly about: string
  readonly needs: readonly FaultAction[]
}

export interface DrillRequest {
  readonly scenario: string
  /** Seeds the workload and the choice of targets. Default 1. */
  readonly seed?: number | undefined
  /**
   * Allowed change from before the failure to after it. Differences of a few milliseconds are noise and always pass.
   */
  readonly tolerances?: Partial<ServiceTolerances> | undefined
  /** How long the cluster is measured before the failure, and again after the recovery. Default 10 s. */
  readonly measureMs?: number | undefined
  /** Warm-up before the baseline, for JIT compilation and caches. Default 5 s. */
  readonly warmMs?: number | undefined
  /** How long to wait after the repair for service to return to normal. Default 60 s. */
  readonly patienceMs?: number | undefined
}

/** A slice of the load, `sliceMs` long. */
export interface LoadSlice {
  readonly atMs: number
  /** Operations that succeeded and that failed in this slice. */
  readonly done: number
  readonly failed: number
  /** Mean latency of the successful operations, or 0 if there were none. */
  readonly meanMs: number
  /** Maximum latency, including operations still pending. */
  readonly maxMs: number
}

export const sliceMs = 100

export const timelineNames = ['T0', 'T1', 'T2', 'T3', 'T4'] as const
export type TimelineName = (typeof timelineNames)[number]

export interface TimelinePoint {
  readonly name: TimelineName
  /** Since T0. Null if the step was not needed or not reached. */
  readonly atMs: number | null
  readonly what: string
}

export type DrillEvent =
  | { readonly kind: 'phase'; readonly atMs: number; readonly phase: DrillPhase }
  /** One line that describes an action or observation. */
  | { readonly kind: 'step'; readonly atMs: number; readonly text: string }
  /** A timeline point. `point.atMs` is relative to T0; the event's `atMs` is the wall-clock time. */
  | { readonly kind: 'point'; readonly atMs: number; readonly point: TimelinePoint }
  | { readonly kind: 'load'; readonly atMs: number; readonly slice: LoadSlice }
  | { readonly kind: 'report'; readonly atMs: number; readonly report: DrillReport }

export interface DrillCheck {
  readonly name: ServiceFigure
  /** Units: ms for `response-time`, operations per second for `throughput`, fractions for `error-rate` and `cpu`. */
  readonly before: number
  readonly after: number
  /** As in `ServiceTolerances`. */
  readonly tolerance: number
  readonly verdict: CheckVerdict
}

/** The slices as one array per field of `LoadSlice`. The first slice starts `fromMs` after T0. */
export interface LoadSeries {
  readonly fromMs: number
  readonly sliceMs: number
  readonly done: readonly number[]
  readonly failed: readonly number[]
  readonly meanMs: readonly number[]
  readonly maxMs: readonly number[]
}

/** A write that site A had acknowledged, and that site B lacked after its promotion. */
export interface NotArrived {
  readonly key: string
  readonly versionId: string
  readonly kind: 'put' | 'delete'
  readonly bytes: number
  /** The acknowledgement, since T0. */
  readonly atMs: number
  /** After site A returned: the rule lists it as stranded, and site B has it as a version. Null if not checked. */
  readonly listed: boolean | null
  readonly kept: boolean | null
}

/** The figures of the drill lose-site. A time is null if the drill ended before it was measured. */
export interface SiteLoss {
  /** Acknowledged by site A in the last 5 s before the kill. A slow machine lowers the load, and with it the RPO. */
  readonly writesPerSecond: number
  /** From the kill to the first write that site B acknowledged. */
  readonly rtoMs: number | null
  /** The age at the kill of the oldest write in `notArrived`, or 0. */
  readonly measuredRpoMs: number | null
  /** The age at the kill of the time up to which the promotion called the copy complete. */
  readonly reportedRpoMs: number | null
  /** Oldest first. */
  readonly notArrived: readonly NotArrived[]
  /** From the first write that the failback refused to the first that site A acknowledged. */
  readonly failbackRefusedMs: number | null
  readonly failbackRefusedWrites: number
}

/** The figures of the drill kill-volume-gateway. Its `load.puts` and `load.gets` count writes and reads. */
export interface VolumeTakeover {
  /** From the kill to the first successful flush of a new write. Null if there was none. */
  readonly outageMs: number | null
  readonly flushes: number
  /** Sectors with an answered write that no flush had covered at the first kill. */
  readonly unflushedSectors: number
  readonly verifiedSectors: number
}

/** The volume that was in use during the fault of a live drill. */
export interface VolumeUse {
  readonly writes: number
  readonly flushes: number
  /** The longest time without a successful request. */
  readonly longestGapMs: number
  readonly verifiedSectors: number
  /** The sectors with a wrong content. `verified.lost` has them too. */
  readonly lost: readonly string[]
}

/** The figures of the drill lose-stripe-nodes. */
export interface ConversionLoss {
  /** `K+M`. */
  readonly scheme: string
  /** The storage nodes that were killed. */
  readonly nodes: readonly string[]
  /** Counted before the kill. */
  readonly stripesAtKill: number
  /** Data that was still to be converted, counted after the kill. */
  readonly pendingBytesAtKill: number
  /** Null if the conversion did not end. */
  readonly stripesAtEnd: number | null
}

/** The figures of the drill lose-metadata. */
export interface MetadataLoss {
  /** The storage node from whose disks the metadata was restored, and the backup. */
  readonly node: string
  readonly file: string
  /** At T0. */
  readonly backupAgeMs: number
  /** The time to find, verify and restore the backup. */
  readonly restoreMs: number
  /** From T0 to the first put that the restored cluster acknowledged. */
  readonly outageMs: number
  /** What was read back and compared byte for byte, right after the restore. */
  readonly restoredObjects: number
  readonly restoredBytes: number
  /** The age at T0 of the oldest acknowledged write or flush that was lost. 0 if none was. */
  readonly lostMs: number
  /** The acknowledged flushes of a volume, and how many of the last ones were lost. */
  readonly volume: { readonly flushes: number; readonly lostFlushes: number }
  /** The acknowledged writes that were lost, oldest first. `atMs` is the acknowledgement, since T0. */
  readonly lostWrites: readonly Pick<NotArrived, 'key' | 'kind' | 'bytes' | 'atMs'>[]
}

/** The figures of the drill lose-everything, as in `MetadataLoss`. A time is null if the drill ended before it was measured. */
export interface TotalLoss extends Pick<MetadataLoss, 'lostWrites'> {
  readonly restoreMs: number | null
  readonly outageMs: number | null
  readonly lostMs: number | null
}

export interface DrillReport {
  readonly scenario: ScenarioSummary
  /** True if nothing was lost and all metrics are within tolerance. */
  readonly passed: boolean
  /** One line per reason why the drill failed. */
  readonly failures: readonly string[]
  /** Moment of the failure, milliseconds since 1970 UTC. */
  readonly t0Ms: number
  /** T0 to T4, always all five. */
  readonly timeline: readonly TimelinePoint[]
  /** Actions and observations, in order. */
  readonly steps: readonly { readonly atMs: number; readonly text: string }[]
  readonly checks: readonly DrillCheck[]
  readonly load: {
    readonly seed: number
    readonly puts: number
    readonly gets: number
    readonly deletes: number
    readonly failed: number
    /** The first errors, with times since T0. */
    readonly errors: readonly { readonly atMs: number; readonly text: string }[]
    readonly acknowledgedBytes: number
    /** The longest time without a successful operation. */
    readonly longestGapMs: number
  }
  /** The result of reading back every acknowledged object and comparing it byte for byte. */
  readonly verified: {
    readonly objects: number
    readonly bytes: number
    /** Deleted objects confirmed absent. */
    readonly deleted: number
    /** Objects that are missing, differ, or reappeared after a delete. */
    readonly lost: readonly string[]
  }
  /** Only in a report of lose-site, which has no `checks`. */
  readonly siteLoss?: SiteLoss
  /** Only in a report of kill-volume-gateway, which has no `checks`. */
  readonly takeover?: VolumeTakeover
  /** Only in a report of a live drill that loses a machine, if its key may create a volume. */
  readonly volume?: VolumeUse
  /** Only in a report of lose-stripe-nodes. */
  readonly conversion?: ConversionLoss
  /** Only in a report of lose-metadata. Its `lostWrites` are expected, and are not in `verified.lost`. */
  readonly metadataLoss?: MetadataLoss
  /** Only in a report of lose-everything, which has no `checks`. Its `lostWrites` came after the point. */
  readonly totalLoss?: TotalLoss
  readonly series: LoadSeries
  /** The incidents that the drill caused, with their decisions. */
  readonly incidents: readonly Incident[]
  readonly cluster: {
    /** For example "local, 3 meta and 4 storage nodes in 2 zones". */
    readonly about: string
    /** Settings that differ from the defaults, for example how long repair waits. */
    readonly settings: readonly string[]
  }
}

/** Lets a front end run drills without knowing how to create a cluster. */
export interface DrillRunner {
  readonly scenarios: readonly ScenarioSummary[]
  /**
   * Creates a temporary cluster, runs the scenario and removes the cluster. Resolves even if the drill failed. Rejects,
   * after cleaning up, with NOT_FOUND (unknown scenario), CONDITION_FAILED (refused) or CANCELLED (aborted).
   */
  run(request: DrillRequest, watch: (event: DrillEvent) => void, signal?: AbortSignal): Promise<DrillReport>
}

/** Runs a drill on the console's own cluster with a user's key. Its client is its own, so that it can clean up after a logout. */
export type LiveDrillRunner = (
  session: { readonly credentials: Credentials; readonly browser: RelayedClient },
  request: DrillRequest,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal,
) => Promise<DrillReport>
