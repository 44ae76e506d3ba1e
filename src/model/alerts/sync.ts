/**
 * What servers and meta members tell each other about alerts (docs/design/alerts.md). It travels as JSON, so a released
 * type may only gain optional fields.
 */

import type { HealthFinding } from '../health-codes.ts'
import type { AlertTargetSettings } from './targets.ts'

export interface AssignedTarget {
  /** New whenever the settings change. */
  readonly id: string
  readonly name: string
  readonly settings: AlertTargetSettings
  readonly isTested: boolean
  /** It was set before a restore, so this cluster may be a copy. */
  readonly isSuspended: boolean
}

export interface Mute {
  readonly code: string
  readonly fromMs: number
  readonly untilMs: number
}

/** A server receives this with its assignment. */
export interface AlertSettings {
  readonly targets: readonly AssignedTarget[]
  readonly mutes: readonly Mute[]
}

/** A health finding, for one of the things that it is about. */
export interface Condition {
  readonly code: string
  /** Tells the conditions of one code apart, so that a second failed disk is news. */
  readonly subject: string
  /** Empty unless it is about one machine. */
  readonly machine: string
  readonly severity: string
  readonly summary: string
  /** The runbook, if it is not that of the code. */
  readonly page?: string
  /** Another finding reports its cause. */
  readonly isCovered?: boolean
  readonly isDrill?: boolean
}

/** A condition that a person must hear of. Its times are by the clock of a sender. */
export interface Alert extends Condition {
  readonly sinceMs: number
  readonly endedMs?: number | undefined
}

export interface IncidentTimes {
  readonly id: number
  readonly title: string
  readonly lastGoodMs: number
  readonly detectedMs: number
  /** 0 until every chunk is fully replicated. */
  readonly wholeMs: number
}

/** The leader's view of the cluster. */
export interface Observation {
  readonly summary: string
  readonly conditions: readonly Condition[]
  /** The machines in maintenance. */
  readonly maintained: readonly string[]
  /** The machines with a storage node that has reported to this leader. */
  readonly reporting: readonly string[]
  readonly incidents: readonly IncidentTimes[]
}

/** What one target has been told. */
export interface DeliveryRecord {
  /** The id of the target. */
  readonly target: string
  readonly deliveries: number
  /** Since the last delivery. */
  readonly failures: number
  /** The machine that tried last. */
  readonly machine: string
  readonly deliveredMs: number
  readonly error: string
  /** Delivered, and not yet reported as resolved. */
  readonly open: readonly Alert[]
  /** Not delivered yet. They may have ended since. */
  readonly missed: readonly Alert[]
  /** The last delivery told the target that it was removed. */
  readonly knowsRemoval?: boolean
}

/** What a member knows of the deliveries. */
export interface AlertStatus {
  recordOf(target: string): DeliveryRecord
  findings(): { codes: HealthFinding[]; notices: HealthFinding[] }
}

export interface SyncRequest {
  /** One for each target that the machine sends to. */
  readonly records: readonly DeliveryRecord[]
  /** How long the machine expects to be away for a restart. */
  readonly restartMs: number
  /** The id of a target that the machine wants to send to now. */
  readonly lease?: string
  readonly wantsObservation?: boolean
}

export interface SyncReply {
  /** Those that are newer than the caller's. */
  readonly records: readonly DeliveryRecord[]
  /** The last report of each machine. */
  readonly restarts: readonly { readonly machine: string; readonly ageMs: number; readonly restartMs: number }[]
  readonly hasLease: boolean
  /** Only from the leader. */
  readonly observation?: Observation
}

/** They keep the records of all targets below 1 MiB. */
export const syncLimits = { conditionsMax: 64, subjectsMax: 16, summaryMax: 1500, recordedSummaryMax: 160 } as const
