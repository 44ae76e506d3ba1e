/**
 * Measures the CPU time of a process and its descendants from /proc. The kernel's own sum has only the children that were
 * waited for, and tests kill supervisors whose children then go to init.
 */

import { readdirSync, readFileSync } from 'node:fs'

export interface ProcessTime {
  readonly pid: number
  readonly parent: number
  /** Tells a process from an earlier one with the same id. */
  readonly startTick: number
  /** Of the process, and of the children that it has waited for. */
  readonly ticks: number
}

/** USER_HZ, which is the same on every Linux that Node.js supports. */
const ticksPerSecond = 100

function timeOf(pid: string): ProcessTime[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
    // The name before the fields can contain spaces and parentheses. See proc_pid_stat(5).
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0)
    return [{ pid: Number(pid), parent: Number(fields[1]), startTick: Number(fields[19]), ticks }]
  } catch {
    // The process has ended.
    return []
  }
}

export function readProcessTimes(): ProcessTime[] {
  if (process.platform !== 'linux') return []
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap(timeOf)
}

/** It misses the time after the last sample, and processes that a daemon such as Docker starts. */
export class CpuMeter {
  readonly #root: number
  /** The start tick of each process of the tree, by its id. */
  #members = new Map<number, number>()
  #lastTicks = 0
  #ticks: number | undefined

  constructor(root: number) {
    this.#root = root
  }

  /** Undefined until a sample has seen the process. */
  get seconds(): number | undefined {
    return this.#ticks === undefined ? undefined : this.#ticks / ticksPerSecond
  }

  sample(processes: readonly ProcessTime[]): void {
    const tree = new Set(
      processes.filter(({ pid, startTick }) => pid === this.#root || this.#members.get(pid) === startTick),
    )
    if (tree.size === 0) return
    for (const { pid } of tree) for (const other of processes) if (other.parent === pid) tree.add(other)
    this.#members = new Map([...tree].map(({ pid, startTick }) => [pid, startTick]))
    const ticks = [...tree].reduce((sum, one) => sum + one.ticks, 0)
    // The sum falls when an orphan ends. Earlier samples have counted its time.
    this.#ticks = (this.#ticks ?? 0) + Math.max(0, ticks - this.#lastTicks)
    this.#lastTicks = ticks
  }
}
