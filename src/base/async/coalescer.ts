/**
 * Coalesces calls. A run answers all callers that arrived before it started, so a result is never older than the call.
 * At most one run is active and one queued, even if callers cancel and retry.
 */

export class Coalescer<T> {
  readonly #work: () => Promise<T>
  #running: Promise<unknown> = Promise.resolve()
  #next: Promise<T> | undefined

  constructor(work: () => Promise<T>) {
    this.#work = work
  }

  run(): Promise<T> {
    this.#next ??= this.#begin()
    return this.#next
  }

  async #begin(): Promise<T> {
    await this.#running.catch(() => undefined)
    this.#next = undefined
    const work = this.#work()
    this.#running = work
    return work
  }
}
