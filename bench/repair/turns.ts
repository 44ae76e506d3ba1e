/**
 * Measures the longest event-loop iteration. Wall time is unreliable on a busy machine, so the thread's CPU time is
 * reported too (Linux).
 */

import { closeSync, openSync, readSync } from 'node:fs'
import { rounded } from '../lib/figures.ts'

export interface LongestTurn {
  readonly wallMs: number
  /** The part of that time in which the thread was runnable but had no core. */
  readonly waitedMs: number
  /** The highest CPU time of an iteration, including garbage collection. */
  readonly cpuMs: number
}

const periodMs = 1

export class Turns {
  readonly #stat = openSync(`/proc/self/task/${process.pid}/schedstat`, 'r')
  readonly #text = Buffer.alloc(96)
  readonly #timer = setInterval(() => this.#look(), periodMs)
  #lastMs = performance.now()
  #last = this.#times()
  #wallMs = 0
  #waitedMs = 0
  #longestCpuMs = 0

  /** The file's first fields are the time on a core and the time waiting for one, in nanoseconds. */
  #times(): { readonly cpuMs: number; readonly waitedMs: number } {
    const length = readSync(this.#stat, this.#text, 0, this.#text.length, 0)
    const [cpu, waited] = this.#text.toString('latin1', 0, length).split(' ')
    return { cpuMs: Number(cpu) / 1e6, waitedMs: Number(waited) / 1e6 }
  }

  #look(): void {
    const nowMs = performance.now()
    const times = this.#times()
    const wallMs = nowMs - this.#lastMs - periodMs
    if (wallMs > this.#wallMs) {
      this.#wallMs = wallMs
      this.#waitedMs = times.waitedMs - this.#last.waitedMs
    }
    this.#longestCpuMs = Math.max(this.#longestCpuMs, times.cpuMs - this.#last.cpuMs)
    this.#lastMs = nowMs
    this.#last = times
  }

  /** The longest ones since the last call. */
  take(): LongestTurn {
    const longest = {
      wallMs: rounded(this.#wallMs),
      waitedMs: rounded(this.#waitedMs),
      cpuMs: rounded(this.#longestCpuMs),
    }
    this.#wallMs = 0
    this.#longestCpuMs = 0
    return longest
  }

  end(): void {
    clearInterval(this.#timer)
    closeSync(this.#stat)
  }
}
