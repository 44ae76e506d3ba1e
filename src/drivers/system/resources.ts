/** The cores and the memory that this process may use. Node.js 20 ignores a CPU quota, and the limits of parent cgroups. */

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
