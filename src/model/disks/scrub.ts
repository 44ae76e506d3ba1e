/** The scrub status of one disk, as the disk engine reports it, the meta leader keeps it and the SDK returns it. */

import type { ScrubState } from '../states.ts'
import { progressAt, type WorkProgress } from '../tasks/progress.ts'

/** Times are milliseconds since 1970 by the storage node's clock; 0 means never. */
export interface ScrubStatus {
  /** `off`: a pass runs only on request. `resting`: the pass is complete and the next one is not due. */
  readonly state: ScrubState
  /** Number of the pass, from 1; 0 before the first one. */
  readonly pass: number
  readonly scannedBytes: number
  /** Bytes in use that the pass covers. */
  readonly totalBytes: number
  /** Average over about the last minute. */
  readonly bytesPerSecond: number
  /** By how much the pass will exceed the target period at the current rate; 0 when it is on schedule. */
  readonly debtSeconds: number
  readonly startedMs: number
  /** When the last full pass ended. */
  readonly finishedMs: number
  /** Corrupt replicas that any read found since the node started, plus those still in quarantine from before. */
  readonly findings: number
  /** Small chunks rewritten from the intact one of their two copies on the disk, and chunks whose index record was rewritten. */
  readonly healed: number
  /** Suspect replicas that are checked before the pass continues. */
  readonly suspects: number
  /** True when reads bypass the page cache. False if the filesystem cannot do that: cached pages may then hide damage. */
  readonly direct: boolean
  /** One line for each damaged extent, up to a small limit. */
  readonly notes: readonly string[]
}

/** Undefined if no pass is unfinished. The disks work in parallel, so the slowest decides the time left. */
export function scrubProgress(disks: readonly ScrubStatus[]): WorkProgress | undefined {
  const name = { work: 'scrub', subject: '', unit: 'bytes' }
  const passes = disks.filter(({ state }) => state !== 'off')
  const times = passes
    .filter(({ state, scannedBytes, totalBytes }) => state !== 'resting' && scannedBytes < totalBytes)
    .map(
      ({ state, scannedBytes: done, totalBytes: total, bytesPerSecond }) =>
        progressAt({ ...name, done, total }, state === 'paused' ? 0 : bytesPerSecond).secondsLeft ??
        Number.POSITIVE_INFINITY,
    )
  if (times.length === 0) return undefined
  const sum = (field: 'scannedBytes' | 'totalBytes'): number => passes.reduce((all, disk) => all + disk[field], 0)
  const longest = Math.max(...times)
  return {
    ...name,
    done: sum('scannedBytes'),
    total: sum('totalBytes'),
    secondsLeft: Number.isFinite(longest) ? longest : null,
  }
}
