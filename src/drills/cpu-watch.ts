/**
 * Processor time of the nodes while a drill runs, looked at every second, so that the use over any time of it can be told.
 */

import type { Clock, Timer } from '../ports/clock.ts'
import type { Hands } from '../ports/fault-injector.ts'

const lookMs = 1000

interface Look {
  readonly atMs: number
  readonly cpuMs: ReadonlyMap<string, number>
}

export class CpuWatch {
  readonly #clock: Clock
  readonly #hands: Hands
  readonly #looks: Look[] = []
  #timer: Timer | undefined
  #wake: (() => void) | undefined
  #stopped = false

  constructor(clock: Clock, hands: Hands) {
    this.#clock = clock
    this.#hands = hands
  }

  /** Looks until `stop`. */
  async run(): Promise<void> {
    while (!this.#stopped) {
      const atMs = this.#clock.monotonicMs()
      const cpuMs = await this.#hands.cpuMs()
      if (cpuMs.size > 0) this.#looks.push({ atMs, cpuMs })
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        this.#timer = this.#clock.after(lookMs, resolve)
      })
    }
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#wake?.()
  }

  /**
   * Mean over the nodes that ran all the time, as a share of a core; undefined when that is not known. A busy machine answers
   * late: then it is that of a little longer.
   */
  share(fromMs: number, toMs: number): number | undefined {
    const first = this.#looks.findLast(({ atMs }) => atMs <= fromMs) ?? this.#looks[0]
    if (first === undefined) return undefined
    const later = this.#looks.filter(({ atMs }) => atMs > first.atMs)
    const last = later.findLast(({ atMs }) => atMs <= toMs) ?? later[0]
    if (last === undefined) return undefined
    const used: number[] = []
    for (const [node, cpuMs] of last.cpuMs) {
      const before = first.cpuMs.get(node)
      // A process that was started in between counts from zero.
      if (before !== undefined && cpuMs >= before) used.push(cpuMs - before)
    }
    if (used.length === 0) return undefined
    return used.reduce((sum, ms) => sum + ms, 0) / used.length / (last.atMs - first.atMs)
  }
}
