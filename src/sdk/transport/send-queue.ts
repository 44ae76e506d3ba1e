/**
 * The send queue for one stream's puts. They are sent one after another, frame by frame, under flow control.
 *
 * Invariants: at most `limits.streamPutsMax` puts are in flight. The rest queue here, limited by the callers' byte
 * budget. A finished put sends nothing more. A put times out `answerMs` after its last byte was sent, even if the node
 * answers others. If the node reports received bytes, the time runs from arrival, so a slow link is not taken for a
 * slow disk.
 */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { ChurnMap } from '../../base/churn-map.ts'
import { LinkedQueue, type QueueNode } from '../../base/linked-queue.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { TimeoutQueue } from '../call/timeout-queue.ts'
import { PacedFrames } from '../wan/paced-frames.ts'
import type { Pacer } from '../wan/pacer.ts'

export const answerMs = 6_000

export type PutAnnounced = Required<
  Pick<
    holdfast.v1.PutBegin.$Properties,
    'id' | 'length' | 'disk' | 'lease' | 'blockSums' | 'root' | 'trace' | 'traceContext' | 'capability'
  >
> &
  Pick<holdfast.v1.PutBegin.$Properties, 'source' | 'freesSpace' | 'signedBytes' | 'wantsProgress'>

interface Sending {
  readonly request: number
  readonly begin: PutAnnounced
  readonly bytes: Uint8Array
  /** Next byte to send; -1 before the PutBegin. */
  at: number
  /** Stream offset after the put's last byte. */
  endBytes: number
}

export class SendQueue {
  readonly #send: (message: holdfast.v1.ChunkRequest.$Properties) => boolean
  readonly #queue = new LinkedQueue<Sending>()
  readonly #open = new ChurnMap<number, QueueNode<Sending>>()
  readonly #sentBytes: () => number
  readonly #unanswered: TimeoutQueue<number>
  readonly #paced: PacedFrames | undefined
  /** Puts started and not finished. */
  #begun = 0
  #writable = true
  /** The node accepts small chunks inline in PutBegin. */
  joins = false
  frameBytes: number = limits.frameBytes

  /** `send` returns false when the stream is full, until `drained`. `late` is called for a put that times out. */
  constructor(
    clock: Clock,
    send: (message: holdfast.v1.ChunkRequest.$Properties) => boolean,
    sentBytes: () => number,
    late: (request: number) => void,
    pacer?: Pacer,
  ) {
    if (pacer?.isLimited === true) this.#paced = new PacedFrames(clock, pacer, () => this.#flush())
    this.#send = send
    this.#sentBytes = sentBytes
    this.#unanswered = new TimeoutQueue<number>(clock, () => answerMs + allowanceMs(clock), late)
  }

  push(request: number, begin: PutAnnounced, bytes: Uint8Array): void {
    this.#open.set(request, this.#queue.push({ request, begin, bytes, at: -1, endBytes: 0 }))
    this.#flush()
  }

  /** The put was answered or cancelled. */
  over(request: number): void {
    const node = this.#open.get(request)
    if (node === undefined) return
    this.#open.delete(request)
    this.#queue.remove(node)
    this.#unanswered.forget(request)
    if (node.item.at < 0) return
    this.#begun--
    this.#flush()
  }

  /** True while a put waits for the rate limit. */
  get isPaced(): boolean {
    return this.#paced?.isWaiting === true
  }

  /** Restarts the timeout of a put that its node still receives. One that is not sent whole yet has none. */
  progressed(request: number): void {
    const put = this.#open.get(request)?.item
    if (put !== undefined && put.at >= put.bytes.length) this.#unanswered.watch(request)
  }

  drained(): void {
    this.#writable = true
    this.#flush()
  }

  /** Stream offset after the put's last byte; 0 until that is sent. */
  endOf(request: number): number {
    return this.#open.get(request)?.item.endBytes ?? 0
  }

  /** The node has received `bytes` of the stream. Restarts the timeout of puts that are still in transit. */
  taken(bytes: number): void {
    for (const [request, { item }] of this.#open) {
      if (item.at < item.bytes.length) return
      if (item.endBytes > bytes) this.#unanswered.watch(request)
    }
  }

  close(): void {
    this.#writable = false
    this.#unanswered.close()
    this.#paced?.close()
  }

  #flush(): void {
    while (this.#writable) {
      const head = this.#queue.peek()
      if (head === undefined) return
      if (head.at < 0) {
        if (this.#begun >= limits.streamPutsMax) return
        this.#begun++
        this.#begin(head)
      } else {
        const left = head.bytes.length - head.at
        const end = head.at + (this.#paced?.next(left) ?? Math.min(this.frameBytes, left))
        if (end === head.at) return
        const data = head.bytes.subarray(head.at, end)
        head.at = end
        this.#writable = this.#send({ request: head.request, putData: { data } })
      }
      if (head.at < head.bytes.length) continue
      this.#queue.shift()
      head.endBytes = this.#sentBytes()
      this.#unanswered.watch(head.request)
    }
  }

  #begin(put: Sending): void {
    const { request, begin, bytes } = put
    const whole = this.joins && this.#paced === undefined && !begin.source && bytes.length <= limits.inlineBytesMax
    put.at = whole ? bytes.length : 0
    this.#writable = this.#send({ request, putBegin: whole ? withData(begin, bytes) : begin })
  }
}

/** A PutBegin with the chunk inline. Built field by field for speed; see chunk-streams.ts. */
function withData(begin: PutAnnounced, data: Uint8Array): holdfast.v1.PutBegin.$Properties {
  const { id, length, disk, lease, blockSums, root, trace, traceContext, capability, freesSpace = false } = begin
  const { signedBytes = 0 } = begin
  return { id, length, disk, lease, blockSums, root, data, trace, traceContext, capability, freesSpace, signedBytes }
}
