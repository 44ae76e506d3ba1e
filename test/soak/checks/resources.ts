/** Judges the samples of a soak: most by the rule of growth.ts, and the others by their limits. Pure. */

import { type Growth, growthOf, samplesMin } from './growth.ts'

/** How much each resource may rise from one window to the next. */
const allowances = {
  /** The resident memory after a collection, without the unused part of the JavaScript heap. */
  'memory MiB': 6,
  /** The JavaScript heap after a collection. It shows a leak that is too slow for the resident memory. */
  'live heap MiB': 2,
  'file descriptors': 2,
  /** The used space of a data disk. */
  'disk MiB': 8,
  /** The space of all data disks that the cluster reports as neither free nor reclaimable. */
  'occupied MiB': 16,
  /** Without the Raft log. LevelDB's own log grows to 64 MiB before its first compaction, which takes over an hour. */
  'metadata MiB': 8,
} as const

/** Resources that rise in steps until they reach a known size. */
const limits = {
  /** The log grows until its first compaction, which can be late in a run. docs/operating/disks.md gives this size. */
  'Raft log MiB': 160,
  /** V8 doubles its young generation whenever a process gets busier, up to two semi-spaces of 32 MiB (node-settings.ts). */
  'unused heap MiB': 128,
} as const
export type Resource = keyof typeof allowances | keyof typeof limits

/** A meta node's write buffer of 64 MiB takes the whole hour to fill. This is its share of one window. */
const writeBufferMiB = 8
/** Under this load, a process takes about this long to reach the size at which V8 starts to return memory. */
const warmUpMinMs = 300_000
export const judgedRunMinMs = 2 * warmUpMinMs
const extentPath = /\/extent-[^/]+\.(dat|log)$/

export interface Series {
  readonly resource: Resource
  /** A machine or a kind of process, such as `storage`. */
  readonly subject: string
  /** One life of a process. A restart begins a new series, so that it cannot hide a leak. */
  readonly life?: string
  /** Samples are compared only within a role, because a meta leader has more connections than a follower. */
  readonly samples: ([atMs: number, value: number] | [atMs: number, value: number, role: string])[]
}

export interface Judged extends Growth {
  readonly name: string
  readonly resource: Resource
}

/**
 * Counts the descriptors that could be a leak, given the path of each. An extent is opened three times on its first use, and
 * stays open. That number follows the reads and the compaction. Further descriptors count, and so do those of a deleted extent.
 */
export function countDescriptors(paths: readonly string[]): number {
  const counts = new Map<string, number>()
  for (const path of paths) counts.set(path, (counts.get(path) ?? 0) + 1)
  return [...counts].reduce((sum, [path, count]) => sum + Math.max(0, count - (extentPath.test(path) ? 3 : 0)), 0)
}

function hasLimit(resource: Resource): resource is keyof typeof limits {
  return resource in limits
}

function topicOf({ resource, subject }: Series): string {
  return `${resource} of ${subject}`
}

/** The values of each role that has enough of them. */
function valuesByRole(samples: Series['samples']): [role: string | undefined, values: number[]][] {
  return [...new Set(samples.map(([, , role]) => role))].flatMap((role) => {
    const values = samples.filter((sample) => sample[2] === role).map(([, value]) => value)
    return values.length < samplesMin ? [] : [[role, values]]
  })
}

/**
 * Judges each series that covers half of the run. Each resource of each subject needs one. The first quarter of a series
 * is warm-up, or more of a short one.
 */
export function judgeResources(all: readonly Series[], runMs: number): { judged: Judged[]; failures: string[] } {
  const judged: Judged[] = []
  const failures: string[] = []
  const unjudged = new Set(all.map(topicOf))
  for (const series of all) {
    const { resource, life, samples } = series
    const startMs = samples[0]![0]
    const spanMs = samples.at(-1)![0] - startMs
    const warmMs = startMs + Math.max(spanMs / 4, warmUpMinMs)
    if (spanMs < runMs / 2) continue
    for (const [role, values] of valuesByRole(samples.filter(([atMs]) => atMs >= warmMs))) {
      unjudged.delete(topicOf(series))
      const name = `${topicOf(series)}${life ? ` (${life})` : ''}${role ? ` as ${role}` : ''}`
      if (hasLimit(resource)) {
        if (Math.max(...values) > limits[resource]) failures.push(`${name} reached ${Math.max(...values)}`)
        continue
      }
      const isMetaMemory = resource === 'memory MiB' && series.subject === 'meta'
      const growth = growthOf(values, allowances[resource] + (isMetaMemory ? writeBufferMiB : 0))
      judged.push({ name, resource, ...growth })
      if (growth.grows) failures.push(`${name} keeps growing: ${growth.medians.join(', ')}`)
    }
  }
  for (const topic of unjudged) failures.push(`${topic} has no series that covers half of the run`)
  return { judged, failures }
}
