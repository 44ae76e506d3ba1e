/**
 * Tells a busy disk from a slow one. A spinning disk does one thing at a time, so an I/O waits for the others. This
 * adds up the time that a healthy one needs for the completed I/O. What the total grew by during a wait explains that
 * much of the wait.
 */

import type { IoKind } from './disk.ts'

/** A slow but healthy drive, on its inner tracks. */
const seekMs = 15
const bytesPerMs = 100_000
/** The limit of work that is expected but not observed. It may have come from the page cache. */
const unseenMsMax = 1000

export function expectedIoMs(bytes: number): number {
  return seekMs + bytes / bytesPerMs
}

export class DiskWork {
  #totalMs = 0
  /** The cost of writes that returned from a cache. The next sync pays it. */
  #cachedMs = 0
  #othersUntilMs = 0

  /** Call when a wait begins, and pass the result to `since`. */
  mark(nowMs: number): number {
    return this.#totalMs - Math.max(0, this.#othersUntilMs - nowMs)
  }

  /** The part of a wait that the disk's work explains. */
  since(mark: number): number {
    return this.#totalMs - mark
  }

  /** An I/O counts for no more than it took, so cache hits explain nothing. */
  done(kind: IoKind, bytes: number, tookMs: number): void {
    const costMs = expectedIoMs(bytes) + (kind === 'sync' ? this.#cachedMs : 0)
    this.#totalMs += Math.min(costMs, tookMs)
    if (kind === 'sync') this.#cachedMs = 0
    else if (kind === 'write')
      this.#cachedMs = Math.min(unseenMsMax, this.#cachedMs + Math.max(0, bytes / bytesPerMs - tookMs))
  }

  /** A gateway on this machine is about to read these bytes itself. */
  readByOther(bytes: number, nowMs: number): void {
    this.#othersUntilMs = Math.min(nowMs + unseenMsMax, Math.max(nowMs, this.#othersUntilMs) + expectedIoMs(bytes))
  }
}
