/**
 * Copies one chunk from another node for repair. The target pulls, verifies and fsyncs before it reports success.
 *
 * The source's root and length must match the command, its block checksums must hash to that root, and the engine
 * verifies every block. So a source can delay a copy but never corrupt it. After a failure, a wrong answer or a timeout
 * the next source is tried. Sources without an intact replica are reported, because meta still counts one there. If no
 * source is intact, block-salvage.ts combines their good blocks.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import type { holdfast } from '../../wire/messages.ts'
import {
  type CopyOrder,
  type CopySource,
  checkSums,
  deadlineError,
  lacksReplica,
  type Place,
  refusalOf,
  sourceTimeoutMs,
} from './copy-order.ts'
import { salvageBlocks } from './block-salvage.ts'
import type { PullStream, PullStreams } from './pull-streams.ts'
import type { ChunkWriter, DiskEngine } from '../types.ts'

export interface CopyDone {
  readonly bytes: number
  /** The source disk; 0 if the chunk was already here or came from several. */
  readonly source: number
  /** Source disks without an intact replica. */
  readonly without: readonly number[]
}

type ChunkReply = holdfast.v1.ChunkReply

/** One pull from one address. Resolves when the chunk is durable. */
class Pull {
  readonly #env: Env
  readonly #engine: DiskEngine
  readonly #order: CopyOrder
  readonly #doing: string
  readonly #streams: PullStreams
  readonly #stream: PullStream
  readonly #stop = new AbortController()
  readonly #resolve: () => void
  readonly #reject: (error: StoreError) => void
  #timer: Timer
  #writer: ChunkWriter | undefined
  #received = 0
  #begun = false
  #over = false

  constructor(
    env: Env,
    engine: DiskEngine,
    order: CopyOrder,
    from: { streams: PullStreams; stream: PullStream },
    settle: Settle,
  ) {
    this.#env = env
    this.#streams = from.streams
    this.#stream = from.stream
    this.#engine = engine
    this.#order = order
    this.#doing = `copy chunk ${order.chunk} from ${from.stream.address}`
    this.#resolve = settle.resolve
    this.#reject = settle.reject
    this.#timer = this.#arm()
  }

  start(source: CopySource): void {
    this.#stream.get(this.#order.chunk, source, {
      message: (message) => this.#receive(message),
      closed: (error) => this.fail(error ?? new StoreError('UNAVAILABLE', `${this.#doing}: the stream ended early`)),
    })
  }

  /** `answered`: the source has finished its reply, so the stream can be reused. */
  fail(error: unknown, answered = false): void {
    if (this.#over) return
    this.#finish(answered)
    this.#stop.abort()
    this.#writer?.abort()
    this.#reject(asStoreError(error, this.#doing))
  }

  #arm(): Timer {
    const { receivedBytes } = this.#stream
    return this.#env.clock.after(sourceTimeoutMs, () => {
      // Between sites one frame may take longer, so any bytes count as progress. The command's deadline still applies.
      if (this.#stream.receivedBytes > receivedBytes) this.#timer = this.#arm()
      else this.fail(new StoreError('TIMEOUT', `${this.#doing}: no data received for ${sourceTimeoutMs} ms`))
    })
  }

  #finish(answered: boolean): void {
    this.#over = true
    this.#timer.cancel()
    if (answered) this.#streams.giveBack(this.#stream)
    else this.#stream.destroy()
  }

  #receive(message: ChunkReply): void {
    if (this.#over) return
    this.#timer.cancel()
    this.#timer = this.#arm()
    try {
      if (message.failure) this.#refused(message.failure)
      else if (message.getBegin) this.#begin(message.getBegin)
      else if (message.getData) this.#take(message.getData.data)
    } catch (error) {
      this.fail(error)
    }
  }

  #refused(failure: holdfast.v1.Failure): void {
    const { error, isReusable } = refusalOf(this.#doing, this.#stream.address, failure)
    this.fail(error, isReusable)
  }

  #begin(message: holdfast.v1.GetBegin): void {
    const order = this.#order
    if (this.#begun) throw new StoreError('CORRUPT', `${this.#doing}: the source sent the chunk header twice`)
    this.#begun = true
    checkSums(this.#env, order, message)
    const blockSums = message.blockSums.slice()
    const request = {
      id: order.chunk,
      length: order.length,
      lease: 0,
      blockSums,
      root: order.root,
      replace: order.replace,
      freesSpace: order.freesSpace === true,
      unhurried: true,
    }
    // Stop the source's timeout while waiting for local arena space.
    this.#stream.pause()
    this.#timer.cancel()
    this.#engine.beginPut(request, this.#stop.signal).then(
      (writer) => {
        if (this.#over) {
          writer.abort()
          return
        }
        this.#writer = writer
        this.#timer = this.#arm()
        this.#stream.resume()
      },
      (error: unknown) => this.fail(error),
    )
  }

  #take(bytes: Uint8Array): void {
    const writer = this.#writer
    if (writer === undefined)
      throw new StoreError('CORRUPT', `${this.#doing}: the source sent data before the chunk header`)
    writer.write(bytes)
    this.#received += bytes.length
    pieceMemory.giveBack(bytes)
    if (this.#received < this.#order.length) return
    // From here on the engine owns the writer: an abort can no longer undo it.
    this.#writer = undefined
    this.#finish(true)
    writer.commit().then(
      () => this.#resolve(),
      (error: unknown) => this.#reject(asStoreError(error, this.#doing)),
    )
  }
}

interface Settle {
  readonly resolve: () => void
  readonly reject: (error: StoreError) => void
}

export interface CopyParts {
  readonly env: Env
  readonly engine: DiskEngine
  readonly streams: PullStreams
}

async function pullOver(
  { env, engine, streams }: CopyParts,
  order: CopyOrder,
  source: CopySource,
  stream: PullStream,
  signal: AbortSignal,
): Promise<void> {
  let onAbort = (): void => undefined
  try {
    await new Promise<void>((resolve, reject) => {
      const running = new Pull(env, engine, order, { streams, stream }, { resolve, reject })
      onAbort = () => running.fail(deadlineError(order))
      signal.addEventListener('abort', onAbort)
      running.start(source)
    })
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}

async function pullSmall(
  { engine, streams }: CopyParts,
  order: CopyOrder,
  place: Place,
  signal: AbortSignal,
): Promise<void> {
  const { chunk: id, length, root, replace, freesSpace = false } = order
  const pieces = await streams.shared.read(order, place, signal)
  // The engine stores the bytes only if they have this root.
  const request = { id, length, lease: 0, root, replace, freesSpace, unhurried: true }
  const writer = await engine.beginPut(request, signal).catch((error: unknown) => {
    throw signal.aborted ? deadlineError(order) : error
  })
  if (signal.aborted) {
    writer.abort()
    throw deadlineError(order)
  }
  for (const piece of pieces) {
    writer.write(piece)
    pieceMemory.giveBack(piece)
  }
  await writer.commit()
}

async function pull(
  parts: CopyParts,
  order: CopyOrder,
  source: CopySource,
  address: string,
  signal: AbortSignal,
): Promise<void> {
  if (signal.aborted) throw deadlineError(order)
  if (order.length <= limits.blockBytes) return pullSmall(parts, order, { source, address }, signal)
  const stream = parts.streams.take(address)
  try {
    await pullOver(parts, order, source, stream, signal)
  } catch (error) {
    // The source may have closed the stream while it was idle, so retry on a new one.
    const isStale = stream.mayBeStale && asStoreError(error, 'pull').code === 'UNAVAILABLE'
    if (!isStale || signal.aborted) throw error
    await pullOver(parts, order, source, parts.streams.take(address, true), signal)
  }
}

/** Errors of this disk, for which another source is no remedy. */
function isOwnFault(error: StoreError): boolean {
  return error.code === 'NO_SPACE' || error.code === 'DISK_FAILED' || error.code === 'CONFLICT'
}

/** True if the disk already has an intact replica. */
export async function isAlreadyStored(engine: DiskEngine, { chunk, root, replace }: CopyOrder): Promise<boolean> {
  if (replace || (await engine.missing([chunk], [root])).length > 0) return false
  return (await engine.verify(chunk, root)) === 'intact'
}

/**
 * Copies the chunk from the first source that can supply it, unless it is already here. Rejects with NOT_FOUND or
 * CORRUPT if any source lacks it, otherwise with the last source's error. NO_SPACE, DISK_FAILED, CONFLICT and TIMEOUT
 * (`signal` aborted) end the attempt at once.
 */
export async function copyChunk(parts: CopyParts, order: CopyOrder, signal: AbortSignal): Promise<CopyDone> {
  if (await isAlreadyStored(parts.engine, order)) return { bytes: 0, source: 0, without: [] }
  let last = new StoreError('UNAVAILABLE', `copy chunk ${order.chunk}: the order names no source`)
  let told: StoreError | undefined
  const without: number[] = []
  for (const source of order.sources) {
    // Try all addresses before concluding: one may lead to another node.
    let lacking: StoreError | undefined
    for (const address of source.addresses) {
      try {
        await pull(parts, order, source, address, signal)
        return { bytes: order.length, source: source.disk, without }
      } catch (error) {
        last = asStoreError(error, `copy chunk ${order.chunk}`)
        parts.env.log.info('copy source failed', {
          chunk: order.chunk,
          node: source.node,
          address,
          code: last.code,
          reason: last.message,
        })
        if (signal.aborted || isOwnFault(last)) throw last
        if (lacksReplica(last.code)) lacking = last
      }
    }
    if (lacking !== undefined) without.push(source.disk)
    told = lacking ?? told
  }
  if (told === undefined || !(await salvageBlocks(parts, order, signal))) throw told ?? last
  return { bytes: order.length, source: 0, without }
}
