/** What processes and directories take from the machine (Linux). */

import { existsSync, lstatSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { cpuOf, nowMs, pause } from './figures.ts'
import { cpuSeconds } from './processes.ts'

/** Stores preallocate files in the background, so a size counts once it has stayed the same for this long. */
const steadyMs = 3000
const steadyWaitMaxMs = 20_000

export interface Idle {
  readonly processes: number
  /** Percent of one core. */
  readonly cpuPercent: number
  readonly rssMiB: number
  /** Like RSS, but each shared page is divided among the processes that map it. */
  readonly pssMiB: number
}

export function childrenOf(parent: number): number[] {
  const isChild = (pid: string): boolean => {
    try {
      return readFileSync(`/proc/${pid}/status`, 'utf8').includes(`\nPPid:\t${parent}\n`)
    } catch {
      return false
    }
  }
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && isChild(name))
    .map(Number)
}

/** The process, followed by all its descendants. */
export function familyOf(pid: number): number[] {
  return [pid, ...childrenOf(pid).flatMap(familyOf)]
}

/** CPU seconds of whole families. The sum does not fall when a child ends, because its parent inherits its time. */
export function familyCpuOf(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + cpuSeconds(pid) + cpuSeconds(pid, 'ended children'), 0)
}

/** The voluntary context switches of the processes' running threads. */
export function wakeUpsOf(pids: readonly number[]): number {
  const ofThread = (path: string): number => {
    try {
      return Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(readFileSync(path, 'utf8'))?.[1])
    } catch {
      return 0
    }
  }
  return pids
    .filter((pid) => existsSync(`/proc/${pid}`))
    .flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((thread) => ofThread(`/proc/${pid}/task/${thread}/status`)))
    .reduce((sum, count) => sum + count, 0)
}

function readIfRunning(path: string): string {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    return ''
  }
}

/** The CPU seconds of each running thread, by its id. A main thread has the id of its process. */
export function threadSecondsOf(pids: readonly number[]): Map<number, number> {
  const seconds = new Map<number, number>()
  for (const pid of pids.filter((one) => existsSync(`/proc/${one}`))) {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const fields = readIfRunning(`/proc/${pid}/task/${thread}/stat`).split(') ').at(-1)?.split(' ') ?? []
      // The user time and the system time, in hundredths of a second.
      if (fields.length > 12) seconds.set(Number(thread), (Number(fields[11]) + Number(fields[12])) / 100)
    }
  }
  return seconds
}

/** The words are separated by NUL. Empty if the process has ended, as a server's helpers do at any time. */
export function commandLineOf(pid: number): string {
  return readIfRunning(`/proc/${pid}/cmdline`)
}

/** The gateway workers among the children of a process. */
export function workersOf(parent: number): number[] {
  return childrenOf(parent).filter((pid) => commandLineOf(pid).includes('worker-program'))
}

/** Throws if a process has ended, because the sum would be too low. */
export function mebibytesOf(pids: readonly number[], field: 'Rss' | 'Pss'): number {
  const pattern = new RegExp(`^${field}:\\s+(\\d+) kB`, 'm')
  return pids.reduce(
    (sum, pid) => sum + Number(pattern.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))?.[1]) / 1024,
    0,
  )
}

/** CPU use over the next `seconds`, and memory at their end. */
export async function idleOf(pids: readonly number[], seconds: number): Promise<Idle> {
  const [startMs, before] = [nowMs(), cpuOf(pids)]
  await pause(seconds * 1000)
  const cpuPercent = (100 * (cpuOf(pids) - before)) / ((nowMs() - startMs) / 1000)
  return { processes: pids.length, cpuPercent, rssMiB: mebibytesOf(pids, 'Rss'), pssMiB: mebibytesOf(pids, 'Pss') }
}

/** The allocated blocks of a file or directory tree. */
export function allocatedBytes(path: string): number {
  try {
    const stat = lstatSync(path)
    const entries = stat.isDirectory() ? readdirSync(path) : []
    return entries.reduce((sum, name) => sum + allocatedBytes(join(path, name)), stat.blocks * 512)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0
    throw error
  }
}

/** The allocated blocks below `directory` in MiB, once they have stopped changing by a MiB or more. */
export async function diskTaken(directory: string): Promise<number> {
  const endMs = nowMs() + steadyWaitMaxMs
  for (let last = allocatedBytes(directory); ;) {
    await pause(steadyMs)
    const now = allocatedBytes(directory)
    if (Math.abs(now - last) < 1 << 20 || nowMs() > endMs) return now / (1 << 20)
    last = now
  }
}
