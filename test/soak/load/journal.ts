/** What the clients of a soak did and saw, and the loop that paces each of them. */

import { setTimeout as delay } from 'node:timers/promises'
import type { FailedRequest } from '../checks/availability.ts'
import { Pace } from './pace.ts'

/** A run with more entries in a list has failed anyway. */
const listedMax = 100_000

export class Journal {
  /** Wrong results. */
  readonly findings: string[] = []
  readonly failed: FailedRequest[] = []
  /** The times of the small S3 puts, of those through the floating address, and of the volume's flushes that succeeded. */
  readonly successes: Readonly<Record<'s3' | 'address' | 'volume', number[]>> = { s3: [], address: [], volume: [] }
  /** The successful operations, by kind. */
  readonly counts: Record<string, number> = {}
  readonly pace = new Pace()
  writtenBytes = 0

  count(kind: string, writtenBytes: number = 0): void {
    this.counts[kind] = (this.counts[kind] ?? 0) + 1
    this.writtenBytes += writtenBytes
  }

  find(subject: string, finding: string | undefined): void {
    if (finding !== undefined && this.findings.length < listedMax) this.findings.push(`${subject}: ${finding}`)
  }

  /** Like `repeat`, with longer periods on a slow host. */
  repeatPaced(client: string, signal: AbortSignal, step: () => Promise<number>): Promise<void> {
    return this.repeat(client, signal, async () => (await step()) * this.pace.slowdown)
  }

  /** Runs `step` until the signal aborts, and records its failures. A step returns the least time until the next. */
  async repeat(client: string, signal: AbortSignal, step: () => Promise<number>): Promise<void> {
    while (!signal.aborted) {
      const startMs = Date.now()
      const periodMs = await step().catch((error: unknown) => {
        const what = `${client}: ${String(error)}`
        if (this.failed.length < listedMax) this.failed.push({ startMs, endMs: Date.now(), what })
        return 500
      })
      await delay(Math.max(0, startMs + periodMs - Date.now()), undefined, { signal }).catch(() => undefined)
    }
  }
}
