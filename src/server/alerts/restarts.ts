/** Knows which machines are away for a planned restart. A restart is planned if a ready server was told to stop. */

import type { SyncReply } from '../../model/alerts/sync.ts'
import type { Clock } from '../../ports/clock.ts'

/** Enough for a reboot. A server has this long to start, and as long again to become ready. */
const graceMs = 10 * 60_000

export class PlannedRestarts {
  readonly #clock: Clock
  /** After a planned stop of this machine, those that it has not heard of may be starting too. */
  readonly #startEndMs: number
  readonly #reports = new Map<string, { readonly atMs: number; readonly untilMs: number }>()
  #phase: 'starting' | 'ready' | 'stopping' = 'starting'

  constructor(clock: Clock, wasStopped: boolean) {
    this.#clock = clock
    this.#startEndMs = clock.monotonicMs() + (wasStopped ? graceMs : 0)
  }

  get phase(): 'starting' | 'ready' | 'stopping' {
    return this.#phase
  }

  ready(): void {
    if (this.#phase === 'starting') this.#phase = 'ready'
  }

  /** A server that a failing liveness probe stops again and again never becomes ready, so it gains no time. */
  stop(): void {
    if (this.#phase === 'ready') this.#phase = 'stopping'
  }

  /** How long this machine may still be away. */
  get ownMs(): number {
    if (this.#phase !== 'starting') return this.#phase === 'ready' ? 0 : graceMs
    return Math.max(0, this.#startEndMs - this.#clock.monotonicMs())
  }

  heard(restarts: SyncReply['restarts']): void {
    for (const { machine, ageMs, restartMs } of restarts) {
      const atMs = this.#clock.monotonicMs() - ageMs
      const isNewer = atMs >= (this.#reports.get(machine)?.atMs ?? atMs)
      if (isNewer) this.#reports.set(machine, { atMs, untilMs: atMs + Math.min(restartMs, graceMs) })
    }
  }

  /** A storage machine makes no report. Once it is seen to run, it is no longer starting. */
  seen(machines: readonly string[]): void {
    for (const machine of machines)
      if (!this.#reports.has(machine)) this.#reports.set(machine, { atMs: Number.NEGATIVE_INFINITY, untilMs: 0 })
  }

  has(machine: string): boolean {
    return this.#clock.monotonicMs() < (this.#reports.get(machine)?.untilMs ?? this.#startEndMs)
  }
}
