/**
 * Samples the whole machine's CPU use from /proc/stat (Linux), for a time span that is chosen afterwards. Shows whether
 * the CPUs, the disk or the hypervisor limited a rate.
 */

import { readFileSync } from 'node:fs'
import { rounded } from '../lib/figures.ts'

const everyMs = 100
const ticksPerSecond = 100

interface Sample {
  readonly atMs: number
  readonly busy: number
  readonly waiting: number
  readonly stolen: number
  readonly all: number
}

export interface MachineFigures {
  readonly cpuSeconds: number
  /** Fractions of total CPU time: busy, I/O wait and steal. */
  readonly busy: number
  readonly waitingForDisk: number
  readonly stolen: number
}

function sample(): Sample {
  const [first = ''] = readFileSync('/proc/stat', 'utf8').split('\n', 1)
  const ticks = first.split(/ +/).slice(1, 9).map(Number)
  const [, , , idle = 0, waiting = 0, , , stolen = 0] = ticks
  const all = ticks.reduce((sum, count) => sum + count, 0)
  return { atMs: Date.now(), busy: all - idle - waiting - stolen, waiting, stolen, all }
}

export class MachineWatch {
  readonly #first = sample()
  readonly #samples: Sample[] = []
  readonly #timer = setInterval(() => this.#samples.push(sample()), everyMs)

  stop(): void {
    clearInterval(this.#timer)
    this.#samples.push(sample())
  }

  /** Times are milliseconds since 1970. */
  between(fromMs: number, untilMs: number): MachineFigures {
    const from = this.#samples.findLast(({ atMs }) => atMs <= fromMs) ?? this.#first
    const until = this.#samples.find(({ atMs }) => atMs >= untilMs) ?? from
    const part = (of: 'busy' | 'waiting' | 'stolen'): number =>
      rounded((until[of] - from[of]) / (until.all - from.all), 2)
    const cpuSeconds = (until.busy - from.busy) / ticksPerSecond
    return { cpuSeconds, busy: part('busy'), waitingForDisk: part('waiting'), stolen: part('stolen') }
  }
}
