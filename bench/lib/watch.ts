/**
 * Samples processes' CPU time and written bytes from /proc (Linux). Any span can be queried afterwards, because the
 * measured span is known only once the load generator reports it.
 */

import { readFileSync } from 'node:fs'
import { cpuSeconds } from './processes.ts'

const everyMs = 100

/** Bytes that the process caused to be written to storage; 0 when it is gone. */
function writtenBytes(pid: number): number {
  try {
    return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1] ?? 0)
  } catch {
    return 0
  }
}

interface Sample {
  readonly atMs: number
  readonly cpu: readonly number[]
  readonly written: number
}

export interface Usage {
  /** CPU seconds by group. */
  readonly cpu: Readonly<Record<string, number>>
  readonly written: number
}

export class ProcessWatch {
  readonly #groups: readonly (readonly [string, readonly number[]])[]
  readonly #samples: Sample[] = []
  /** CPU seconds and bytes of each process as last seen: one that ended keeps what it used. */
  readonly #last = new Map<number, readonly [number, number]>()
  readonly #timer: NodeJS.Timeout

  /** Watches processes, by the name of their group, until `stop`. */
  constructor(groups: Readonly<Record<string, readonly number[]>>) {
    this.#groups = Object.entries(groups)
    this.#sample()
    this.#timer = setInterval(() => this.#sample(), everyMs)
  }

  #use(pid: number): readonly [number, number] {
    const [cpu, written] = this.#last.get(pid) ?? [0, 0]
    const now = [Math.max(cpu, cpuSeconds(pid)), Math.max(written, writtenBytes(pid))] as const
    this.#last.set(pid, now)
    return now
  }

  #sample(): void {
    const groups = this.#groups.map(([, pids]) => pids.map((pid) => this.#use(pid)))
    const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
    this.#samples.push({
      atMs: Date.now(),
      cpu: groups.map((uses) => sum(uses.map(([cpu]) => cpu))),
      written: sum(groups.flatMap((uses) => uses.map(([, written]) => written))),
    })
  }

  #at(ms: number): Sample {
    const after = this.#samples.findIndex((sample) => sample.atMs >= ms)
    const high = this.#samples.at(after) as Sample // -1: the last one
    const low = this.#samples[after - 1] ?? high
    const share = after < 1 || high.atMs === low.atMs ? 1 : (ms - low.atMs) / (high.atMs - low.atMs)
    const between = (from: number, to: number): number => from + (to - from) * share
    return {
      atMs: ms,
      cpu: high.cpu.map((value, i) => between(low.cpu[i] as number, value)),
      written: between(low.written, high.written),
    }
  }

  /** What was used between two times in milliseconds since 1970. */
  between(fromMs: number, untilMs: number): Usage {
    const from = this.#at(fromMs)
    const until = this.#at(untilMs)
    const cpu = this.#groups.map(([name], i) => [name, (until.cpu[i] as number) - (from.cpu[i] as number)])
    return { cpu: Object.fromEntries(cpu) as Record<string, number>, written: until.written - from.written }
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#sample()
  }
}
