/** When a process sends its tasks to the leader. Nodes and servers add them to messages that they send anyway. */

import { isStoreError } from '../model/errors.ts'
import { needsAttention, taskLimits, type TaskReport, taskStates } from '../model/tasks/tasks.ts'
import type { Timer } from '../ports/clock.ts'
import type { Env } from '../ports/env.ts'
import type { WorkProgress } from '../model/tasks/progress.ts'
import type { holdfast } from './messages.ts'

type ReportEnv = Pick<Env, 'clock' | 'tasks'>

const firstReportMs = 2000
/** Each refused call is counted and audited. */
const refusedMs = 3_600_000

export class TaskReportPace {
  readonly #env: ReportEnv
  #checkedMs = Number.NEGATIVE_INFINITY
  #sentMs = Number.NEGATIVE_INFINITY
  #sentCount = 0
  #wasTroubled = false

  constructor(env: ReportEnv) {
    this.#env = env
  }

  /** Empty unless a report is due. */
  take(): TaskReport[] {
    const nowMs = this.#env.clock.monotonicMs()
    if (nowMs - this.#checkedMs < taskLimits.reportMs / 2) return []
    this.#checkedMs = nowMs
    const tasks = this.#env.tasks?.list() ?? []
    const isTroubled = tasks.some(({ state }) => needsAttention(state))
    const isQuiet = !isTroubled && !this.#wasTroubled && tasks.length === this.#sentCount
    if (isQuiet && nowMs - this.#sentMs < taskLimits.quietReportMs) return []
    this.#sentMs = nowMs
    this.#sentCount = tasks.length
    this.#wasTroubled = isTroubled
    tasks.sort((a, b) => taskStates.indexOf(b.state) - taskStates.indexOf(a.state))
    return tasks.slice(0, taskLimits.tasksMax)
  }

  /** Makes a report due, because the leader may lack the last one. */
  reset(): void {
    this.#checkedMs = Number.NEGATIVE_INFINITY
    this.#sentMs = Number.NEGATIVE_INFINITY
  }
}

/** Calls `send` whenever a report is due, until the result is cancelled. Does nothing in a process without tasks. */
export function reportTasks(env: ReportEnv, send: (tasks: TaskReport[]) => Promise<unknown>): Timer {
  const task = env.tasks?.register('report the tasks')
  const pace = new TaskReportPace(env)
  let timer: Timer | undefined
  let isCancelled = false
  async function report(): Promise<void> {
    let delayMs: number = taskLimits.reportMs
    try {
      const tasks = pace.take()
      if (tasks.length > 0) await send(tasks)
      task?.succeeded()
    } catch (error) {
      pace.reset()
      if (isStoreError(error) && error.code === 'PERMISSION_DENIED') delayMs = refusedMs
      // A leader of an older release does not know the call.
      if (!isStoreError(error) || error.retryable || delayMs === refusedMs) task?.failed(error)
    }
    // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
    if (!isCancelled) timer = env.clock.after(delayMs, () => void report())
  }
  // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
  if (task !== undefined) timer = env.clock.after(firstReportMs, () => void report())
  return {
    cancel: () => {
      isCancelled = true
      timer?.cancel()
    },
  }
}

/** The progress of a long task as a message, in which 0 stands for an unknown value. */
export function workEntry({ total, secondsLeft, ...rest }: WorkProgress): holdfast.v1.WorkProgress.$Properties {
  const seconds = secondsLeft === null ? 0 : Math.min(Math.max(1, secondsLeft), Number.MAX_SAFE_INTEGER)
  return { ...rest, total: total ?? 0, secondsLeft: seconds }
}

export function workOf({ work, subject, unit, done, total, secondsLeft }: holdfast.v1.WorkProgress): WorkProgress {
  return { work, subject, unit, done, total: total || null, secondsLeft: secondsLeft || null }
}
