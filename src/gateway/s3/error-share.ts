/** Shows a gateway that keeps answering with internal errors as a failing task. It has no timer. */

import type { Clock } from '../../ports/clock.ts'
import { type Task, taskOf, type WithTasks } from '../../ports/tasks.ts'

const windowMs = 60_000
const failedShareMax = 0.05

export class ErrorShare {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #task: Task
  #endMs = 0
  #requests = 0
  #failures = 0

  constructor(env: WithTasks & { readonly clock: Pick<Clock, 'monotonicMs'> }) {
    this.#clock = env.clock
    this.#task = taskOf(env, 'answer S3 requests', { coveredBy: ['CHUNKS_LOST', 'CHUNKS_RESTORING'] })
  }

  /** 503 and 507 do not count, because the cluster's own findings or a request limit explain them. */
  count(status: number): void {
    this.#requests++
    if (status === 500) this.#failures++
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#endMs) return
    if (this.#failures <= failedShareMax * this.#requests) this.#task.succeeded()
    else
      this.#task.failed(
        `${this.#failures} of ${this.#requests} requests ended with status 500: see the log of the gateway`,
      )
    this.#endMs = nowMs + windowMs
    this.#requests = 0
    this.#failures = 0
  }
}
