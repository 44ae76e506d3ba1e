/**
 * Splits chunk reads into ranges, and requests each when the rate and a congestion window allow it. A node sends at
 * line speed, so only the requests can pace it. A read's timeouts start with its request, and the window keeps the
 * link's queue too short to cause one.
 *
 * Invariants: bytes are delivered in order. A range that waits for anything but the link holds none of the window.
 */

import { LightSignal } from '../../base/async/light-signal.ts'
import { type Release, Semaphore } from '../../base/async/semaphore.ts'
import { WaitQueue } from '../../base/async/wait-queue.ts'
import { asStoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import { abortReason, Scope, throwIfAborted } from '../call/scope.ts'
import type { Pacer } from './pacer.ts'

const { blockBytes } = limits
/** A range holds the bytes of this long at the rate, and at least one block. */
const rangeMs = 50
/** The window shrinks when a range takes this much longer than the fastest one did. */
const queueDelayMs = 400
const shortBytes = 2 * blockBytes

export interface PacedRange {
  readonly from: number
  readonly to: number
  readonly give: (bytes: Uint8Array) => void
  readonly signal: AbortSignal
  /** Called when no replica is sending, because the read backs off or turns to the stripe. */
  readonly onSuspended?: () => void
}

type ReadRange = (range: PacedRange) => Promise<void>

export class PacedReads {
  readonly #clock: Clock
  readonly #pacer: Pacer
  /** Long reads take turns. Interleaved, none of their chunks could be sent on until all were nearly complete. */
  readonly #longReads = new Semaphore(1)
  readonly #window = new WaitQueue((bytes) => this.#tryEnter(bytes), abortReason)
  #windowBytes = 2 * blockBytes
  #inFlightBytes = 0
  #fastestMs = Number.POSITIVE_INFINITY

  constructor(clock: Clock, pacer: Pacer) {
    this.#clock = clock
    this.#pacer = pacer
  }

  /** Rejects with the first failure of `readRange`, or with the signal's reason. */
  async read(wanted: PacedRange, readRange: ReadRange): Promise<void> {
    const scope = new Scope(this.#clock, { signal: wanted.signal }, 'get', new LightSignal())
    try {
      for (let { from } = wanted; from < wanted.to;) from = await this.#readTurn({ ...wanted, from }, readRange, scope)
    } catch (error) {
      throwIfAborted(scope.signal)
      throw error
    } finally {
      scope.close()
    }
  }

  /** Requests ranges until one is suspended. Resolves to the offset after them once they are delivered. */
  async #readTurn({ from, to, give }: PacedRange, readRange: ReadRange, scope: Scope): Promise<number> {
    const { signal } = scope
    const endTurn = to - from > shortBytes ? await this.#longReads.acquire(1, signal) : undefined
    const turn = { at: from, isSuspended: false, delivered: Promise.resolve() }
    const onSuspended = (): void => {
      turn.isSuspended = true
    }
    try {
      while (turn.at < to && !turn.isSuspended) {
        const pieces: Uint8Array[] = []
        const end = Math.min(to, this.#rangeEnd(turn.at))
        const range = {
          from: turn.at,
          to: end,
          give: (piece: Uint8Array) => void pieces.push(piece),
          signal,
          onSuspended,
        }
        const leave = await this.#admit(end - turn.at, signal)
        turn.at = end
        turn.delivered = Promise.all([this.#request(range, readRange, leave), turn.delivered])
          .then(() => {
            throwIfAborted(signal)
            for (const piece of pieces) give(piece)
          })
          .catch((error: unknown) => scope.abort(asStoreError(error, 'get')))
      }
    } finally {
      endTurn?.()
    }
    await turn.delivered
    throwIfAborted(signal)
    return turn.at
  }

  /** A node sends whole blocks, so a range that ended within one would fetch it twice. */
  #rangeEnd(from: number): number {
    const bytes = Math.max(blockBytes, Math.min(this.#windowBytes / 2, this.#pacer.bytesIn(rangeMs)))
    return Math.floor((from + bytes) / blockBytes) * blockBytes
  }

  async #admit(bytes: number, signal: AbortSignal): Promise<Release> {
    const leave = await this.#window.acquire(bytes, signal)
    try {
      await this.#pacer.take(bytes, signal)
      return leave
    } catch (error) {
      leave()
      throw error
    }
  }

  async #request(range: PacedRange, readRange: ReadRange, leave: Release): Promise<void> {
    const startMs = this.#clock.monotonicMs()
    const onSuspended = (): void => {
      range.onSuspended?.()
      leave()
    }
    try {
      await readRange({ ...range, onSuspended })
      this.#adapt(range.to - range.from, this.#clock.monotonicMs() - startMs)
    } finally {
      leave()
    }
  }

  /** In one round trip, the window at most doubles or halves. The client's download budget bounds it. */
  #adapt(bytes: number, tookMs: number): void {
    this.#fastestMs = Math.min(this.#fastestMs, tookMs)
    if (tookMs > this.#fastestMs + queueDelayMs) this.#windowBytes = Math.max(blockBytes, this.#windowBytes - bytes / 2)
    else if (this.#window.length > 0) this.#windowBytes += bytes
  }

  #tryEnter(bytes: number): Release | undefined {
    if (this.#inFlightBytes >= this.#windowBytes) return undefined
    this.#inFlightBytes += bytes
    let held = bytes
    return () => {
      this.#inFlightBytes -= held
      held = 0
      this.#window.serve()
    }
  }
}
