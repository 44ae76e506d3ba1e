/**
 * Judges the samples of a soak by three rules. Pure. docs/TESTING.md states them.
 *
 * - `ceiling`: no sample exceeds it, at any time.
 * - `rise`: no series ends further above the level of the warm-up, whether by a leak or by one jump.
 * - `step`: no series keeps growing by this much from window to window (growth.ts).
 */

import { memoryCeilings, oldHeapMiB } from './ceilings.ts'
import { type Growth, growthOf, medianOf, samplesMin } from './growth.ts'

interface Rule {
  /** One number, or one for each subject. */
  readonly ceiling?: number | Readonly<Record<string, number>>
  readonly rise?: number
  readonly step?: number
  /** A process returns it in a pause of the load, and takes it again. So steps count only above its level in the warm-up. */
  readonly isReturned?: boolean
}

const rules = {
  /** All resident memory. */
  'resident MiB': { ceiling: memoryCeilings },
  /** The resident memory after a collection, without the unused part of the JavaScript heap. */
  'memory MiB': { rise: 48, step: 6, isReturned: true },
  /** The JavaScript heap after a collection. It shows a leak that is too slow for the resident memory. */
  'live heap MiB': { ceiling: oldHeapMiB, rise: 12, step: 2 },
  /** V8 doubles its young generation whenever a process gets busier, up to two semi-spaces of 32 MiB (node-settings.ts). */
  'unused heap MiB': { ceiling: 128 },
  /** The unused pages that V8 no longer counts as its heap, and the heaps of other threads. */
  'pooled heap MiB': { ceiling: 128 },
  'file descriptors': { ceiling: 256, rise: 24, step: 2 },
  /** The mean used space of a machine's data disks. The rise is a disk's reserve. */
  'disk MiB': { rise: 64, step: 8 },
  /** The space of all data disks that is neither free nor reclaimable. The rise is one extent of 48 MiB on each. */
  'occupied MiB': { rise: 6 * 48, step: 16 },
  /** Without the Raft log. It includes the replies to recent commits, and tables that wait for a compaction. */
  'metadata MiB': { rise: 32, step: 8 },
  /** The log grows until its first compaction, which can be late in a run. docs/operating/disks.md gives this size. */
  'Raft log MiB': { ceiling: 160 },
} as const satisfies Record<string, Rule>
export type Resource = keyof typeof rules

/** A level is the median over this share of the run, which ignores the peak around a fault. */
const levelShare = 1 / 12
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

function nameOf(series: Series): string {
  return `${topicOf(series)}${series.life ? ` (${series.life})` : ''}`
}

/** It applies to a run of any length. */
export function aboveCeilings(all: readonly Series[]): string[] {
  return all.flatMap((series) => {
    const { ceiling = Infinity }: Rule = rules[series.resource]
    const limit = typeof ceiling === 'number' ? ceiling : ceiling[series.subject]
    if (limit === undefined) return `${topicOf(series)} has no ceiling`
    const peak = Math.max(...series.samples.map(([, value]) => value))
    return peak > limit ? `${nameOf(series)} reached ${peak}, and its ceiling is ${limit}` : []
  })
}

/** The level at each sample that has a whole window of the series before it. */
function levelsOf({ samples }: Series, windowMs: number): { atMs: number; level: number }[] {
  return samples
    .filter(([atMs]) => atMs >= samples[0]![0] + windowMs)
    .map(([atMs]) => {
      const within = samples.filter(([otherMs]) => otherMs > atMs - windowMs && otherMs <= atMs)
      return { atMs, level: medianOf(within.map(([, value]) => value)) }
    })
}

/**
 * A process needs more when it becomes the leader or takes over a job. So each is compared with the highest level that any
 * process of its kind had in the warm-up, when one of them had that role.
 */
function lastingRises(all: readonly Series[], runMs: number): string[] {
  const warmMs = Math.min(...all.map(({ samples }) => samples[0]![0])) + Math.max(runMs / 4, warmUpMinMs)
  const leveled = all.map((series) => ({ series, levels: levelsOf(series, runMs * levelShare) }))
  return leveled.flatMap(({ series, levels }) => {
    const { rise }: Rule = rules[series.resource]
    const last = levels.at(-1)
    if (rise === undefined || last === undefined) return []
    const peers = leveled.filter((other) => topicOf(other.series) === topicOf(series))
    const early = peers.flatMap((peer) => peer.levels.filter(({ atMs }) => atMs <= warmMs))
    const warm = Math.max(0, ...early.map(({ level }) => level))
    return last.level > warm + rise ? `${nameOf(series)} rose from ${warm} in the warm-up to ${last.level}` : []
  })
}

/**
 * Applies `rise` to every series, and `step` to each that covers half of the run. Each subject needs such a series. Its first
 * quarter is warm-up, or more of a short one.
 */
export function judgeResources(all: readonly Series[], runMs: number): { judged: Judged[]; failures: string[] } {
  const judged: Judged[] = []
  const failures = lastingRises(all, runMs)
  const unjudged = new Set(all.map(topicOf))
  for (const series of all) {
    const { resource, samples } = series
    const { step, isReturned = false }: Rule = rules[resource]
    const startMs = samples[0]![0]
    const spanMs = samples.at(-1)![0] - startMs
    const warmMs = startMs + Math.max(spanMs / 4, warmUpMinMs)
    if (spanMs < runMs / 2) continue
    const early = isReturned ? levelsOf(series, runMs * levelShare).filter(({ atMs }) => atMs <= warmMs) : []
    const floor = Math.max(0, ...early.map(({ level }) => level))
    for (const [role, values] of valuesByRole(samples.filter(([atMs]) => atMs >= warmMs))) {
      unjudged.delete(topicOf(series))
      if (step === undefined) continue
      const name = `${nameOf(series)}${role ? ` as ${role}` : ''}`
      const growth = growthOf(
        values.map((value) => Math.max(value, floor)),
        step,
      )
      judged.push({ name, resource, ...growth })
      if (growth.grows) failures.push(`${name} keeps growing: ${growth.medians.join(', ')}`)
    }
  }
  for (const topic of unjudged) failures.push(`${topic} has no series that covers half of the run`)
  return { judged, failures }
}
