/**
 * Derives a disk's health from its I/O: latencies, errors and the age of the oldest pending operation.
 *
 * - ok -> suspect: reads failed at `errorsSuspect` locations within `errorWindowMs`, or an I/O exceeded `suspectMs`.
 * - suspect -> ok: no error in the window and no slow I/O for `calmMs`. The hysteresis prevents flapping.
 * - any -> read-only: EROFS; a sync or index write hit a full filesystem, which cannot be rolled back; or the index ran
 *   out of file descriptors for too long.
 * - any -> failed: any other write or sync error, an I/O that exceeds `failMs`, or synced data that reads back wrong.
 * - A probe that ends in an error makes the disk suspect, and `probeErrorsMax` in a row fail it. A lack of descriptors
 *   or memory only makes it suspect.
 *
 * Only a restart leaves read-only or failed. Unreadable chunks never fail a disk: failed disks are not read, and a dying one
 * may hold a last replica. They are quarantined and repaired. One failed sync does fail a disk,
 * because the kernel reports it once and drops the pages. A full filesystem is not a state: it only refuses puts.
 */

import { Histogram, latencyBounds } from '../../base/histogram.ts'
import type { DiskState } from '../../model/states.ts'

/** Operations on the extent log, or an index read (`lookup`) or write (`index`). The index syncs on its own. */
export type IoKind = 'read' | 'write' | 'sync' | 'lookup' | 'index'

/** `other`: not the disk's fault, such as lack of memory or file descriptors. */
export type IoErrorClass = 'full' | 'read-only' | 'io' | 'other'

export interface DiskHealthTimes {
  /** An I/O that takes longer makes the disk suspect. */
  readonly suspectMs: number
  /** An I/O that takes this long fails the disk. */
  readonly failMs: number
}

/** 30 s is also Linux's timeout for a disk command. */
export const diskHealthTimes: DiskHealthTimes = { suspectMs: 5000, failMs: 30_000 }

export const probeMsDefault = 5000
/** A due probe may be silent for this share of `failMs`. With the defaults, an idle disk that hangs fails within 28 s. */
export const probeShareOfTimeout = 0.75
/** Two errors may come from one short outage, such as a multipath failover. */
const probeErrorsMax = 3

/** Read errors expire after this time. */
export const errorWindowMs: number = 10 * 60_000
/** Any large disk has one or two unreadable locations. A third within the window is a pattern. */
export const errorsSuspect = 3
/** Time without slow I/O after which a disk is ok again. */
export const calmMs = 60_000
/** Maximum number of error locations tracked. */
const placesMax = 64
/**
 * Latencies cover the last 20 s. The leader samples every 10 s and needs four bad samples, so one slow read on an idle
 * disk must expire before it fills them.
 */
const sliceMs = 10_000
const slices = 2
const figureQuantile = 0.9

/** A disk's p90 latencies in milliseconds. 0 without samples. */
export interface DiskFigures {
  readonly syncMs: number
  readonly readMs: number
  /** The parts of the two that the disk's load explains (disk-work.ts). */
  readonly syncBusyMs: number
  readonly readBusyMs: number
  /** Errors of any kind within the window. */
  readonly errors: number
}

/** Classifies an error by its code or its message. LevelDB provides only a message. */
export function ioErrorClass(error: unknown): IoErrorClass {
  for (let at: unknown = error, depth = 0; at instanceof Error && depth < 5; at = at.cause, depth++) {
    const code = (at as { code?: unknown }).code
    if (code === 'NO_SPACE' || code === 'ENOSPC' || code === 'EDQUOT') return 'full'
    if (/no space left|quota exceeded/i.test(at.message)) return 'full'
    if (code === 'EROFS' || /read-only file ?system/i.test(at.message)) return 'read-only'
    if (code === 'EMFILE' || code === 'ENFILE' || code === 'ENOMEM' || code === 'EAGAIN') return 'other'
    if (/too many open files|cannot allocate memory/i.test(at.message)) return 'other'
  }
  return 'io'
}

/** Load extends the time limits of the index by at most this factor, so that its hang is still found. */
const busyFactorMax = 8

/**
 * The part of a wait that counts towards the time limits. One call of the index may be hundreds of I/Os, and each of them
 * queues behind those of the log.
 */
export function countedMs(kind: IoKind, ms: number, busyMs: number): number {
  return kind === 'lookup' || kind === 'index' ? Math.max(ms / busyFactorMax, ms - busyMs) : ms
}

const doing: Readonly<Record<IoKind, string>> = {
  read: 'reading',
  write: 'writing',
  sync: 'syncing',
  lookup: 'reading the index',
  index: 'writing the index',
}

class Latencies {
  readonly #slices: { readonly startMs: number; readonly histogram: Histogram }[] = []

  add(ms: number, nowMs: number): void {
    const last = this.#slices.at(-1)
    if (last !== undefined && nowMs - last.startMs < sliceMs) last.histogram.observe(ms / 1000)
    else {
      const histogram = new Histogram(latencyBounds)
      histogram.observe(ms / 1000)
      this.#slices.push({ startMs: nowMs, histogram })
    }
    this.#forget(nowMs)
  }

  #forget(nowMs: number): void {
    while ((this.#slices[0]?.startMs ?? nowMs) + slices * sliceMs <= nowMs) this.#slices.shift()
  }

  figureMs(nowMs: number): number {
    this.#forget(nowMs)
    const sum = new Histogram(latencyBounds)
    for (const { histogram } of this.#slices) sum.merge(histogram)
    return (sum.quantile(figureQuantile) ?? 0) * 1000
  }
}

const fine = { state: 'ok', reason: '' } as const

export class DiskHealth {
  readonly #times: DiskHealthTimes
  readonly #syncs = new Latencies()
  readonly #reads = new Latencies()
  /** The same without the time that the disk's load explains. */
  readonly #netSyncs = new Latencies()
  readonly #netReads = new Latencies()
  /** The time of the last read error at each location, oldest first. */
  readonly #places = new Map<string, number>()
  /** The times of other errors. */
  #otherErrors: number[] = []
  #erring = false
  #slowUntilMs = Number.NEGATIVE_INFINITY
  #slowReason = ''
  /** Probes since the last good one that the disk has failed, and that the process lacked the resources for. */
  #probeErrors = 0
  #probeShortages = 0
  #probeReason = ''
  #lastSuccessMs: number | undefined
  #final: { readonly state: 'read-only' | 'failed'; readonly reason: string } | undefined

  constructor(times: DiskHealthTimes = diskHealthTimes) {
    this.#times = times
  }

  /** The state and, unless it is ok, one line that says why. */
  verdict(nowMs: number): { readonly state: DiskState; readonly reason: string } {
    if (this.#final !== undefined) return this.#final
    this.#forget(nowMs)
    if (this.#places.size === 0) this.#erring = false
    if (this.#places.size >= errorsSuspect) this.#erring = true
    if (this.#erring) {
      const minutes = Math.round(errorWindowMs / 60_000)
      return { state: 'suspect', reason: `${this.#places.size} locations could not be read within ${minutes} minutes` }
    }
    if (nowMs < this.#slowUntilMs) return { state: 'suspect', reason: this.#slowReason }
    if (this.#probeErrors > 0 || this.#probeShortages >= probeErrorsMax)
      return { state: 'suspect', reason: this.#probeReason }
    return fine
  }

  /** When a probe or a sync last succeeded. It does not advance once probes fail. */
  get lastSuccessMs(): number | undefined {
    return this.#lastSuccessMs
  }

  /** Records the end of a probe. A full filesystem has answered correctly. */
  probed(error: IoErrorClass | undefined, message: string, nowMs: number): void {
    this.#probeReason = `probing: ${message}`
    if (error === 'other') this.#probeShortages++
    else if (error === 'read-only') this.refuseWrites(this.#probeReason)
    else if (error === 'io') this.#probeErrors++
    else {
      this.#probeErrors = 0
      this.#probeShortages = 0
      this.#succeeded(nowMs)
    }
    if (this.#probeErrors >= probeErrorsMax) this.fail(this.#probeReason)
  }

  #succeeded(nowMs: number): void {
    if (this.#probeErrors === 0 && this.#final?.state !== 'failed') this.#lastSuccessMs = nowMs
  }

  /** Records a completed I/O. The disk's load explains `busyMs` of its time. */
  done(kind: IoKind, ms: number, nowMs: number, busyMs = 0): void {
    if (kind === 'sync') {
      this.#syncs.add(ms, nowMs)
      this.#netSyncs.add(Math.max(0, ms - busyMs), nowMs)
      this.#succeeded(nowMs)
    }
    if (kind === 'read') {
      this.#reads.add(ms, nowMs)
      this.#netReads.add(Math.max(0, ms - busyMs), nowMs)
    }
    if (countedMs(kind, ms, busyMs) > this.#times.suspectMs) this.#slow(kind, ms, nowMs)
  }

  /** The oldest pending I/O has waited `ms`, excluding process pauses. */
  waiting(kind: IoKind, ms: number, nowMs: number): void {
    if (ms >= this.#times.failMs) this.fail(`${doing[kind]}: no answer within ${seconds(ms)}`)
    else if (ms > this.#times.suspectMs) this.#slow(kind, ms, nowMs)
  }

  #slow(kind: IoKind, ms: number, nowMs: number): void {
    this.#slowUntilMs = nowMs + calmMs
    this.#slowReason = `${doing[kind]} took ${seconds(ms)}`
  }

  /** Records a failed I/O. `place` identifies its location on the disk. */
  error(kind: IoKind, error: IoErrorClass, message: string, place: string, nowMs: number): void {
    this.#forget(nowMs)
    if (kind === 'read' || kind === 'lookup') {
      if (error === 'other') return
      this.#places.delete(place)
      if (this.#places.size < placesMax) this.#places.set(place, nowMs)
      return
    }
    // Such a log write is rolled back, and the disk is fine.
    if (kind === 'write' && (error === 'full' || error === 'other')) return
    if (this.#otherErrors.length < placesMax) this.#otherErrors.push(nowMs)
    const why = `${doing[kind]}: ${message}`
    const sound = error === 'read-only' || error === 'full' || (kind === 'index' && error === 'other')
    if (sound) this.refuseWrites(why)
    else this.fail(why)
  }

  /** Makes the disk read-only. */
  refuseWrites(reason: string): void {
    this.#final ??= { state: 'read-only', reason }
  }

  /** Gives a read-only disk a newer reason. */
  updateReason(reason: string): void {
    if (this.#final?.state === 'read-only') this.#final = { state: 'read-only', reason }
  }

  /** Fails the disk, from any state. */
  fail(reason: string): void {
    if (this.#final?.state !== 'failed') this.#final = { state: 'failed', reason }
  }

  figures(nowMs: number): DiskFigures {
    this.#forget(nowMs)
    const [syncMs, readMs] = [this.#syncs.figureMs(nowMs), this.#reads.figureMs(nowMs)]
    return {
      syncMs,
      readMs,
      syncBusyMs: Math.max(0, syncMs - this.#netSyncs.figureMs(nowMs)),
      readBusyMs: Math.max(0, readMs - this.#netReads.figureMs(nowMs)),
      errors: this.#places.size + this.#otherErrors.length,
    }
  }

  /** Runs on every I/O, so the empty case must be fast. */
  #forget(nowMs: number): void {
    if (this.#places.size === 0 && this.#otherErrors.length === 0) return
    for (const [place, atMs] of this.#places) {
      if (nowMs < atMs + errorWindowMs) break
      this.#places.delete(place)
    }
    this.#otherErrors = this.#otherErrors.filter((atMs) => nowMs < atMs + errorWindowMs)
  }
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`
}
