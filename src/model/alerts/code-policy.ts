/** When each health code causes an alert. Severity cannot decide that, because some notices need a person. */

import type { HealthCodeName } from '../health-codes.ts'

export interface AlertTiming {
  /** How long the finding must last. */
  readonly delayMs: number
  /** The delay of an `effect` does not run while a `cause` stands, so that one failure is one message. */
  readonly role?: 'cause' | 'effect'
  /** Default: a day. */
  readonly repeatMs?: number
  /** It is told once. Its end is no news, because a finding that expires has not been resolved. */
  readonly isEvent?: boolean
}

/** A text is the reason why the code causes no alert. */
export type AlertPolicy = AlertTiming | string

const minute = 60_000
const hour = 60 * minute
export const dayMs: number = 24 * hour
/** Longer than an election or the restart of a process. */
export const urgentMs = 30_000

const urgent: AlertTiming = { delayMs: urgentMs }
const cause: AlertTiming = { delayMs: urgentMs, role: 'cause' }
const after = (delayMs: number): AlertTiming => ({ delayMs })
const effect = (delayMs: number): AlertTiming => ({ delayMs, role: 'effect' })
const reminder: AlertTiming = { delayMs: dayMs, repeatMs: 7 * dayMs, role: 'effect' }
const chosen = 'It describes the layout or a setting that the operator chose.'
const ofDoctor = 'Only `doctor` reports it.'

export const alertPolicies: Readonly<Record<HealthCodeName, AlertPolicy>> = {
  NO_QUORUM: after(minute),
  SERVER_FAILED: { delayMs: 0, repeatMs: hour },
  MACHINE_DOWN: cause,
  NODE_DOWN: cause,
  META_DOWN: cause,
  META_CANNOT_WRITE: cause,
  DISK_FAILED: cause,
  DISK_READ_ONLY: cause,
  WRITING_ALONE: cause,

  CHUNKS_LOST: urgent,
  PUTS_REFUSED: urgent,
  META_OUTDATED: urgent,
  META_DIVERGED: urgent,
  META_LOW_SPACE: urgent,
  DELETES_HELD: urgent,
  GATEWAY_DOWN: urgent,
  ADDRESS_NO_HOLDER: urgent,
  ADDRESS_SEVERAL_HOLDERS: urgent,

  // The delay joins the buckets of one mistake in one message. No drill explains it, so it is not `urgent`.
  MASS_DELETE: { delayMs: 15_000, isEvent: true },

  // The finding has already waited for a minute.
  VOLUME_STALLED: after(0),
  VOLUME_ABANDONED: reminder,

  ALERT_FAILING: after(5 * minute),
  TASK_STOPPED: after(minute),
  TASK_FAILING: after(5 * minute),
  TASK_STALLED: after(5 * minute),
  SPACE_LOW: after(5 * minute),
  // A cluster that is full and busy has it all the time.
  UNDO_SHORT: { delayMs: 10 * minute, repeatMs: 7 * dayMs, role: 'effect' },
  UNDO_INCOMPLETE: { delayMs: 30 * minute, repeatMs: 7 * dayMs, role: 'effect' },
  META_FILLING_UP: after(5 * minute),
  REPAIR_STUCK: after(5 * minute),
  ERASE_LATE: after(5 * minute),
  ADDRESS_AT_RISK: effect(5 * minute),
  NODE_ADDRESS: after(5 * minute),
  NODE_SUSPECT: after(5 * minute),
  DISK_FAILING: after(minute),
  SMART_STALE: after(60 * minute),
  DISK_SUSPECT: after(5 * minute),
  CORRUPTION_FOUND: after(5 * minute),
  LEADER_HANDED_OVER: effect(5 * minute),
  CERT_EXPIRING: after(10 * minute),
  CERT_MISSING: after(30 * minute),
  CLOCK_UNCONFIRMED: after(10 * minute),
  CLOCK_SKEW: after(10 * minute),
  CHUNKS_CHECKING: after(hour),
  CHUNKS_RESTORING: after(hour),
  BACKUP_GIVEN_UP: after(2 * hour),
  META_JOIN_FAILED: after(10 * minute),
  REPLICATION_BROKEN: after(10 * minute),
  REPLICATOR_MISSING: after(10 * minute),
  DRAIN_STUCK: after(hour),
  REPLICATION_PARKED: after(hour),
  REPLICATION_LAG: after(hour),
  EXPIRY_WAITING: after(dayMs),
  REPAIR_PAUSED: after(dayMs),

  ARCHIVE_REMOVED: urgent,
  ARCHIVE_KEY_CHANGED: urgent,
  ARCHIVE_WEAKENED: urgent,
  ARCHIVE_POINTS_LOST: urgent,
  ARCHIVE_DAMAGED: { delayMs: 10 * minute, repeatMs: 7 * dayMs },
  ARCHIVE_LATE: after(10 * minute),
  ARCHIVE_PARTIAL: after(10 * minute),
  ARCHIVE_KEY_NOT_EXPORTED: after(10 * minute),
  ARCHIVE_FAILING: after(30 * minute),
  ARCHIVE_PAUSED: after(hour),
  ARCHIVE_MISSING: reminder,
  ARCHIVE_NOT_SEPARATE: reminder,
  ARCHIVE_SCRUB_LATE: reminder,
  ARCHIVE_NEEDED: after(5 * minute),
  REHEARSAL_FAILED: after(minute),
  REHEARSAL_SKIPPED: after(10 * minute),
  REHEARSAL_OVERDUE: after(hour),

  CHUNKS_LAST_COPY: effect(5 * minute),
  META_ONE_COPY: effect(5 * minute),
  STORM_BRAKE: effect(5 * minute),
  NODE_SUSPECTED: effect(10 * minute),
  JOURNAL_LAGGING: effect(10 * minute),
  BACKUP_STALE: effect(30 * minute),
  CHUNKS_SINGLE_ZONE: effect(hour),
  CHUNKS_SINGLE_MACHINE: effect(hour),
  STRIPES_NEED_NODE: effect(hour),
  CONVERSION_BACKLOG: effect(hour),
  REPLICAS_UNMET: effect(hour),
  SCRUB_LATE: effect(hour),
  META_LEARNER: effect(6 * hour),
  CHUNKS_DEGRADED: effect(6 * hour),
  SPREAD_UNCHECKED: effect(dayMs),
  MASTER_KEY_ROTATING: effect(dayMs),

  CHUNKS_POORLY_SPREAD: reminder,
  DRILL_OVERDUE: reminder,
  ERASE_PENDING: 'An operator has started it. A missed deadline is ERASE_LATE.',
  DRILL_RUNNING: 'An operator has started it. Messages about its faults quote this notice.',
  MASTER_KEY_NOT_EXPORTED: reminder,
  SETTING_INACTIVE: reminder,
  WITNESS_SHARES_HOST: reminder,
  WITNESS_SLOW: reminder,
  WITNESS_SPARE: 'A spare does no harm, and an operator has joined it.',
  VERSION_BEHIND: reminder,
  RELEASE_PENDING: reminder,
  SECURITY_PERMISSIVE: reminder,
  INSECURE: reminder,
  MACHINE_SPANS_ZONES: reminder,

  MACHINES_FEW: chosen,
  REPLICAS_LIMITED: chosen,
  FILESYSTEM_SHARED: chosen,
  DRIVE_SHARED: chosen,
  META_ONE_MACHINE: chosen,
  META_ONE_ZONE: chosen,
  GATEWAY_PLAIN_HTTP: chosen,
  PROXY_UNTRUSTED: chosen,
  NODE_MAINTENANCE: 'The work is planned. A node that is still down when the maintenance ends is reported.',
  ADDRESS_SUSPENDED: reminder,
  TAKEOVER_PENDING: reminder,
  UPLOADS_ABANDONED: 'They only take space, and the alerts about space name them.',
  ALERTS_MISSING: 'No target could receive it.',
  WRITE_TEST_FAILED: ofDoctor,
  DENY_INEFFECTIVE: ofDoctor,
  ACCESS_REFUSED: ofDoctor,
}

/** Undefined if the finding causes no alert. The code of a newer leader is judged by its severity. */
export function timingOf({ code, severity }: { code: string; severity: string }): AlertTiming | undefined {
  if (!Object.hasOwn(alertPolicies, code)) return severity === 'notice' ? undefined : after(5 * minute)
  const policy = alertPolicies[code as HealthCodeName]
  return typeof policy === 'string' ? undefined : policy
}
