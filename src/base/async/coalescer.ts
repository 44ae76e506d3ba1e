/**
 * Work whose answer serves everybody who asked before it began: however many ask, and however soon they give up and ask again, one runs at
 * a time and one more waits.
 *
 * Invariant: no answer is older than the question.
 */

export class Joint<T> {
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
