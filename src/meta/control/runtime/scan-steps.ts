/** Tells the calls and tasks that wait for a scan of a disk's entries that it advances (docs/RULES.md, scale rule 10). */

interface Waiter {
  progressed(): void
}

export class ScanSteps {
  readonly #waiters = new Set<Waiter>()

  /** Call it after each page. Every waiter hears of it, because one may be queued behind the scan of another. */
  step(): void {
    for (const waiter of this.#waiters) waiter.progressed()
  }

  async during<T>(waiter: Waiter, work: () => Promise<T>): Promise<T> {
    this.#waiters.add(waiter)
    try {
      return await work()
    } finally {
      this.#waiters.delete(waiter)
    }
  }
}
