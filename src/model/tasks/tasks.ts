/** What a process says about its background tasks (docs/operating/tasks.md). */

import type { ErrorCode } from '../errors.ts'

/**
 * From best to worst. `idle`: has not run yet. `waiting`: needs a node, a disk or a leader that is unavailable.
 * `retrying`: the last pass failed. `stopped`: an assertion failed, so the task does not run.
 */
export const taskStates = ['idle', 'ok', 'running', 'waiting', 'retrying', 'failing', 'stalled', 'stopped'] as const
export type TaskState = (typeof taskStates)[number]

export function needsAttention(state: string): boolean {
  return state === 'failing' || state === 'stalled' || state === 'stopped'
}

/** Times are ages on the monotonic clock, so that a wrong wall clock does not change them. */
export interface TaskReport {
  readonly name: string
  /** The disk, job or volume that the task works on. Empty if the process has one such task. */
  readonly instance: string
  readonly state: TaskState
  /** How long the task has been waiting, failing, stalled or stopped. */
  readonly stateMs: number
  readonly successes: number
  readonly failures: number
  /** Absent if there was none. */
  readonly successAgeMs?: number
  readonly errorAgeMs?: number
  readonly error: string
  /** Health codes that describe a failure of this task better. */
  readonly coveredBy: string[]
}

export interface ProcessName {
  readonly kind: 'meta' | 'storage' | 'gateway' | 'nbd' | 'replicator' | 'server'
  readonly id: string
  /** The leader knows the machines of nodes and S3 gateways. */
  readonly machine?: string
}

/** Every release that supports this cluster version reports its tasks. */
export const taskReportsVersion = 5

export const taskLimits = {
  tasksMax: 512,
  textLengthMax: 300,
  /** A process reports this often while a task needs attention, and otherwise every `quietReportMs`. */
  reportMs: 10_000,
  quietReportMs: 30_000,
  /** The default for how long a pass may go without progress. */
  stallMs: 5 * 60_000,
} as const

/** These errors blame something that the task depends on, which has a health code of its own. */
export const dependencyErrors: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NOT_LEADER',
  'NO_QUORUM',
  'UNAVAILABLE',
  'SHUTTING_DOWN',
  'TIMEOUT',
  'CANCELLED',
  'OVERLOADED',
  'FENCED',
  'NO_PLACEMENT',
  'NO_SPACE',
  'DISK_FAILED',
])

/** Rounded down to a unit that suits the size. */
export function showAge(ms: number): string {
  const seconds = Math.floor(ms / 1000)
  if (seconds < 120) return `${seconds} s`
  if (seconds < 2 * 3600) return `${Math.floor(seconds / 60)} min`
  return seconds < 2 * 86_400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`
}
