/**
 * The Chunks stream to one address.
 *
 * Puts are queued (send-queue.ts). Gets are never paused: callers request only bytes that they have budget for, so a
 * slow reader does not block the stream.
 *
 * Invariants: every operation settles once, by its reply, its signal or the end of the stream. A busy stream without
 * activity for `stallMs` fails with TIMEOUT. Moving bytes count as activity, because a chunk may take longer than that
 * on a slow link. Only the lane protocol reports received bytes; over gRPC a slow link is assumed.
 */

import { IdleTimer } from '../../base/async/idle-timer.ts'
import { ChurnMap } from '../../base/churn-map.ts'
import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { hasHostName } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'
import { errorOfFailure } from '../call/remote-errors.ts'
import type { TimeoutQueue } from '../call/timeout-queue.ts'
import type { WanLink } from '../wan/wan-link.ts'
import { answerMs, type PutAnnounced, SendQueue } from './send-queue.ts'
import { LinkSpeed, Transfers } from './transfers.ts'

const stallMs = 3_000
const shortFrameBytes = 128 * 1024
/** An unused link is not used again if its last requests have had no reply for this long. TCP may be in a long backoff. */
const unansweredMs = 1_500
/**
 * Assumed minimum link rate when the node does not report received bytes. It delays detecting a hung node, at most
 * until the connection's keepalive fires. Slow replicas are replaced much sooner (write/replicas/write-policy.ts).
 */
const linkBytesPerMs = 128
/** Between sites, a false timeout sends whole chunks again. A node aborts a stalled put after 10 s. */
const wanLimits = { stallMs: 8_000, linkBytesPerMs: 8 }

export interface Operation {
  onReply(reply: holdfast.v1.ChunkReply): void
  fail(error: StoreError): void
}

type ChunkStream = Duplex<holdfast.v1.ChunkRequest.$Properties, holdfast.v1.ChunkReply>

export class NodeLink {
  readonly address: string
  readonly transfers: Transfers
  readonly #stream: ChunkStream
  readonly #operations = new ChurnMap<number, Operation>()
  readonly #puts: SendQueue
  #nextRequest = 1
  #closed: StoreError | undefined
  readonly #silence: IdleTimer
  #receivedBytes = 0
  /** Sent bytes that should have arrived, as of the last poll. */
  #arrivedBytes = 0
  #polledMs = 0
  readonly #clock: Env['clock']
  readonly #idle: TimeoutQueue<NodeLink>
  readonly #limits: typeof wanLimits
  #hasServed = false
  #isRetired = false
  /** When the first request after the last reply began. */
  #askedMs: number | undefined
  answered = false

  /** `idle` watches the link while it has no operations. */
  constructor(
    env: Env,
    address: string,
    idle: TimeoutQueue<NodeLink>,
    wan: WanLink | undefined,
    speed: LinkSpeed = new LinkSpeed(),
  ) {
    this.#limits = wan === undefined ? { stallMs, linkBytesPerMs } : wanLimits
    this.address = address
    this.#clock = env.clock
    this.transfers = new Transfers(env.clock, speed)
    this.#idle = idle
    this.#puts = new SendQueue(
      env.clock,
      (message) => this.#stream.send(message),
      () => this.#stream.traffic().sentBytes ?? 0,
      (request) => this.#late(request),
      wan?.sent,
    )
    this.#silence = new IdleTimer(env.clock, {
      timeoutMs: this.#limits.stallMs,
      pauseMs: 1_000,
      pollMs: 500,
      allowsDelay: true,
      poll: () => this.#moves(),
      isWaiting: () => this.#operations.size > 0,
      onIdle: () => this.#silent(),
    })
    this.#stream = env.net.open(address, storageMethods.chunks)
    this.#stream.onMessage((reply) => this.#onReply(reply))
    this.#stream.onDrain(() => {
      this.#silence.touch()
      this.#puts.drained()
    })
    this.#stream.onEnd(() => this.#stream.end())
    this.#stream.onClose((error) => {
      this.#fail(
        error ?? new StoreError('UNAVAILABLE', `storage node at ${address} closed the stream: another replica is used`),
      )
    })
  }

  get takesOperations(): boolean {
    return this.#closed === undefined && !this.#isRetired
  }

  closeIfStale(): void {
    if (this.#operations.size > 0 || this.#askedMs === undefined) return
    if (this.#clock.monotonicMs() - this.#askedMs >= unansweredMs + allowanceMs(this.#clock)) this.#silent()
  }

  /** Total bytes received, including partial messages if the transport reports them. */
  get receivedBytes(): number {
    return this.#stream.traffic().receivedBytes
  }

  #onReply(reply: holdfast.v1.ChunkReply): void {
    this.answered = true
    this.#askedMs = undefined
    this.#silence.touch()
    if (!reply.failure) this.#hasServed = true
    // An outdated DNS answer may have led to another node. The next stream looks the name up again.
    else if (reply.failure.code === 'NOT_FOUND' && !this.#hasServed) this.#isRetired = hasHostName(this.address)
    const operation = this.#operations.get(reply.request)
    if (operation === undefined) return // cancelled or timed out
    if (reply.pullProgress || reply.putProgress) {
      this.#puts.progressed(reply.request)
      this.transfers.progressed(reply.request, reply.putProgress?.isComplete === true)
      return
    }
    if (reply.putDone) this.#arrivedBytes = Math.max(this.#arrivedBytes, this.#puts.endOf(reply.request))
    try {
      if (reply.failure !== null && reply.failure !== undefined) operation.fail(errorOfFailure(reply.failure))
      else operation.onReply(reply)
    } catch (error) {
      this.#stream.send({ request: reply.request, cancel: {} })
      operation.fail(asStoreError(error, `read from ${this.address}`))
    }
  }

  #fail(error: StoreError): void {
    if (this.#closed !== undefined) return
    this.#closed = error
    this.#silence.cancel()
    this.#puts.close()
    for (const operation of this.#operations.values()) operation.fail(error)
  }

  /** True when any bytes arrived since the last poll, or sent bytes may still be in transit. */
  #moves(): boolean {
    const { receivedBytes, sentBytes = 0, takenBytes } = this.#stream.traffic()
    const nowMs = this.#clock.monotonicMs()
    const assumedBytes = Math.min(
      sentBytes,
      this.#arrivedBytes + this.#limits.linkBytesPerMs * (nowMs - this.#polledMs),
    )
    const arrivedBytes = takenBytes ?? assumedBytes
    this.#puts.taken(arrivedBytes)
    const moves = receivedBytes !== this.#receivedBytes || arrivedBytes > this.#arrivedBytes
    this.#receivedBytes = receivedBytes
    this.#arrivedBytes = arrivedBytes
    this.#polledMs = nowMs
    return moves || (takenBytes === undefined && this.#puts.isPaced)
  }

  #silent(): void {
    const error = new StoreError(
      'TIMEOUT',
      `storage node at ${this.address} is silent for ${this.#limits.stallMs} ms: trying another node`,
    )
    this.#fail(error)
    this.#stream.destroy(error)
  }

  #begin(operation: Operation): number {
    if (this.#operations.size === 0) {
      this.#idle.forget(this)
      this.#silence.start()
      this.#polledMs = this.#clock.monotonicMs()
    }
    this.#askedMs ??= this.#clock.monotonicMs()
    const request = this.#nextRequest++
    this.#operations.set(request, operation)
    return request
  }

  /** Times out an unanswered put. The node may still be answering others, for example if one disk hangs. */
  #late(request: number): void {
    const operation = this.#operations.get(request)
    const late = `storage node at ${this.address} did not answer a put for ${answerMs} ms: trying another node`
    this.#stream.send({ request, cancel: {} })
    operation?.fail(new StoreError('TIMEOUT', late))
  }

  /** Queues a put and returns its request id. */
  put(begin: PutAnnounced, bytes: Uint8Array, operation: Operation): number {
    const request = this.#begin(operation)
    this.#puts.push(request, begin, bytes)
    return request
  }

  /** Records that the node accepts small chunks inline in PutBegin. */
  joinPuts(): void {
    this.#puts.joins = true
  }

  /** A node reports progress for each frame, and a whole one may take longer on a full link than the client waits. */
  shortenFrames(): void {
    this.#puts.frameBytes = shortFrameBytes
  }

  /** Sends a get and returns its request id. Gets are small and frequent, so they have no promise or timer. */
  get(fields: holdfast.v1.Get.$Properties, operation: Operation): number {
    const request = this.#begin(operation)
    this.#stream.send({ request, get: fields })
    return request
  }

  settle(request: number): void {
    if (!this.#operations.delete(request)) return
    this.#puts.over(request)
    this.transfers.over(request)
    if (this.#operations.size > 0) return
    this.#idle.watch(this)
    if (this.#isRetired) this.close()
  }

  /** Cancels an operation, on the node too. */
  cancel(request: number): void {
    if (!this.#operations.has(request)) return
    this.settle(request)
    if (this.#closed === undefined) this.#stream.send({ request, cancel: {} })
  }

  close(): void {
    const error = new StoreError('CANCELLED', `the stream to ${this.address} was closed by the caller`)
    this.#fail(error)
    this.#stream.destroy(error)
  }
}
