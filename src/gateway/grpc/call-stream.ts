/** The server's end of a streaming call, read and written with `await`. A peer that stalls loses its call. */

import { StoreError } from '../../model/errors.ts'
import { readerTimeoutMs } from '../../model/gateways/slow-clients.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Duplex } from '../../ports/net.ts'

export class CallStream<Out, In> {
  readonly #stream: Duplex<Out, In>
  readonly #clock: Clock
  readonly #silenceMs: number
  /** The stream is paused while this has a message. */
  readonly #received: In[] = []
  #hasEnded = false
  #isFull = false
  #closed: StoreError | undefined
  #wake: (() => void) | undefined

  constructor(stream: Duplex<Out, In>, clock: Clock, silenceMs: number) {
    this.#stream = stream
    this.#clock = clock
    this.#silenceMs = silenceMs
    stream.onMessage((message) => {
      this.#received.push(message)
      stream.pause()
      this.#wake?.()
    })
    stream.onEnd(() => {
      this.#hasEnded = true
      this.#wake?.()
    })
    stream.onDrain(() => {
      this.#isFull = false
      this.#wake?.()
    })
    stream.onClose((error) => {
      this.#closed = error ?? new StoreError('CANCELLED', 'the call has ended')
      this.#wake?.()
    })
  }

  /** Undefined after the caller's last message. Throws if the call broke. */
  async read(): Promise<In | undefined> {
    if (this.#received.length === 0) this.#stream.resume()
    await this.#until(() => this.#received.length > 0 || this.#hasEnded, this.#silenceMs)
    return this.#received.shift()
  }

  /** Resolves when there is room for the next message. Throws if the call broke. */
  async write(message: Out): Promise<void> {
    this.#isFull = !this.#stream.send(message)
    await this.#until(() => !this.#isFull, readerTimeoutMs(this.#silenceMs, this.#stream.traffic().sentBytes ?? 0))
  }

  async #until(isDone: () => boolean, timeoutMs: number): Promise<void> {
    while (this.#closed === undefined && !isDone()) {
      const { receivedBytes } = this.#stream.traffic()
      const timer = this.#clock.after(timeoutMs, () => {
        // One message may take longer than the timeout to arrive.
        if (this.#stream.traffic().receivedBytes > receivedBytes) return this.#wake?.()
        this.#stream.destroy(
          new StoreError('TIMEOUT', `the caller sent or read nothing for ${Math.round(timeoutMs / 1000)} s`),
        )
      })
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      timer.cancel()
    }
    if (this.#closed !== undefined) throw this.#closed
  }
}
