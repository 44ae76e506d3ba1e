/** Follows the CPU time and private memory of the servers' processes, also of those that end. */

import { readFileSync } from 'node:fs'
import { pause } from '../lib/figures.ts'
import { memoryOf } from '../lib/memory.ts'
import { cpuSeconds } from '../lib/processes.ts'
import type { Servers } from './servers.ts'

const sampleMs = 100
const quietMs = 2000
/** The share of one core below which the three machines count as idle. Heartbeats and the steady scrub of the state take 0.2. */
const quietShare = 0.35

function procFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8')
  } catch {
    return ''
  }
}

function familyOf(pid: number): number[] {
  return [pid, ...procFile(pid, `task/${pid}/children`).split(' ').filter(Boolean).map(Number).flatMap(familyOf)]
}

export class Meter {
  /** The most anonymous memory that any one process had. */
  privateMiB = 0
  readonly #servers: Servers
  readonly #seconds = new Map<number, number>()
  readonly #timer = setInterval(() => this.cpuSeconds(), sampleMs)

  constructor(servers: Servers) {
    this.#servers = servers
  }

  /** Of all processes so far. */
  cpuSeconds(): number {
    for (const pid of this.#servers.machines.flatMap((machine) => familyOf(machine.pid))) {
      this.#seconds.set(pid, Math.max(this.#seconds.get(pid) ?? 0, cpuSeconds(pid)))
      this.privateMiB = Math.max(this.privateMiB, memoryOf(pid).anonymousMiB)
    }
    return [...this.#seconds.values()].reduce((total, seconds) => total + seconds, 0)
  }

  /** Waits for the end of background work. Resolves to `cpuSeconds` without the idle time that proved it. */
  async untilIdle(): Promise<number> {
    for (;;) {
      const before = this.cpuSeconds()
      await pause(quietMs)
      if (this.cpuSeconds() - before < (quietShare * quietMs) / 1000) return before
    }
  }

  close(): void {
    clearInterval(this.#timer)
  }
}
