/**
 * The puts of one stream: they go out one after the other, frame by frame, while the stream takes them.
 *
 * Invariants: at most `putsMax` wait for their answer, the rest waits here, bounded by the callers' byte budget; a put that
 * is over sends nothing more; one that is not answered `answerMs` after its last byte went out is late, also on a node that
 * answers others (one of its disks hangs). Where the node says what it has got, the time runs from when that byte was there: a
 * slow line is no slow disk.
 */

import { PassingMap } from '../../base/churn-map.ts'
import { Line, type Place } from '../../base/line.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { Lapses } from '../call/timeout-queue.ts'

export const answerMs = 6_000

/** What announces the bytes of a put. */
export type PutAnnounced = Required<
  Pick<
    holdfast.v1.PutBegin.$Properties,
    'id' | 'length' | 'disk' | 'lease' | 'blockSums' | 'root' | 'trace' | 'traceContext'
  >
>

interface Sending {
  readonly request: number
  readonly begin: PutAnnounced
  readonly bytes: Uint8Array
  /** Next byte to send; -1 before the PutBegin. */
  at: number
  /** Bytes that the stream had been given when the last one of it was. */
  endBytes: number
}

export class PutLine {
  readonly #send: (message: holdfast.v1.ChunkRequest.$Properties) => boolean
  readonly #line = new Line<Sending>()
  readonly #open = new PassingMap<number, Place<Sending>>()
  readonly #sentBytes: () => number
  readonly #unanswered: Lapses<number>
  /** Puts that were begun and are not over. */
  #begun = 0
  #writable = true
  /** The node takes a short chunk in one message with its announcement. */
  joins = false

  /**
   * `send` answers false when the stream is full until `drained`; `sentBytes`: what it was given so far; `late` is told the
   * request.
   */
  constructor(
    clock: Clock,
    send: (message: holdfast.v1.ChunkRequest.$Properties) => boolean,
    sentBytes: () => number,
    late: (request: number) => void,
  ) {
    this.#send = send
    this.#sentBytes = sentBytes
    this.#unanswered = new Lapses<number>(clock, () => answerMs, late)
  }

  push(request: number, begin: PutAnnounced, bytes: Uint8Array): void {
    this.#open.set(request, this.#line.push({ request, begin, bytes, at: -1, endBytes: 0 }))
    this.#pump()
  }

  /** The put was answered or given up. */
  over(request: number): void {
    const place = this.#open.get(request)
    if (place === undefined) return
    this.#open.delete(request)
    this.#line.remove(place)
    this.#unanswered.forget(request)
    if (place.item.at < 0) return
    this.#begun--
    this.#pump()
  }

  drained(): void {
    this.#writable = true
    this.#pump()
  }

  /** Bytes that the stream had been given with the last one of this put; 0 before that. */
  endOf(request: number): number {
    return this.#open.get(request)?.item.endBytes ?? 0
  }

  /** The node has got so many bytes of the stream: what is on its way yet cannot have been answered. */
  taken(bytes: number): void {
    for (const [request, { item }] of this.#open) {
      if (item.at < item.bytes.length) return
      if (item.endBytes > bytes) this.#unanswered.watch(request)
    }
  }

  /** The stream is over. */
  close(): void {
    this.#writable = false
    this.#unanswered.close()
  }

  #pump(): void {
    while (this.#writable) {
      const head = this.#line.peek()
      if (head === undefined) return
      if (head.at < 0) {
        if (this.#begun >= limits.streamPutsMax) return
        this.#begun++
        this.#begin(head)
      } else {
        const end = Math.min(head.at + limits.frameBytes, head.bytes.length)
        const data = head.bytes.subarray(head.at, end)
        head.at = end
        this.#writable = this.#send({ request: head.request, putData: { data } })
      }
      if (head.at < head.bytes.length) continue
      this.#line.shift()
      head.endBytes = this.#sentBytes()
      this.#unanswered.watch(head.request)
    }
  }

  #begin(put: Sending): void {
    const { request, begin, bytes } = put
    const whole = this.joins && bytes.length <= limits.inlineBytesMax
    put.at = whole ? bytes.length : 0
    this.#writable = this.#send({ request, putBegin: whole ? withData(begin, bytes) : begin })
  }
}

/** The announcement with the whole chunk in it. Field by field, for the reason that chunk-streams.ts gives. */
function withData(begin: PutAnnounced, data: Uint8Array): holdfast.v1.PutBegin.$Properties {
  const { id, length, disk, lease, blockSums, root, trace, traceContext } = begin
  return { id, length, disk, lease, blockSums, root, data, trace, traceContext }
}
