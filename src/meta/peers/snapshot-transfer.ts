/**
 * Streams a snapshot from the leader to a follower, on its own stream so that it does not delay heartbeats.
 *
 * Pieces are numbered consecutively and carry an XXH64 each. The last holds the XXH64 of all checksums, so truncation
 * is detected. The receiver checks the sender on the first piece, feeds the state machine with backpressure, and
 * replies only when everything is durable.
 */

import { concatBytes, copyBytes, equalBytes } from '../../base/bytes.ts'
import { SchemaError } from '../../base/schema.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { Hasher } from '../../ports/compute/hasher.ts'
import type { Duplex } from '../../ports/net.ts'
import { decodeMessage, encodeMessage, type SnapshotOffer } from '../../core/raft/messages.ts'
import { raftMethods, toWitness } from '../../wire/methods.ts'
import type { holdfast } from '../../wire/messages.ts'
import { IdleGuard, idleMs } from './idle-guard.ts'
import { incarnationOnWire, type LinkIdentity, classifySender } from './link-identity.ts'

const pieceBytesMax = 1024 * 1024
const sumBytes = 8
/** Pieces the receiver keeps while the state machine writes. */
const queuedPiecesMax = 4

type Piece = holdfast.v1.SnapshotPiece
type InStream = Duplex<holdfast.v1.SnapshotDone.$Properties, Piece>
type OutStream = Duplex<holdfast.v1.SnapshotPiece.$Properties, holdfast.v1.SnapshotDone>

function checksumOf(hasher: Hasher, bytes: Uint8Array): Uint8Array {
  const out = new Uint8Array(sumBytes)
  hasher.sumInto(bytes, out, 0)
  return out
}

interface SnapshotSender extends LinkIdentity {
  readonly configIndex: number
  /** True while the receiver reports an install. Its store may compact for minutes before it takes the next piece. */
  readonly isReceiverWorking?: () => boolean
  /** The snapshot has no data, so the receiver may be a witness. */
  readonly isEmpty?: boolean
}

/** Resolves when the receiver has durably installed the snapshot. Always closes the `pieces` iterator. */
export async function sendSnapshot(
  env: Env,
  self: SnapshotSender,
  address: string,
  offer: SnapshotOffer,
  pieces: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  const stream: OutStream = env.net.open(address, self.isEmpty ? toWitness(raftMethods.snapshot) : raftMethods.snapshot)
  const state = outcomeOf(env, stream, signal, self.isReceiverWorking)
  const { node: from, incarnation, clusterId, configIndex } = self
  const head = {
    clusterIncarnation: incarnationOnWire(self),
    configIndex,
    clusterId,
    from,
    incarnation,
    to: offer.to,
    term: offer.term,
    index: offer.index,
    indexTerm: offer.indexTerm,
  }
  let number = 0
  const sums: Uint8Array[] = []
  const send = async (bytes: Uint8Array, last: boolean): Promise<void> => {
    const message = number === 0 ? encodeMessage(offer) : new Uint8Array(0)
    const sum = checksumOf(env.hasher, bytes)
    if (!last) sums.push(sum)
    const ready = stream.send({ ...head, piece: number, data: bytes, sum, last, message })
    number++
    if (ready) state.progress()
    else await state.drained()
  }
  try {
    for await (const bytes of pieces) {
      if (state.over()) break
      for (let at = 0; at < bytes.length; at += pieceBytesMax) {
        if (!state.over()) await send(bytes.subarray(at, at + pieceBytesMax), false)
      }
    }
    if (!state.over()) await send(checksumOf(env.hasher, concatBytes(sums)), true)
    stream.end()
    await state.done
  } catch (error) {
    stream.destroy()
    throw error
  } finally {
    state.close()
  }
}

interface Outcome {
  /** Resolves when installed, rejects when refused or broken. */
  readonly done: Promise<void>
  over(): boolean
  /** Resets the idle timeout after a send that did not fill the stream. */
  progress(): void
  drained(): Promise<void>
  close(): void
}

function outcomeOf(env: Env, stream: OutStream, signal: AbortSignal, isWorking: (() => boolean) | undefined): Outcome {
  let over = false
  let drain: () => void = () => {}
  let settle: (error: StoreError | undefined) => void = () => {}
  const done = new Promise<void>((resolve, reject) => {
    settle = (error) => {
      if (over) return
      over = true
      drain()
      if (error === undefined) resolve()
      else reject(error)
    }
  })
  // If the sender fails first, nothing awaits `done`.
  done.catch(() => undefined)
  const abort = (): void => {
    settle(new StoreError('CANCELLED', 'send a snapshot: cancelled'))
    stream.destroy()
  }
  const guard = new IdleGuard(
    env.clock,
    () => {
      settle(new StoreError('TIMEOUT', `send a snapshot: no progress for ${idleMs} ms`))
      stream.destroy()
    },
    isWorking,
  )
  signal.addEventListener('abort', abort, { once: true })
  if (signal.aborted) abort()
  stream.onMessage((answer) => {
    settle(answer.installed ? undefined : new StoreError('UNAVAILABLE', `send a snapshot: refused: ${answer.reason}`))
  })
  stream.onDrain(() => {
    guard.progress()
    drain()
  })
  stream.onEnd(() => settle(new StoreError('UNAVAILABLE', 'send a snapshot: the receiver ended without an answer')))
  stream.onClose((error) => settle(error ?? new StoreError('UNAVAILABLE', 'send a snapshot: the stream was closed')))
  return {
    done,
    over: () => over,
    progress: () => guard.progress(),
    drained: () =>
      over
        ? Promise.resolve()
        : new Promise((resolve) => {
            drain = resolve
          }),
    close: () => {
      guard.cancel()
      signal.removeEventListener('abort', abort)
    },
  }
}

export interface SnapshotReceiver {
  readonly self: LinkIdentity
  incarnationOf(id: NodeId): string | undefined
  /** Index of the newest configuration here. */
  configIndex(): number
  /** Installs the snapshot. Must consume all pieces or throw. `abortTransfer` makes an incomplete stream throw. */
  install(
    offer: SnapshotOffer,
    pieces: AsyncIterable<Uint8Array>,
    abortTransfer: (error: StoreError) => void,
  ): Promise<void>
}

/** Serves one incoming snapshot stream until `signal` aborts. */
export function receiveSnapshot(env: Env, receiver: SnapshotReceiver, stream: InStream, signal: AbortSignal): void {
  const queue = new PieceQueue(env, stream)
  const abort = (): void => {
    queue.fail(new StoreError('SHUTTING_DOWN', 'receive a snapshot: the node is stopping'))
    stream.destroy()
  }
  signal.addEventListener('abort', abort, { once: true })
  let started = false
  const answer = (installed: boolean, reason: string): void => {
    stream.send({ installed, reason })
    stream.end()
  }
  stream.onMessage((piece) => {
    if (started) {
      queue.push(piece)
      return
    }
    started = true
    const offer = readOffer(receiver, piece)
    if (!('kind' in offer)) {
      queue.close()
      stream.destroy(offer)
      return
    }
    queue.push(piece)
    const abortTransfer = (error: StoreError): void => queue.cancel(error)
    receiver.install(offer, queue.pieces(), abortTransfer).then(
      () => answer(true, ''),
      (error: unknown) => {
        queue.fail(asStoreError(error, 'install a snapshot'))
        answer(false, asStoreError(error, 'install a snapshot').message)
      },
    )
  })
  stream.onEnd(() => queue.fail(new StoreError('UNAVAILABLE', 'receive a snapshot: the sender ended early')))
  stream.onClose((error) => {
    signal.removeEventListener('abort', abort)
    queue.fail(error ?? new StoreError('UNAVAILABLE', 'receive a snapshot: the stream was closed early'))
  })
}

function readOffer(receiver: SnapshotReceiver, piece: Piece): SnapshotOffer | StoreError {
  const standing = classifySender(receiver.self, piece, receiver.incarnationOf(piece.from), receiver.configIndex())
  if (standing instanceof StoreError) return standing
  try {
    const message = decodeMessage(piece.message, piece.from, piece.to)
    const fits =
      message.kind === 'snapshot' &&
      message.term === piece.term &&
      message.index === piece.index &&
      message.indexTerm === piece.indexTerm
    if (fits) return message
    return new StoreError(
      'INVALID_ARGUMENT',
      `receive a snapshot from ${piece.from}: the offer does not match the stream header`,
    )
  } catch (error) {
    if (!(error instanceof SchemaError)) return asStoreError(error, 'receive a snapshot')
    return new StoreError('INVALID_ARGUMENT', `receive a snapshot from ${piece.from}: ${error.message}`)
  }
}

/** Verifies received pieces and queues them for the state machine. Pauses the stream when full. */
class PieceQueue {
  readonly #env: Env
  readonly #stream: InStream
  readonly #guard: IdleGuard
  #queue: Uint8Array[] = []
  #next = 0
  /** Eight bytes per piece, so this stays small for any snapshot. */
  readonly #sums: Uint8Array[] = []
  #complete = false
  #failure: StoreError | undefined
  #wake: () => void = () => {}

  constructor(env: Env, stream: InStream) {
    this.#env = env
    this.#stream = stream
    this.#guard = new IdleGuard(
      env.clock,
      () => {
        this.cancel(new StoreError('TIMEOUT', `receive a snapshot: no progress for ${idleMs} ms`))
      },
      () => this.#queue.length > 0,
    )
  }

  push(piece: Piece): void {
    if (this.#complete || this.#failure !== undefined) return
    this.#guard.progress()
    const { hasher } = this.#env
    if (piece.piece !== this.#next || !equalBytes(checksumOf(hasher, piece.data), piece.sum)) {
      this.fail(new StoreError('CORRUPT', `receive a snapshot: piece ${this.#next} is missing or damaged`))
      return
    }
    this.#next++
    if (piece.last) {
      if (!equalBytes(piece.data, checksumOf(hasher, concatBytes(this.#sums)))) {
        this.fail(new StoreError('CORRUPT', 'receive a snapshot: the checksum over all pieces does not match'))
        return
      }
      this.#complete = true
      this.close()
    } else {
      // A slice of a Buffer would keep the whole message.
      this.#sums.push(copyBytes(piece.sum))
      this.#queue.push(piece.data)
      if (this.#queue.length >= queuedPiecesMax) this.#stream.pause()
    }
    this.#wake()
  }

  fail(error: StoreError): void {
    this.close()
    if (this.#complete) return
    this.#failure ??= error
    this.#wake()
  }

  /** Fails an incomplete transfer without waiting for the sender, which may be dead. */
  cancel(error: StoreError): void {
    if (this.#complete) return
    this.fail(error)
    this.#stream.destroy(error)
  }

  close(): void {
    this.#guard.cancel()
  }

  /** The pieces in order; throws when the transfer failed or ended early. */
  async *pieces(): AsyncGenerator<Uint8Array> {
    for (;;) {
      const bytes = this.#queue.shift()
      if (bytes !== undefined) {
        this.#guard.touch()
        this.#stream.resume()
        yield bytes
      } else if (this.#failure !== undefined) throw this.#failure
      else if (this.#complete) return
      else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
      }
    }
  }
}
