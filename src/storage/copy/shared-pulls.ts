/**
 * Reads chunks of one block for repair. All reads from one source disk share a stream, so that many requests and
 * replies leave in one system call. Each chunk is buffered whole, so no read pauses the stream for the others.
 *
 * Invariants: a read buffers no more than its chunk's length. A stream that receives nothing for `sourceTimeoutMs` is
 * closed, which fails its reads.
 */

import { IdleTimer } from '../../base/async/idle-timer.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { emptyBytes } from '../../base/bytes.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'
import { deadlineError, type Place, refusalOf, sourceTimeoutMs, type WantedChunk } from './copy-order.ts'

type PullEnv = Pick<Env, 'clock' | 'net'>

interface Read {
  readonly pieces: Uint8Array[]
  leftBytes: number
  end(error?: StoreError): void
}

const pollMs = 1000

class SharedStream {
  /** False once new reads must use another stream. */
  isReusable = true
  readonly #address: string
  readonly #stream: Duplex<holdfast.v1.ChunkRequest.$Properties, holdfast.v1.ChunkReply>
  readonly #reads = new Map<number, Read>()
  readonly #silence: IdleTimer
  readonly #retired: () => void
  #request = 0

  /** `retired` is called once, when the stream stops being reusable. */
  constructor({ net, clock }: PullEnv, address: string, retired: () => void) {
    this.#address = address
    this.#retired = retired
    this.#stream = net.open(address, storageMethods.chunks)
    this.#stream.onMessage((reply) => this.#receive(reply))
    this.#stream.onClose((error) => this.#fail(error ?? this.#error('UNAVAILABLE', 'the stream ended early')))
    let polledBytes = 0
    this.#silence = new IdleTimer(clock, {
      allowsDelay: true,
      timeoutMs: sourceTimeoutMs,
      pollMs,
      poll: () => {
        const before = polledBytes
        polledBytes = this.#stream.traffic().receivedBytes
        return polledBytes > before
      },
      onIdle: () => this.#fail(this.#error('TIMEOUT', `no data received for ${sourceTimeoutMs} ms`)),
    })
  }

  read(wanted: WantedChunk, { source }: Place, signal: AbortSignal): Promise<Uint8Array[]> {
    if (this.#reads.size === 0) this.#silence.start()
    const request = ++this.#request
    return new Promise((resolve, reject) => {
      const pieces: Uint8Array[] = []
      const end = (error?: StoreError): void => {
        unlisten()
        this.#reads.delete(request)
        if (!this.isReusable) this.retire()
        if (error === undefined) resolve(pieces)
        else reject(error)
      }
      const unlisten = onAbort(signal, () => {
        // The source drops the request when the stream closes.
        this.retire()
        end(deadlineError(wanted))
      })
      this.#reads.set(request, { pieces, leftBytes: wanted.length, end })
      const { disk, capability = emptyBytes } = source
      // A source runs more gets at once if they name a short length. It answers with the whole block.
      this.#stream.send({ request, get: { id: wanted.chunk, disk, length: 1, repair: true, capability } })
    })
  }

  /** Closes the stream as soon as it has no reads. */
  retire(): void {
    if (this.isReusable) this.#retired()
    this.isReusable = false
    if (this.#reads.size > 0) return
    this.#silence.cancel()
    this.#stream.destroy()
  }

  #receive({ request, failure, getBegin, getData }: holdfast.v1.ChunkReply): void {
    const read = this.#reads.get(request)
    if (read === undefined) return
    if (failure) {
      const { error, isReusable } = refusalOf(`copy a chunk from ${this.#address}`, this.#address, failure)
      if (!isReusable) this.retire()
      read.end(error)
    } else if (getBegin ? getBegin.length !== read.leftBytes : (getData?.data.length ?? 0) > read.leftBytes) {
      read.end(this.#error('CORRUPT', 'the source holds other bytes under this id'))
    } else if (getData && getData.data.length > 0) {
      read.pieces.push(getData.data)
      read.leftBytes -= getData.data.length
      if (read.leftBytes === 0) read.end()
    }
  }

  #fail(error: StoreError): void {
    this.retire()
    for (const read of this.#reads.values()) read.end(error)
  }

  #error(code: StoreError['code'], reason: string): StoreError {
    return new StoreError(code, `copy a chunk from ${this.#address}: ${reason}`)
  }
}

export class SharedPulls {
  readonly #env: PullEnv
  /** By disk and address, so that a healthy disk's replies do not hide the silence of a hung one. */
  readonly #streams = new Map<string, SharedStream>()

  constructor(env: PullEnv) {
    this.#env = env
  }

  /** The chunk's bytes. The caller must verify them against its root, and give them back to `pieceMemory`. */
  async read(wanted: WantedChunk, place: Place, signal: AbortSignal): Promise<Uint8Array[]> {
    const key = `${place.source.disk} ${place.address}`
    const known = this.#streams.get(key)
    try {
      if (known !== undefined) return await known.read(wanted, place, signal)
    } catch (error) {
      // The source may have closed the stream while it was idle, so retry on a new one.
      const isStale = known?.isReusable === false && asStoreError(error, 'pull').code === 'UNAVAILABLE'
      if (!isStale || signal.aborted) throw error
    }
    const stream = this.#streams.get(key) ?? new SharedStream(this.#env, place.address, () => this.#streams.delete(key))
    this.#streams.set(key, stream)
    return stream.read(wanted, place, signal)
  }

  close(): void {
    for (const stream of this.#streams.values()) stream.retire()
  }
}
