/** The cores, the memory and the pids that this process may use. Node.js 20 ignores a CPU quota, and the limits of parent cgroups. */

import { readFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { join } from 'node:path'

interface Resources {
  readonly cores: number
  readonly memoryBytes: number
}

function read(...path: string[]): string {
  try {
    return readFileSync(join(...path), 'latin1').trim()
  } catch {
    return ''
  }
}

/**
 * The directories of this process's cgroup and its parents. The controller of cgroup v2 has the empty name. A container
 * may have its own cgroup at the top, whatever the path says.
 */
function cgroupsOf(root: string, controller: string): string[] {
  const entries = [...read(root, 'proc/self/cgroup').matchAll(/^\d+:([^:]*):(.*)$/gm)]
  const names = entries.find((entry) => entry[1]?.split(',').includes(controller))?.[2]?.split('/') ?? []
  return names.map((_, at) => join(root, 'sys/fs/cgroup', controller, ...names.slice(0, at + 1)))
}

/** A missing file, "max" and -1 all mean that there is no limit. */
function lowest(limits: readonly number[]): number {
  return Math.min(...limits.filter((limit) => limit > 0))
}

function coresOf([quota, period]: readonly string[]): number {
  return Number(quota) / Number(period)
}

export function usableResources(
  root = '/',
  host: Resources = { cores: availableParallelism(), memoryBytes: totalmem() },
): Resources {
  const unified = cgroupsOf(root, '')
  const cores = lowest([
    host.cores,
    ...unified.map((dir) => coresOf(read(dir, 'cpu.max').split(' '))),
    ...cgroupsOf(root, 'cpu').map((dir) => coresOf([read(dir, 'cpu.cfs_quota_us'), read(dir, 'cpu.cfs_period_us')])),
  ])
  const memoryBytes = lowest([
    host.memoryBytes,
    ...unified.flatMap((dir) => [Number(read(dir, 'memory.max')), Number(read(dir, 'memory.high'))]),
    ...cgroupsOf(root, 'memory').map((dir) => Number(read(dir, 'memory.limit_in_bytes'))),
  ])
  return { cores: Math.max(1, Math.floor(cores)), memoryBytes }
}

/** What the tightest of the limits leaves. `limitOf` and `usedOf` get the directory of a cgroup. */
function leftIn(dirs: readonly string[], limitOf: (dir: string) => number, usedOf: (dir: string) => number): number {
  return Math.min(...dirs.map((dir) => lowest([limitOf(dir)]) - usedOf(dir)))
}

function statOf(dir: string, name: string): number {
  return Number(new RegExp(`^${name} (\\d+)`, 'm').exec(read(dir, 'memory.stat'))?.[1] ?? 0)
}

/** What the limits of the cgroups leave now, or Infinity. A thread takes a pid. The page cache counts as free. */
export function freeResources(root = '/'): { readonly pids: number; readonly memoryBytes: number } {
  const unified = cgroupsOf(root, '')
  const numberIn = (file: string) => (dir: string) => Number(read(dir, file))
  const pids = leftIn([...unified, ...cgroupsOf(root, 'pids')], numberIn('pids.max'), numberIn('pids.current'))
  const memoryBytes = Math.min(
    leftIn(
      unified,
      (dir) => lowest([Number(read(dir, 'memory.max')), Number(read(dir, 'memory.high'))]),
      (dir) => statOf(dir, 'anon') + statOf(dir, 'shmem'),
    ),
    leftIn(
      cgroupsOf(root, 'memory'),
      numberIn('memory.limit_in_bytes'),
      (dir) => statOf(dir, 'total_rss') + statOf(dir, 'total_shmem'),
    ),
  )
  return { pids, memoryBytes }
}
