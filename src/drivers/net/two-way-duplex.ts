/**
 * A Duplex over two streams to one peer, one for uploads and one for downloads (drivers/grpc/bare-client.ts explains
 * why). The upload stream opens on first use.
 *
 * Invariants: order holds within each stream, but not between them. If one fails, both do. `onClose` is called once.
 */

import type { StoreError } from '../../model/errors.ts'
import type { Duplex, Traffic } from '../../ports/net.ts'

export class TwoWayDuplex<Out, In> implements Duplex<Out, In> {
  readonly #open: (way: 'up' | 'down') => Duplex<Out, In>
  readonly #brings: (message: Out) => boolean | undefined
  readonly #streams: Duplex<Out, In>[] = []
  readonly #down: Duplex<Out, In>
  #up: Duplex<Out, In> | undefined
  #paused = false
  #ended = false
  #streamsEnded = 0
  #streamsClosed = 0
  #closed = false
  #messageHandler: ((message: In) => void) | undefined
  #drainHandler: (() => void) | undefined
  #endHandler: (() => void) | undefined
  #closeHandler: ((error: StoreError | undefined) => void) | undefined

  /** `brings` returns true for a message of an upload, and undefined for one that must go on both streams. */
  constructor(open: (way: 'up' | 'down') => Duplex<Out, In>, brings: (message: Out) => boolean | undefined) {
    this.#open = open
    this.#brings = brings
    this.#down = this.#start('down')
  }

  #start(way: 'up' | 'down'): Duplex<Out, In> {
    const stream = this.#open(way)
    this.#streams.push(stream)
    stream.onMessage((message) => this.#messageHandler?.(message))
    stream.onDrain(() => this.#drainHandler?.())
    stream.onEnd(() => {
      if (++this.#streamsEnded === this.#streams.length) this.#endHandler?.()
    })
    stream.onClose((error) => this.#over(error))
    if (this.#paused) stream.pause()
    return stream
  }

  #over(error: StoreError | undefined): void {
    this.#streamsClosed++
    if (this.#closed) return
    if (error === undefined && this.#streamsClosed < this.#streams.length) {
      this.end()
      return
    }
    this.#closed = true
    for (const stream of this.#streams) stream.destroy(error)
    this.#closeHandler?.(error)
  }

  send(message: Out, sent?: () => void): boolean {
    if (this.#closed || this.#ended) return true
    const brings = this.#brings(message)
    if (brings === undefined) this.#up?.send(message)
    if (brings !== true) return this.#down.send(message, sent)
    this.#up ??= this.#start('up')
    return this.#up.send(message, sent)
  }

  end(): void {
    this.#ended = true
    for (const stream of this.#streams) stream.end()
  }

  destroy(error?: StoreError): void {
    for (const stream of this.#streams) stream.destroy(error)
  }

  pause(): void {
    this.#paused = true
    for (const stream of this.#streams) stream.pause()
  }

  resume(): void {
    this.#paused = false
    for (const stream of this.#streams) stream.resume()
  }

  traffic(): Traffic {
    const sum = { receivedBytes: 0, queuedBytes: 0, sentBytes: 0 }
    for (const stream of this.#streams) {
      const { receivedBytes, queuedBytes, sentBytes = 0 } = stream.traffic()
      sum.receivedBytes += receivedBytes
      sum.queuedBytes += queuedBytes
      sum.sentBytes += sentBytes
    }
    return sum
  }

  onMessage(handler: (message: In) => void): void {
    this.#messageHandler = handler
  }

  onDrain(handler: () => void): void {
    this.#drainHandler = handler
  }

  onEnd(handler: () => void): void {
    this.#endHandler = handler
  }

  onClose(handler: (error: StoreError | undefined) => void): void {
    this.#closeHandler = handler
  }
}
