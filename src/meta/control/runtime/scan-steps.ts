/** Tells the calls and tasks that wait for a scan of a disk's entries that it advances (docs/RULES.md, scale rule 10). */

import { ProgressMeter, type WorkProgress } from '../../../model/tasks/progress.ts'

const quickMs = 1000

interface ScannedDisk {
  readonly chunks: number
  readonly record: { readonly node: string }
}

interface Waiter {
  progressed(): void
}

export class ScanSteps {
  readonly #waiters = new Set<Waiter>()
  readonly #nowMs: () => number
  /** Of the scan that has read the latest page, unless it is a quick one. */
  progress: WorkProgress | undefined

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Call the result after each page. Every waiter hears of it, because one may be queued behind the scan of another. */
  begin(disks: readonly ScannedDisk[]): (entries: number) => void {
    const subject = `replicas on ${[...new Set(disks.map(({ record }) => record.node))].join(', ')}`
    const total = disks.reduce((sum, { chunks }) => sum + chunks, 0)
    const [meter, startMs] = [new ProgressMeter(), this.#nowMs()]
    let done = 0
    return (entries) => {
      done += entries
      const progress = meter.measure(this.#nowMs(), {
        work: 'check',
        subject,
        unit: 'records',
        done,
        total: total || null,
      })
      if (this.#waiters.size > 0 && this.#nowMs() - startMs >= quickMs) this.progress = progress
      for (const waiter of this.#waiters) waiter.progressed()
    }
  }

  async during<T>(waiter: Waiter, work: () => Promise<T>): Promise<T> {
    this.#waiters.add(waiter)
    try {
      return await work()
    } finally {
      this.#waiters.delete(waiter)
      this.progress = undefined
    }
  }
}
