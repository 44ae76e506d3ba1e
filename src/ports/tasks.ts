/** Background tasks record their passes here, so that one that fails or stalls is seen (docs/operating/tasks.md). */

import type { HealthCodeName } from '../model/health-codes.ts'
import type { TaskReport } from '../model/tasks/tasks.ts'

export interface TaskOptions {
  /** The disk, job or volume, if the process has this task several times. */
  readonly instance?: string
  /** The longest pause between passes. Without it, the task may rest forever. */
  readonly everyMs?: number
  /** How long a pass may go without progress. Default: 5 minutes. */
  readonly stallMs?: number
  /** For errors that are rare and serious: one is enough to make the task `failing` for this long, whatever follows. */
  readonly failsForMs?: number
  /** While the status has one of these codes, a failure of the task is no separate finding. */
  readonly coveredBy?: readonly HealthCodeName[]
}

export interface Task {
  /** Runs and records one pass, and returns its promise. After a broken assertion, it rejects without running the pass. */
  run<T>(pass: () => Promise<T>): Promise<T>
  /** For work that does not fit `run`. */
  succeeded(): void
  /** For an error that is caught. The passes in progress then do not count as successes. Monitoring users see the message. */
  failed(error: unknown): void
  /** A long pass calls this after each step. */
  progressed(): void
  /** Removes the task from the list when its work has ended permanently. */
  close(): void
}

export interface Tasks {
  /** Until it is closed, the same name and instance give the same task. */
  register(name: string, options?: TaskOptions): Task
  list(): TaskReport[]
}

export interface WithTasks {
  /** Present in every long-running process. */
  readonly tasks?: Tasks | undefined
}

const unrecorded: Task = {
  run: (pass) => pass(),
  succeeded: () => undefined,
  failed: () => undefined,
  progressed: () => undefined,
  close: () => undefined,
}

/** `name` is a fixed verb phrase, such as "reclaim garbage". */
export function taskOf({ tasks }: WithTasks, name: string, options?: TaskOptions): Task {
  return tasks?.register(name, options) ?? unrecorded
}
