/**
 * Runs tasks in parallel, and the tasks of one key in the order in which they were added.
 *
 * Invariant: after a task failed, no further task starts. A later change therefore never overtakes a failed one.
 */

import { Semaphore } from '../../base/async/semaphore.ts'

/** Tasks that wait or run. */
export const queuedMax = 512
/** Fewer share fewer commits at the destination, and more gained nothing. */
const runningMax = 128

export class KeyQueue {
  readonly #queued = new Semaphore(queuedMax)
  readonly #running: Semaphore
  readonly #lastOfKey = new Map<string, Promise<void>>()
  readonly #onFailure: (error: unknown) => void
  #failure: { readonly error: unknown } | undefined

  constructor(onFailure: (error: unknown) => void = () => undefined, running: number = runningMax) {
    this.#running = new Semaphore(running)
    this.#onFailure = onFailure
  }

  /** Resolves when the task is queued. Throws the first failure of an earlier task. */
  async add(key: string, task: () => Promise<void>): Promise<void> {
    const leave = await this.#queued.acquire()
    const done: Promise<void> = this.#runAfter(this.#lastOfKey.get(key), task).finally(() => {
      if (this.#lastOfKey.get(key) === done) this.#lastOfKey.delete(key)
      leave()
    })
    this.#lastOfKey.set(key, done)
    this.#throwFailure()
  }

  /** Waits for all tasks that were added so far. Throws the first failure. */
  async drain(): Promise<void> {
    await Promise.all(this.#lastOfKey.values())
    this.#throwFailure()
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }

  async #runAfter(earlier: Promise<void> | undefined, task: () => Promise<void>): Promise<void> {
    await earlier
    const release = await this.#running.acquire()
    try {
      if (this.#failure === undefined) await task()
    } catch (error) {
      this.#failure ??= { error }
      this.#onFailure(error)
    } finally {
      release()
    }
  }
}
