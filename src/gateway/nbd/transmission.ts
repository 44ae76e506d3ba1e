/**
 * Serves the requests of one connection concurrently.
 *
 * Invariants: a request holds its share of the memory budget from before its payload is read until its reply has left.
 * A write reaches the volume only with its whole payload.
 */

import { WaitQueue } from '../../base/async/wait-queue.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Log } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { VolumeExtent } from '../../sdk/api/volume-types.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import type { Attachment } from './exports.ts'
import type { Agreement } from './handshake.ts'
import type { NbdLimits } from './limits.ts'
import type { Link } from './link.ts'
import type { Request } from './parser.ts'
import { blockStatusChunk, commandFlags, commands, dataChunkHeader, errorChunk, simpleReply } from './protocol.ts'
import { checkRequest, type Refusal, refusalOf } from './request-checks.ts'

/** What a request costs besides its data. It also bounds the number of requests of all connections. */
const requestBytes = 4096
const extentsMax = 8192

/** The memory for the requests of all connections. */
export class MemoryBudget {
  readonly queue: WaitQueue<true> = new WaitQueue((bytes) => this.#take(bytes))
  #free: number

  constructor(bytes: number) {
    this.#free = bytes
  }

  release(bytes: number): void {
    this.#free += bytes
    this.queue.serve()
  }

  #take(bytes: number): true | undefined {
    if (bytes > this.#free) return undefined
    this.#free -= bytes
    return true
  }
}

export interface TransmissionParts {
  /** Every change is treated as if it had FUA. */
  readonly writesThrough: boolean
  readonly budget: MemoryBudget
  readonly limits: NbdLimits
  readonly log: Log
  readonly metrics?: Metrics | undefined
}

const commandLabels = new Map<number, { readonly command: string }>(
  Object.entries(commands).map(([command, number]) => [number, { command }]),
)

function costOf({ command, length }: Request): number {
  if (command === commands.read || command === commands.write) return requestBytes + length
  return requestBytes + (command === commands.blockStatus ? 8 * extentsMax : 0)
}

export class Transmission {
  /** The client has sent NBD_CMD_DISC. */
  isDisconnected = false
  readonly #link: Link
  readonly #agreement: Agreement
  readonly #volume: Attachment['volume']
  readonly #parts: TransmissionParts
  /** Cancels the requests of a client that has left. They may be waiting for the cluster, and hold shared memory. */
  readonly #limits: { readonly signal: AbortSignal }
  /** By command. A lookup by labels would format them for each request. */
  readonly #durations: (ReturnType<Metrics['histogram']> | undefined)[] = []
  /** Requests that hold memory, and how much. */
  #requests = 0
  #bytes = 0
  #unsentReplies = 0
  #sentReplies = 0
  #isReceiving = false
  #progressSeen = -1
  #isStopping = false
  #loggedCode: string | undefined
  #wake: (() => void) | undefined

  constructor(link: Link, agreement: Agreement, parts: TransmissionParts) {
    this.#link = link
    this.#agreement = agreement
    this.#volume = agreement.lease.attachment.volume
    this.#parts = parts
    const left = new AbortController()
    this.#limits = { signal: left.signal }
    link.closed.then(() => left.abort()).catch(() => undefined)
  }

  /** Settles when the client has left and its requests have ended. Rejects with a ProtocolError. */
  async run(): Promise<void> {
    try {
      await this.#receive()
    } finally {
      while (this.#requests > 0) await this.#oneEnded()
    }
  }

  /**
   * Ends the connection after the running requests. Later ones get no reply. QEMU sends those again when it has
   * reconnected, whereas it passes ESHUTDOWN on to its guest as an I/O error.
   */
  stop(): void {
    this.#isStopping = true
    if (this.#requests === 0) this.#link.end(this.#parts.limits.drainMs)
  }

  /** True if memory has waited for the client since the last call, and the client did nothing about it. */
  checkStalled(): boolean {
    const isAwaited = this.#isReceiving || this.#unsentReplies > 0
    const progress = isAwaited ? this.#sentReplies + (this.#isReceiving ? this.#link.packets : 0) : -1
    const isStalled = isAwaited && progress === this.#progressSeen
    this.#progressSeen = progress
    return isStalled
  }

  async #receive(): Promise<void> {
    const link = this.#link
    const { queue } = this.#parts.budget
    while (!link.isClosed) {
      const request = link.parser.request()
      if (request === undefined) {
        if (await link.more()) continue
        return
      }
      this.isDisconnected = request.command === commands.disconnect
      if (this.isDisconnected) return
      const refusal = checkRequest(request, this.#agreement)
      const cost = refusal === undefined ? costOf(request) : requestBytes
      while (!this.#hasRoom(cost)) await this.#oneEnded()
      if (queue.tryAcquire(cost) === undefined) await queue.wait(cost)
      this.#requests++
      this.#bytes += cost
      let payload: Buffer | undefined
      if (request.command === commands.write) {
        const isKept = refusal === undefined
        payload = this.#payload(request, isKept) ?? (await this.#awaitPayload(request, isKept))
        if (payload === undefined) return this.#release(cost)
      }
      if (this.#isStopping) this.#release(cost)
      else if (refusal === undefined) this.#serve(request, cost, payload).catch(this.#giveUp)
      else this.#refuse(request, cost, refusal)
    }
  }

  /** A request without a reply would make the client wait forever. */
  readonly #giveUp = (): void => this.#link.destroy()

  #hasRoom(cost: number): boolean {
    const { requestsPerConnection, bytesPerConnection } = this.#parts.limits
    return this.#requests === 0 || (this.#requests < requestsPerConnection && this.#bytes + cost <= bytesPerConnection)
  }

  /** The payload of a refused write is skipped, so that the next request is found. */
  #payload({ length }: Request, isKept: boolean): Buffer | undefined {
    const { parser } = this.#link
    if (isKept) return parser.bytes(length)
    return parser.skip(length) ? Buffer.alloc(0) : undefined
  }

  async #awaitPayload(request: Request, isKept: boolean): Promise<Buffer | undefined> {
    this.#isReceiving = true
    const payload = await this.#link.read(() => this.#payload(request, isKept))
    this.#isReceiving = false
    return payload
  }

  async #serve(request: Request, cost: number, payload: Buffer | undefined): Promise<void> {
    const { command, flags, offset, length } = request
    const volume = this.#volume
    const limits = this.#limits
    const { metrics } = this.#parts
    const startMs = performance.now()
    try {
      if (command === commands.read) {
        const data = await volume.read(offset, length, limits)
        metrics?.count('holdfast_nbd_read_bytes_total', length)
        const head = this.#agreement.isStructured ? dataChunkHeader(request, offset, length) : simpleReply(request, 0)
        return this.#reply(cost, head, length === 0 ? undefined : data)
      }
      if (command === commands.blockStatus)
        return this.#reply(cost, blockStatusChunk(request, await this.#map(request)))
      if (length > 0)
        await (payload === undefined ? volume.trim(offset, length, limits) : volume.write(offset, payload, limits))
      if (payload !== undefined) pieceMemory.giveBack(payload)
      if (command === commands.flush || (flags & commandFlags.fua) !== 0 || this.#parts.writesThrough)
        await volume.flush(limits)
      if (payload !== undefined) metrics?.count('holdfast_nbd_written_bytes_total', length)
      this.#reply(cost, simpleReply(request, 0))
    } catch (error) {
      const failure = asStoreError(error, `a request to volume ${volume.name}`)
      if (failure.code !== this.#loggedCode && !limits.signal.aborted) {
        this.#parts.log.warn('nbd request failed', { volume: volume.name, reason: failure.message })
      }
      this.#loggedCode = failure.code
      if (!limits.signal.aborted) metrics?.count('holdfast_nbd_errors_total', 1, { code: failure.code })
      this.#refuse(request, cost, refusalOf(failure))
    } finally {
      this.#durations[command] ??= metrics?.histogram('holdfast_nbd_request_seconds', commandLabels.get(command))
      this.#durations[command]?.observe((performance.now() - startMs) / 1000)
    }
  }

  async #map({ flags, offset, length }: Request): Promise<VolumeExtent[]> {
    const extents = await this.#volume.extents(offset, length, this.#limits)
    return extents.slice(0, (flags & commandFlags.requestOne) === 0 ? extentsMax : 1)
  }

  #refuse(request: Request, cost: number, { error, message }: Refusal): void {
    this.#reply(cost, this.#agreement.isStructured ? errorChunk(request, error, message) : simpleReply(request, error))
  }

  #reply(cost: number, head: Buffer, body?: Uint8Array): void {
    this.#unsentReplies++
    this.#link.send(head, body, () => {
      this.#unsentReplies--
      this.#sentReplies++
      if (body !== undefined && !this.#link.isClosed) pieceMemory.giveBack(body)
      this.#release(cost)
    })
  }

  #release(cost: number): void {
    this.#requests--
    this.#bytes -= cost
    this.#parts.budget.release(cost)
    if (this.#isStopping) this.stop()
    const wake = this.#wake
    this.#wake = undefined
    wake?.()
  }

  #oneEnded(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}
