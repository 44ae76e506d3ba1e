/**
 * A Duplex whose transport is not yet chosen. It queues messages until `use`, and `send` returns false meanwhile.
 *
 * Invariant: `onClose` is called once, by this object or by the chosen stream.
 */

import { AssertionError } from '../../base/assert.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Duplex, Traffic } from '../../ports/net.ts'

export class DeferredDuplex<Out, In> implements Duplex<Out, In> {
  readonly #sizeOf: (message: Out) => number
  #queuedBytes = 0
  #target: Duplex<Out, In> | undefined
  #abandon: () => void = () => undefined
  #queue: { message: Out; sent: (() => void) | undefined }[] = []
  #ended = false
  #paused = false
  #closed = false
  #messageHandler: ((message: In) => void) | undefined
  #drainHandler: (() => void) | undefined
  #endHandler: (() => void) | undefined
  #closeHandler: ((error: StoreError | undefined) => void) | undefined

  /** `sizeOf` throws for a message that cannot be encoded, so that its sender learns that from `send`. */
  constructor(sizeOf: (message: Out) => number) {
    this.#sizeOf = sizeOf
  }

  /** `abandon` is called when this is destroyed before there is a stream. */
  onAbandon(abandon: () => void): void {
    this.#abandon = abandon
  }

  /** Switches to `target` and sends the queued messages. */
  use(target: Duplex<Out, In>): void {
    this.#target = target
    if (this.#messageHandler !== undefined) target.onMessage(this.#messageHandler)
    if (this.#endHandler !== undefined) target.onEnd(this.#endHandler)
    if (this.#closeHandler !== undefined) target.onClose(this.#closeHandler)
    if (this.#drainHandler !== undefined) target.onDrain(this.#drainHandler)
    if (this.#paused) target.pause()
    const queue = this.#queue
    this.#queue = []
    let room = queue.length > 0
    for (const { message, sent } of queue) room = target.send(message, sent)
    if (this.#ended) target.end()
    else if (room) this.#drain(target)
  }

  #drain(target: Duplex<Out, In>): void {
    try {
      this.#drainHandler?.()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      target.destroy(asStoreError(error, 'send on a stream'))
    }
  }

  send(message: Out, sent?: () => void): boolean {
    if (this.#target !== undefined) return this.#target.send(message, sent)
    if (this.#closed || this.#ended) return true
    this.#queuedBytes += this.#sizeOf(message)
    this.#queue.push({ message, sent })
    return false
  }

  end(): void {
    this.#ended = true
    this.#target?.end()
  }

  destroy(error?: StoreError): void {
    if (this.#target !== undefined) {
      this.#target.destroy(error)
      return
    }
    if (this.#closed) return
    this.#closed = true
    this.#queue = []
    this.#abandon()
    const reason = error ?? new StoreError('CANCELLED', 'stream: aborted locally')
    queueMicrotask(() => this.#closeHandler?.(reason))
  }

  pause(): void {
    this.#paused = true
    this.#target?.pause()
  }

  resume(): void {
    this.#paused = false
    this.#target?.resume()
  }

  traffic(): Traffic {
    return this.#target?.traffic() ?? { receivedBytes: 0, queuedBytes: this.#queuedBytes }
  }

  onMessage(handler: (message: In) => void): void {
    this.#messageHandler = handler
    this.#target?.onMessage(handler)
  }

  onDrain(handler: () => void): void {
    this.#drainHandler = handler
    this.#target?.onDrain(handler)
  }

  onEnd(handler: () => void): void {
    this.#endHandler = handler
    this.#target?.onEnd(handler)
  }

  onClose(handler: (error: StoreError | undefined) => void): void {
    this.#closeHandler = handler
    this.#target?.onClose(handler)
  }
}
