/** An in-memory storage node for tests of the SDK. A test can make it fail, hang or return wrong bytes. */

import { blockSumsOf, chunkRoot } from '../../../src/core/chunk/sums.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { Hasher } from '../../../src/ports/compute/hasher.ts'
import type { Method } from '../../../src/ports/net.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { type Listener, type PeerControl } from './net.ts'

export interface StoredChunk {
  bytes: Uint8Array
  root: Uint8Array
  blockSums: Uint8Array
}

/** One storage node with one disk. */
export class FakeStorage {
  readonly disk: number
  readonly node: string
  readonly address: string
  readonly chunks = new Map<number, StoredChunk>()
  /** What a put of this node does: store it, fail with a code, or never answer. */
  onPut: (id: number) => 'store' | 'hang' | StoreError = () => 'store'
  /** Changes the bytes of a get, or ends it after some frames. */
  onGetFrame: (id: number, frame: number, bytes: Uint8Array) => Uint8Array | StoreError | 'hang' | 'break' = (
    _,
    __,
    bytes,
  ) => bytes
  /** Time per frame of a get, by the cluster's clock. Infinite while the node is stopped. */
  frameMs: (id: number, frame: number) => number = () => 0
  /** Bytes that it sends at once for a get. */
  frameBytes: number = limits.frameBytes
  gets = 0
  /** Messages of clients. */
  messages = 0
  /** Time until a put is carried out. */
  delayMs: () => number = () => 0
  /** Puts started, puts awaiting a reply, and the peak of the latter. */
  puts = 0
  readonly putsOpen = new Set<string>()
  putsOpenPeak = 0
  /** Bytes sent for gets. */
  sentBytes = 0
  inFlightBytes = 0
  inFlightPeak = 0
  cancels = 0
  listening = true
  /** The disk generation. A commit ignores acknowledgements from other generations. */
  generation = 1
  readonly #clock: Clock
  readonly #sums: (bytes: Uint8Array, out: Uint8Array, at: number) => void
  readonly #codec: Method<
    holdfast.v1.ChunkRequest,
    holdfast.v1.ChunkReply,
    holdfast.v1.ChunkRequest.$Properties,
    holdfast.v1.ChunkReply.$Properties
  >
  #open = new Set<PeerControl>()
  #streams = 0

  constructor(disk: number, hasher: Hasher, codec: FakeStorage['codecType'], clock: Clock) {
    this.#clock = clock
    this.disk = disk
    this.node = `s${disk}`
    this.address = `storage-${disk}:7000`
    this.#sums = hasher.sumInto.bind(hasher)
    this.#codec = codec
  }

  declare readonly codecType: Method<
    holdfast.v1.ChunkRequest,
    holdfast.v1.ChunkReply,
    holdfast.v1.ChunkRequest.$Properties,
    holdfast.v1.ChunkReply.$Properties
  >

  /** Streams that clients have open. */
  get streams(): number {
    return this.#open.size
  }

  /** Ends every stream, as a killed process does. */
  kill(): void {
    this.listening = false
    for (const control of this.#open) control.break(new StoreError('UNAVAILABLE', `${this.node} is gone`))
  }

  listen: Listener = (_path, control) => {
    if (!this.listening) return undefined
    this.#open.add(control)
    const puts = new Map<number, { begin: holdfast.v1.PutBegin; parts: Uint8Array[]; length: number }>()
    const cancelled = new Set<number>()
    const stream = ++this.#streams
    const reply = (message: holdfast.v1.ChunkReply.$Properties): void => {
      this.putsOpen.delete(`${stream} ${message.request}`)
      control.reply(this.#codec.encodeReply(message))
    }
    const fail = (request: number, error: StoreError): void =>
      reply({
        request,
        failure: { code: error.code, message: error.message, retryAfterMs: error.details.retryAfterMs ?? 0 },
      })
    return {
      onGone: () => this.#open.delete(control),
      onBytes: (bytes) => {
        this.messages++
        const message = this.#codec.decodeRequest(bytes)
        const { request } = message
        if (message.cancel) this.putsOpen.delete(`${stream} ${request}`)
        if (message.putBegin) {
          this.puts++
          this.putsOpen.add(`${stream} ${request}`)
          this.putsOpenPeak = Math.max(this.putsOpenPeak, this.putsOpen.size)
          puts.set(request, { begin: message.putBegin, parts: [], length: 0 })
          this.inFlightBytes += message.putBegin.length
          this.inFlightPeak = Math.max(this.inFlightPeak, this.inFlightBytes)
        }
        const data = message.putData ? message.putData.data : message.putBegin?.data
        if (data !== undefined && data.length > 0) {
          const put = puts.get(request)
          if (put === undefined) return
          put.parts.push(data.slice())
          put.length += data.length
          if (put.length < put.begin.length) return
          puts.delete(request)
          this.inFlightBytes -= put.begin.length
          const finish = (): void => this.#finishPut(request, put.begin, Buffer.concat(put.parts), reply, fail)
          const delayMs = this.delayMs()
          if (delayMs === 0) finish()
          else this.#clock.after(delayMs, finish)
        } else if (message.cancel) {
          this.cancels++
          cancelled.add(request)
          const put = puts.get(request)
          if (put !== undefined) this.inFlightBytes -= put.begin.length
          puts.delete(request)
        } else if (message.get) {
          this.#get(request, message.get, reply, fail, { control, isOver: () => cancelled.has(request) })
        }
      },
    }
  }

  #finishPut(
    request: number,
    begin: holdfast.v1.PutBegin,
    bytes: Uint8Array,
    reply: (message: holdfast.v1.ChunkReply.$Properties) => void,
    fail: (request: number, error: StoreError) => void,
  ): void {
    const what = this.onPut(begin.id)
    if (what === 'hang') return
    if (what !== 'store') return fail(request, what)
    const blockSums = blockSumsOf(this.#sums, bytes)
    const root = chunkRoot(this.#sums, bytes.length, blockSums)
    if (Buffer.compare(root, begin.root) !== 0) return fail(request, new StoreError('CORRUPT', 'sums differ'))
    this.chunks.set(begin.id, { bytes, root, blockSums })
    const { disk, generation } = this
    reply({ request, putDone: { id: begin.id, disk, generation, root, takesData: true } })
  }

  #get(
    request: number,
    get: holdfast.v1.Get,
    reply: (message: holdfast.v1.ChunkReply.$Properties) => void,
    fail: (request: number, error: StoreError) => void,
    { control, isOver }: { readonly control: PeerControl; readonly isOver: () => boolean },
  ): void {
    this.gets++
    const chunk = this.chunks.get(get.id)
    if (chunk === undefined) return fail(request, new StoreError('NOT_FOUND', 'no such chunk'))
    const start = Math.floor(get.offset / limits.blockBytes) * limits.blockBytes
    const end =
      get.length === 0
        ? chunk.bytes.length
        : Math.min(chunk.bytes.length, Math.ceil((get.offset + get.length) / limits.blockBytes) * limits.blockBytes)
    const { root, blockSums } = chunk
    const begin = { length: chunk.bytes.length, root, blockSums, offset: start, bytes: end - start }
    const send = (frame: number): void => {
      const at = start + frame * this.frameBytes
      if (at >= end || isOver()) return
      if (frame === 0) reply({ request, getBegin: begin })
      const bytes = this.onGetFrame(get.id, frame, chunk.bytes.slice(at, Math.min(at + this.frameBytes, end)))
      if (bytes === 'hang') return
      if (bytes === 'break') return control.break(new StoreError('UNAVAILABLE', `${this.node} broke`))
      if (bytes instanceof StoreError) return fail(request, bytes)
      this.sentBytes += bytes.length
      reply({ request, getData: { data: bytes } })
      next(frame + 1)
    }
    const next = (frame: number): void => {
      const waitMs = this.frameMs(get.id, frame)
      if (waitMs === 0) send(frame)
      else if (waitMs < Number.POSITIVE_INFINITY) this.#clock.after(waitMs, () => send(frame))
    }
    next(0)
  }
}
