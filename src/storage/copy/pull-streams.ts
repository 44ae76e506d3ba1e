/**
 * A pool of streams to repair sources. Connecting for each pull took a tenth of the time with many small chunks.
 *
 * Each pull has its stream to itself, so a broken stream fails only one. Invariants: a stream returns to the pool only
 * after its reply is complete. At most `idleMax` idle streams are kept, each for `idleMs`.
 */

import { emptyBytes } from '../../base/bytes.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import type { StoreError } from '../../model/errors.ts'
import { storageMethods } from '../../wire/methods.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { CopySource } from './copy-order.ts'
import { SharedPulls } from './shared-pulls.ts'

const idleMs = 10_000
const idleMax = 64

/** Handlers of the stream's current user. */
export interface PullEvents {
  message(reply: holdfast.v1.ChunkReply): void
  closed(error: StoreError | undefined): void
}

export class PullStream {
  readonly address: string
  readonly #stream: Duplex<holdfast.v1.ChunkRequest.$Properties, holdfast.v1.ChunkReply>
  #events: PullEvents | undefined
  /** Number of the current or last request. */
  #request = 0
  #answered = false
  #idle: Timer | undefined

  constructor({ net }: Pick<Env, 'net'>, address: string, onClosed: (stream: PullStream) => void) {
    this.address = address
    this.#stream = net.open(address, storageMethods.chunks)
    this.#stream.onMessage((reply) => {
      if (reply.request !== this.#request) return
      this.#answered = true
      this.#events?.message(reply)
    })
    this.#stream.onClose((error) => {
      this.#idle?.cancel()
      onClosed(this)
      this.#events?.closed(error)
    })
  }

  /** True for a reused stream with no reply yet. The source may have closed it while it was idle. */
  get mayBeStale(): boolean {
    return this.#request > 1 && !this.#answered
  }

  /** Asks for a chunk from `offset` to its end, as repair traffic. */
  get(
    chunk: number,
    { disk, capability = emptyBytes }: Pick<CopySource, 'disk' | 'capability'>,
    events: PullEvents,
    offset = 0,
  ): void {
    const get = { id: chunk, disk, repair: true, capability }
    this.request(offset === 0 ? get : { ...get, offset }, events)
  }

  request(get: holdfast.v1.Get.$Properties, events: PullEvents): void {
    this.#idle?.cancel()
    this.#events = events
    this.#answered = false
    this.#request++
    this.#stream.send({ request: this.#request, get })
  }

  /** Rises with every byte, also of a message that is not whole yet. */
  get receivedBytes(): number {
    return this.#stream.traffic().receivedBytes
  }

  pause(): void {
    this.#stream.pause()
  }

  resume(): void {
    this.#stream.resume()
  }

  /** Marks the stream idle until the next `get`. */
  rest(idle: Timer): void {
    this.#events = undefined
    this.#idle?.cancel()
    this.#idle = idle
  }

  destroy(): void {
    this.#events = undefined
    this.#idle?.cancel()
    this.#stream.destroy()
  }
}

export class PullStreams {
  /** For chunks of one block, which need no stream of their own. */
  readonly shared: SharedPulls
  readonly #env: Pick<Env, 'clock' | 'net'>
  /** Most recently used last. */
  #idle: PullStream[] = []
  #closed = false

  constructor(env: Pick<Env, 'clock' | 'net'>) {
    this.#env = env
    this.shared = new SharedPulls(env)
  }

  /** A stream for one pull, which must return or destroy it. `fresh` forces a new stream. */
  take(address: string, fresh = false): PullStream {
    const known = fresh ? undefined : this.takeIdle(address)
    return known ?? new PullStream(this.#env, address, (stream) => this.#forget(stream))
  }

  /** Like `take`, but opens no stream. */
  takeIdle(address: string): PullStream | undefined {
    const known = this.#idle.findLast((stream) => stream.address === address)
    if (known !== undefined) this.#forget(known)
    return known
  }

  giveBack(stream: PullStream): void {
    if (this.#closed) {
      stream.destroy()
      return
    }
    stream.rest(this.#env.clock.after(idleMs, () => this.#drop(stream)))
    this.#idle.push(stream)
    const oldest = this.#idle[0]
    if (this.#idle.length > idleMax && oldest !== undefined) this.#drop(oldest)
  }

  /** Closes the idle streams, and every other one when its pull ends. */
  close(): void {
    this.#closed = true
    this.shared.close()
    for (const stream of this.#idle) stream.destroy()
    this.#idle = []
  }

  #drop(stream: PullStream): void {
    this.#forget(stream)
    stream.destroy()
  }

  #forget(stream: PullStream): void {
    this.#idle = this.#idle.filter((one) => one !== stream)
  }
}
