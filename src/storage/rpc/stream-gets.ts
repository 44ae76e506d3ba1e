/**
 * Schedules and sends the gets of one Chunks stream.
 *
 * More of a chunk is read only when the stream is writable, the disk has a free read slot, and the node's send budget
 * allows it. Gets never wait for those of another disk, which may hang. Short gets never wait for long ones, whose
 * clients may have stopped reading.
 * Invariant: budget is returned when the client consumes the bytes, the get ends, or the stream closes.
 */

import { emptyBytes } from '../../base/bytes.ts'
import { allowsExactRead, exactPageBytes, type PageCheck } from '../../core/volume/page-check.ts'
import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { DiskNumber } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import { chunkId, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { type Admission, isShortRead } from './limits.ts'
import type { ClientLoad } from './client-load.ts'
import type { Disks, DiskSlot } from '../disks.ts'
import type { Get } from './operations.ts'
import type { ChunkReader } from '../types.ts'

/** Active gets per stream and disk, counted separately for long and short ones. The rest queue in order. */
const activeMax = 4
/** The limit for short gets while budget is plentiful, so that a batch of them is answered together. */
const shortActiveMax = 32
/** Bytes read at once while budget is plentiful; otherwise one frame at a time. */
const readBytesMax = limits.chunkBytesDefault
/** A client that reads nothing for this long is disconnected if others need its budget or operation slots. */
const readStallMs = 5000
/** Minimum budget per reply, to cover message overhead. */
const budgetMin = 4096

/** What gets need of their stream. */
export interface GetsHost {
  readonly disks: Disks
  readonly admission: Admission
  readonly clients: ClientLoad
  readonly clock: Clock
  /** The peer may read the node's files itself. */
  readonly mayReadLocally: boolean
  /** Resolves when the stream is writable; undefined if it already is. */
  writable(): Promise<void> | undefined
  /** `sent` is called when the client's system has the bytes. */
  send(reply: holdfast.v1.ChunkReply.$Properties, sent?: () => void): void
  /** Records progress and returns the current time. */
  progress(): number
  /** The get is over, answered or with `error` for the client. */
  finish(request: number, error?: unknown): void
  broken(error: StoreError): void
}

/** Defined if the get may be an exact read. */
function pageCheckOf({ pageSums, damaged, offset, length }: holdfast.v1.Get): PageCheck | undefined {
  const check = { pageBytes: exactPageBytes, sums: pageSums }
  return !damaged && allowsExactRead(offset, length, check) ? check : undefined
}

const isBackground = ({ repair, background }: Get['message']): boolean => repair || background

export class StreamGets {
  readonly #host: GetsHost
  readonly #queued: { readonly request: number; readonly get: Get }[] = []
  /** Active gets by requested disk. */
  readonly #long = new Map<DiskNumber, number>()
  readonly #short = new Map<DiskNumber, number>()
  /** Bytes being sent, and when the client last consumed some. */
  #sendingBytes = 0
  #takenMs = 0
  #released = false

  constructor(host: GetsHost) {
    this.#host = host
  }

  start(request: number, get: Get): void {
    const { message } = get
    // The decoded bytes are a view of the receive buffer.
    if (pageCheckOf(message) !== undefined) message.pageSums = new Uint8Array(message.pageSums)
    else if (message.pageSums.length > 0) message.pageSums = emptyBytes
    this.#queued.push({ request, get })
    this.#startQueued()
  }

  /** True if the client has stopped reading and others need its resources. */
  hasStoppedReading(nowMs: number): boolean {
    return this.#sendingBytes > 0 && nowMs - this.#takenMs >= readStallMs && this.#host.admission.isContended
  }

  release(): void {
    this.#released = true
    this.#queued.length = 0
    this.#host.admission.sending.giveBack(this.#sendingBytes)
  }

  #startQueued(): void {
    const shortMax = this.#host.admission.sending.isPlenty ? shortActiveMax : activeMax
    for (let at = 0; at < this.#queued.length;) {
      const { request, get } = this.#queued[at] as { request: number; get: Get }
      const { disk, length } = get.message
      const isShort = length > 0 && length <= limits.blockBytes
      const counts = isShort ? this.#short : this.#long
      const active = counts.get(disk) ?? 0
      if (!get.over && active >= (isShort ? shortMax : activeMax)) {
        at++
        continue
      }
      this.#queued.splice(at, 1)
      if (get.over) continue
      counts.set(disk, active + 1)
      this.#start(request, get, counts)
    }
  }

  #start(request: number, get: Get, counts: Map<DiskNumber, number>): void {
    const { disk } = get.message
    this.#deliver(request, get)
      .then(
        () => {
          // The number may be another operation's by now, after a cancel.
          if (!get.over) this.#host.finish(request)
        },
        (error: unknown) => {
          if (!get.over) this.#host.finish(request, error)
        },
      )
      .then(() => {
        const active = (counts.get(disk) ?? 1) - 1
        if (active > 0) counts.set(disk, active)
        else counts.delete(disk)
        this.#startQueued()
      })
      .catch((error: unknown) => this.#host.broken(asStoreError(error, 'chunk stream')))
  }

  async #deliver(request: number, get: Get): Promise<void> {
    const { message } = get
    get.recheck?.()
    const { reader, slot } = await this.#host.disks.openRead(
      safeCounter(message.disk, 'disk'),
      chunkId(message.id),
      safeCounter(message.offset, 'offset', limits.chunkBytesMax),
      safeCounter(message.length, 'length', limits.chunkBytesMax),
      message.damaged,
    )
    if (get.over) {
      reader.close()
      return
    }
    get.reader = reader
    try {
      const check = reader.readExact === undefined ? undefined : pageCheckOf(message)
      await this.#deliverFrom(reader, slot, request, get, check)
    } finally {
      this.#host.admission.sending.giveBack(get.room)
      get.room = 0
    }
  }

  async #deliverFrom(reader: ChunkReader, slot: DiskSlot, request: number, get: Get, check?: PageCheck): Promise<void> {
    const { message } = get
    const isLocal = message.local && this.#host.mayReadLocally && reader.locate !== undefined
    const exact = check !== undefined
    const bytes = exact ? message.length : reader.bytes
    let left = bytes
    while (!get.over && left > 0) {
      const writable = this.#host.writable()
      if (writable !== undefined) {
        await writable
        continue
      }
      get.recheck?.()
      if (isLocal) return this.#sendLocation(request, get, reader, slot)
      const piece = await this.#nextPiece(get, reader, slot, left, check)
      if (piece === undefined && exact && !get.over) {
        // Only the block's checksum tells whether the replica or the reader is wrong.
        this.#host.admission.sending.giveBack(get.room)
        get.room = 0
        return this.#deliverFrom(reader, slot, request, get)
      }
      if (piece === undefined || get.over) return
      const nowMs = this.#host.progress()
      // Account before sending, because a send may close the stream.
      const room = piece.length === left ? get.room : piece.length
      get.room -= room
      if (this.#sendingBytes === 0) this.#takenMs = nowMs
      this.#sendingBytes += room
      if (left === bytes) {
        if (!isBackground(message)) this.#host.clients.get(nowMs - get.askedMs, bytes, message.trace, message.id)
        // Announced only now, so that a short answer leaves in one piece.
        const { length, root, blockSums, offset } = reader
        this.#host.send({ request, getBegin: exact ? { exact } : { length, root, blockSums, offset, bytes } })
      }
      left -= piece.length
      if (piece.length > limits.frameBytes) await this.#sendFrames(request, get, piece, room)
      else this.#host.send({ request, getData: { data: piece } }, () => this.#taken(piece, room))
    }
  }

  #sendLocation(request: number, { message, askedMs }: Get, reader: ChunkReader, slot: DiskSlot): void {
    const { length, root, blockSums, offset, bytes } = reader
    const location = { diskId: slot.engine.id, ...reader.locate?.() }
    this.#host.clients.get(this.#host.progress() - askedMs, bytes, message.trace, message.id)
    this.#host.send({ request, getBegin: { length, root, blockSums, offset, bytes, location } })
  }

  /** Sends a piece frame by frame. Its memory is released after the last frame has left. */
  async #sendFrames(request: number, get: Get, piece: Uint8Array, room: number): Promise<void> {
    let users = 1
    const leave = (): void => {
      if (--users === 0) this.#taken(piece, room)
    }
    const sent = (): void => {
      this.#takenMs = this.#host.progress()
      leave()
    }
    for (let at = 0; at < piece.length && !get.over;) {
      const writable = this.#host.writable()
      if (writable !== undefined) {
        await writable
        continue
      }
      const data = piece.subarray(at, at + limits.frameBytes)
      at += data.length
      users++
      this.#host.send({ request, getData: { data } }, sent)
    }
    leave()
  }

  /**
   * Takes send budget (`get.room`) and reads the next piece; undefined if the get ended first or `check` fails. The disk
   * slot is taken before the budget, so that a get waiting for a hung disk holds none.
   */
  async #nextPiece(
    get: Get,
    reader: ChunkReader,
    slot: DiskSlot,
    left: number,
    check: PageCheck | undefined,
  ): Promise<Uint8Array | undefined> {
    const isShort = isShortRead(reader.bytes)
    const turns = isShort ? slot.shortReads : slot.reads
    const release = turns.tryAcquire() ?? (await turns.acquire())
    try {
      if (get.room === 0) {
        const { sending } = this.#host.admission
        const room = Math.min(Math.max(left, budgetMin), sending.isPlenty ? readBytesMax : limits.frameBytes)
        const turn = sending.take(room, isShort)
        if (turn !== undefined) await turn
        get.room = room
      }
      if (get.over) return undefined
      const { message } = get
      return await (check !== undefined
        ? reader.readExact?.(message.offset, message.length, check)
        : reader.next(get.room, isBackground(message)))
    } finally {
      release()
    }
  }

  /** Releases a sent piece's memory and budget. */
  #taken(piece: Uint8Array, room: number): void {
    pieceMemory.giveBack(piece)
    if (this.#released) return
    this.#takenMs = this.#host.clock.monotonicMs()
    this.#sendingBytes -= room
    this.#host.admission.sending.giveBack(room)
  }
}
