/** Tells one stream's send queue how many bytes of a put the rate allows now. */

import { limits } from '../../model/limits.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Pacer } from './pacer.ts'

const frameMs = 20
const frameBytesMin = 1024
/** A stream that waits this long sends one byte, because both ends time out a put without progress. */
const keepaliveMs = 2_000

export class PacedFrames {
  readonly #clock: Clock
  readonly #pacer: Pacer
  readonly #resume: () => void
  readonly #frameBytes: number
  readonly #closed = new AbortController()
  #allowed = 0
  #keepalive: Timer | undefined

  /** `resume` is called when `next` has bytes again. */
  constructor(clock: Clock, pacer: Pacer, resume: () => void) {
    this.#clock = clock
    this.#pacer = pacer
    this.#resume = resume
    this.#frameBytes = Math.min(limits.frameBytes, Math.max(frameBytesMin, pacer.bytesIn(frameMs)))
  }

  get isWaiting(): boolean {
    return this.#keepalive !== undefined
  }

  /** The length of the next frame of a put with `left` unsent bytes. 0: wait for `resume`. */
  next(left: number): number {
    const bytes = Math.min(left, this.#allowed)
    this.#allowed -= bytes
    if (bytes === 0 && !this.isWaiting) this.#wait(Math.min(left, this.#frameBytes))
    return bytes
  }

  close(): void {
    this.#closed.abort()
  }

  #wait(bytes: number): void {
    this.#keepAlive()
    this.#pacer.take(bytes, this.#closed.signal).then(
      () => {
        this.#keepalive?.cancel()
        this.#keepalive = undefined
        this.#allow(bytes)
      },
      () => this.#keepalive?.cancel(),
    )
  }

  #keepAlive(): void {
    this.#keepalive = this.#clock.after(keepaliveMs, () => {
      this.#keepAlive()
      this.#allow(1)
    })
  }

  #allow(bytes: number): void {
    this.#allowed = bytes
    this.#resume()
  }
}
