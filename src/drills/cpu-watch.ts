/** Samples the nodes' CPU time every second during a drill, so that usage over any interval can be computed. */

import type { Clock, Timer } from '../ports/clock.ts'
import type { FaultInjector } from '../ports/fault-injector.ts'

const sampleMs = 1000

interface Sample {
  readonly atMs: number
  readonly cpuMs: ReadonlyMap<string, number>
}

export class CpuWatch {
  readonly #clock: Clock
  readonly #injector: FaultInjector
  readonly #samples: Sample[] = []
  #timer: Timer | undefined
  #wake: (() => void) | undefined
  #stopped = false

  constructor(clock: Clock, injector: FaultInjector) {
    this.#clock = clock
    this.#injector = injector
  }

  /** Samples until `stop`. */
  async run(): Promise<void> {
    while (!this.#stopped) {
      const atMs = this.#clock.monotonicMs()
      const cpuMs = await this.#injector.cpuMs()
      if (cpuMs.size > 0) this.#samples.push({ atMs, cpuMs })
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        this.#timer = this.#clock.after(sampleMs, resolve)
      })
    }
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#wake?.()
  }

  /**
   * Mean CPU usage, as a fraction of a core, of the nodes that ran throughout the interval. Undefined if unknown. On a
   * busy machine samples are delayed, and the measured interval is slightly longer.
   */
  share(fromMs: number, toMs: number): number | undefined {
    const first = this.#samples.findLast(({ atMs }) => atMs <= fromMs) ?? this.#samples[0]
    if (first === undefined) return undefined
    const later = this.#samples.filter(({ atMs }) => atMs > first.atMs)
    const last = later.findLast(({ atMs }) => atMs <= toMs) ?? later[0]
    if (last === undefined) return undefined
    const used: number[] = []
    for (const [node, cpuMs] of last.cpuMs) {
      const before = first.cpuMs.get(node)
      // A restarted process counts from zero again.
      if (before !== undefined && cpuMs >= before) used.push(cpuMs - before)
    }
    if (used.length === 0) return undefined
    return used.reduce((sum, ms) => sum + ms, 0) / used.length / (last.atMs - first.atMs)
  }
}
