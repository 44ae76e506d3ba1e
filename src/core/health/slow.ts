/**
 * Finds disks that are slower than their peers, using the median and the median absolute deviation (MAD) per window.
 *
 * A disk is over the limit when its latency exceeds all of: the peers' median plus `madFactor` MADs, `medianFactor`
 * times that median, and `floorMs`. MADs alone would flag 2 ms behind identical peers; a factor alone, 3 ms against 1.
 * The part that its own load does not explain must exceed `floorMs` too, because its peers may be idle or SSDs.
 * It becomes slow after `windowsSlow` of the last `windowsKept` windows, and recovers after `windowsKept` windows below
 * half the limit. At most a quarter of the disks are slow. A window with more is load, and counts for none.
 *
 * A slow disk gets no new replicas and is read last, but its data is never re-replicated.
 */

import type { DiskNumber } from '../../model/ids.ts'

/** The minimum number of measured disks, including the compared one. With fewer, no disk is slow. */
const peersMin = 4
/** Makes a MAD comparable to a standard deviation. */
const madScale = 1.4826
const madFactor = 6
const medianFactor = 3
/** A lower latency is never slow: a busy hard disk's syncs take this long. */
export const floorMs = 100
export const windowsKept = 6
export const windowsSlow = 4

/** Milliseconds; 0: nothing was measured. */
export interface SpeedFigures {
  readonly syncMs: number
  readonly readMs: number
  /** The parts of the two that the disk's load explains (disk-work.ts). */
  readonly syncBusyMs?: number
  readonly readBusyMs?: number
}

interface Distance {
  /** Latency as a fraction of the limit. */
  readonly share: number
  readonly reason: string
}

interface Watched {
  /** Recent window results, oldest first. */
  readonly windows: ('over' | 'between' | 'normal')[]
  slow: string | undefined
}

function median(sorted: readonly number[]): number {
  const middle = sorted.length >> 1
  const high = sorted[middle] ?? 0
  return sorted.length % 2 === 1 ? high : ((sorted[middle - 1] ?? 0) + high) / 2
}

/** The latency limit for a disk, given its peers' latencies. */
export function slowLimit(others: readonly number[]): { readonly median: number; readonly limit: number } {
  const middle = median([...others].sort((a, b) => a - b))
  const deviations = others.map((value) => Math.abs(value - middle)).sort((a, b) => a - b)
  const spread = madScale * median(deviations)
  return { median: middle, limit: Math.max(floorMs, middle * medianFactor, middle + madFactor * spread) }
}

export class SlowWatch {
  readonly #disks = new Map<DiskNumber, Watched>()

  /** Takes one window's latencies and returns the slow disks with reasons. Forgets disks that have no entry. */
  window(figures: ReadonlyMap<DiskNumber, SpeedFigures>): Map<DiskNumber, string> {
    for (const disk of this.#disks.keys()) if (!figures.has(disk)) this.#disks.delete(disk)
    const syncs = sortedOf(figures, (one) => one.syncMs)
    const reads = sortedOf(figures, (one) => one.readMs)
    const worst = new Map(
      [...figures].map(([disk, own]) => {
        const bySync = compare('syncs', own.syncMs, syncs, own.syncBusyMs)
        const byRead = compare('reads', own.readMs, reads, own.readBusyMs)
        return [disk, bySync.share >= byRead.share ? bySync : byRead]
      }),
    )
    const atMost = Math.max(1, Math.floor(figures.size / 4))
    const over = [...worst.values()].filter(({ share }) => share > 1).length
    for (const [disk, { share, reason: words }] of worst) {
      const watched = this.#disks.get(disk) ?? { windows: [], slow: undefined }
      this.#disks.set(disk, watched)
      watched.windows.push(share > 1 && over <= atMost ? 'over' : share > 0.5 ? 'between' : 'normal')
      if (watched.windows.length > windowsKept) watched.windows.shift()
      if (turnsSlow(watched) && this.#slow().size < atMost) watched.slow = words
      else if (watched.windows.length === windowsKept && watched.windows.every((one) => one === 'normal')) {
        watched.slow = undefined
      }
    }
    return this.#slow()
  }

  #slow(): Map<DiskNumber, string> {
    return new Map([...this.#disks].flatMap(([disk, { slow }]) => (slow === undefined ? [] : [[disk, slow] as const])))
  }
}

function turnsSlow({ slow, windows }: Watched): boolean {
  return (
    slow === undefined && windows.at(-1) === 'over' && windows.filter((one) => one === 'over').length >= windowsSlow
  )
}

/** The measured values, ascending. */
function sortedOf(figures: ReadonlyMap<DiskNumber, SpeedFigures>, of: (one: SpeedFigures) => number): number[] {
  return [...figures.values()]
    .map(of)
    .filter((ms) => ms > 0)
    .sort((a, b) => a - b)
}

/** `all`: the latencies of all disks, including `own`, ascending. */
function compare(what: string, own: number, all: readonly number[], busyMs = 0): Distance {
  // Fast path for most disks: below half of any possible limit. It keeps a window linear in the number of disks.
  if (own <= floorMs / 2 || all.length < peersMin) return { share: 0, reason: '' }
  const { median: middle, limit } = slowLimit(all.toSpliced(all.indexOf(own), 1))
  return {
    share: Math.min(own / limit, (own - busyMs) / floorMs),
    reason: `slower than its peers: p90 of ${what} is ${Math.round(own)} ms, peer median ${Math.round(middle)} ms`,
  }
}
