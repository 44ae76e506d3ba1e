/**
 * One long-lived Chunks stream per storage node, with many puts and gets in flight on it. One that nobody used for a minute is
 * closed and opened anew when it is needed: a node takes so many streams and no more, and most clients rest most of the time.
 *
 * Puts wait in a line and are sent frame by frame while the stream takes them; the line is bounded by the callers' byte
 * budget. Gets are never paused: a caller asks only for bytes that it has room for, so one slow reader does not hold up
 * the others on the stream.
 *
 * Invariants: every operation settles once: by its answer, its signal, or the end of the stream. A stream that has work
 * and shows no sign of life for `stallMs` is broken with TIMEOUT; so ends a put that is not answered `answerMs` after its
 * last byte arrived, on a node that answers others (one of its disks hangs). Bytes that move are a sign of life: on a slow line a
 * chunk takes longer than a node may be silent. Without the lane no node says what has come: then it gets the time of a slow line.
 */

import { IdleTimer } from '../../base/async/idle-timer.ts'
import { PassingMap } from '../../base/churn-map.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'
import { preferHosts } from './addresses.ts'
import { Lapses } from '../call/timeout-queue.ts'
import { answerMs, type PutAnnounced, PutLine } from './send-queue.ts'
import { ReadPace } from './read-policy.ts'
import { errorOfFailure } from '../call/remote-errors.ts'
import type { Target } from './target.ts'
import type { Trace } from '../call/trace.ts'

export interface PutFields {
  readonly id: number
  readonly lease: number
  readonly blockSums: Uint8Array
  readonly root: Uint8Array
  /** Of the operation that it is part of. */
  readonly trace: Trace
}

export interface GetFields {
  readonly id: number
  readonly offset: number
  /** Bytes from offset, at least 1. */
  readonly length: number
  readonly trace: Trace
  /** What is good in a bad copy will do. */
  readonly damaged?: boolean
}

/** Receives a get. Throwing from `begin` or `piece` ends the get with that error. */
export interface GetReceiver {
  begin(begin: holdfast.v1.GetBegin): void
  /** True when this was the last expected frame. The bytes are a view on the receive buffer. */
  piece(bytes: Uint8Array): boolean
  /** Nothing more comes. Called at most once, never from within `get`, and not after the last frame or a cancel. */
  failed(error: StoreError): void
}

/** Told of one put: one of both, once, never from within `put` and not after a cancel. */
export interface PutReceiver {
  /** It is durable there. */
  stored(done: holdfast.v1.PutDone): void
  failed(error: StoreError): void
}

const stallMs = 3_000
const idleMs = 60_000
/**
 * What was sent is taken to arrive at this rate at least, where the node does not say what it has. One that hangs meanwhile is left
 * later, at the latest by the connection's own keepalive; copies that are late go to other disks long before (sdk/write/write-policy.ts).
 */
const lineBytesPerMs = 128

interface Operation {
  onReply(reply: holdfast.v1.ChunkReply): void
  fail(error: StoreError): void
}

type ChunkStream = Duplex<holdfast.v1.ChunkRequest.$Properties, holdfast.v1.ChunkReply>

/** The stream to one address. */
class NodeLink {
  readonly address: string
  readonly #stream: ChunkStream
  readonly #operations = new PassingMap<number, Operation>()
  readonly #puts: PutLine
  #nextRequest = 1
  #closed: StoreError | undefined
  readonly #silence: IdleTimer
  #receivedBytes = 0
  /** Of what was sent, what must be there by now; and when that was looked at. */
  #arrivedBytes = 0
  #lookedMs = 0
  readonly #clock: Env['clock']
  readonly #idle: Lapses<NodeLink>
  answered = false

  /** `idle` watches it while it has no operation. */
  constructor(env: Env, address: string, idle: Lapses<NodeLink>) {
    this.address = address
    this.#clock = env.clock
    this.#idle = idle
    this.#puts = new PutLine(
      env.clock,
      (message) => this.#stream.send(message),
      () => this.#stream.traffic().sentBytes ?? 0,
      (request) => this.#late(request),
    )
    this.#silence = new IdleTimer(env.clock, {
      timeoutMs: stallMs,
      pauseMs: 1_000,
      pollMs: 500,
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

  get closed(): boolean {
    return this.#closed !== undefined
  }

  /** All that came by it so far, parts of messages too where that can be told. */
  get receivedBytes(): number {
    return this.#stream.traffic().receivedBytes
  }

  #onReply(reply: holdfast.v1.ChunkReply): void {
    this.answered = true
    this.#silence.touch()
    const operation = this.#operations.get(reply.request)
    if (operation === undefined) return // given up before its answer came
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

  /** True when bytes came since the last look, if only those by which the node says what it has got, or may be on their way yet. */
  #moves(): boolean {
    const { receivedBytes, sentBytes = 0, takenBytes } = this.#stream.traffic()
    const nowMs = this.#clock.monotonicMs()
    const assumedBytes = Math.min(sentBytes, this.#arrivedBytes + lineBytesPerMs * (nowMs - this.#lookedMs))
    const arrivedBytes = takenBytes ?? assumedBytes
    this.#puts.taken(arrivedBytes)
    const moves = receivedBytes !== this.#receivedBytes || arrivedBytes > this.#arrivedBytes
    this.#receivedBytes = receivedBytes
    this.#arrivedBytes = arrivedBytes
    this.#lookedMs = nowMs
    return moves
  }

  #silent(): void {
    const error = new StoreError(
      'TIMEOUT',
      `storage node at ${this.address} is silent for ${stallMs} ms: another one is used`,
    )
    this.#fail(error)
    this.#stream.destroy(error)
  }

  #begin(operation: Operation): number {
    if (this.#operations.size === 0) {
      this.#idle.forget(this)
      this.#silence.start()
      this.#lookedMs = this.#clock.monotonicMs()
    }
    const request = this.#nextRequest++
    this.#operations.set(request, operation)
    return request
  }

  /** A put went out and has no answer, while the node may well answer others. */
  #late(request: number): void {
    const operation = this.#operations.get(request)
    const late = `storage node at ${this.address} did not answer a put for ${answerMs} ms: another one is used`
    this.#stream.send({ request, cancel: {} })
    operation?.fail(new StoreError('TIMEOUT', late))
  }

  /** Sends a put when its turn comes; gives the number to cancel it by. */
  put(begin: PutAnnounced, bytes: Uint8Array, operation: Operation): number {
    const request = this.#begin(operation)
    this.#puts.push(request, begin, bytes)
    return request
  }

  /** The node takes short chunks in one message with their announcement. */
  joinPuts(): void {
    this.#puts.joins = true
  }

  /** Sends a get; gives the number to cancel it by. Without a promise and a timer of its own: gets are small and many. */
  get(fields: holdfast.v1.Get.$Properties, operation: Operation): number {
    const request = this.#begin(operation)
    this.#stream.send({ request, get: fields })
    return request
  }

  /** Forgets an operation that is over. */
  settle(request: number): void {
    if (!this.#operations.delete(request)) return
    this.#puts.over(request)
    if (this.#operations.size > 0) return
    this.#idle.watch(this)
  }

  /** Gives an operation up; the node stops working for it. */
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

/** One operation, on whichever of its node's addresses can be reached. */
abstract class Asking implements Operation {
  readonly #streams: ChunkStreams
  readonly #target: Target
  readonly #receiver: { failed(error: StoreError): void }
  #link: NodeLink | undefined
  #request = 0
  #tried = 0
  #cancelled = false

  constructor(streams: ChunkStreams, target: Target, receiver: { failed(error: StoreError): void }) {
    this.#streams = streams
    this.#target = target
    this.#receiver = receiver
  }

  /** Sends it on `link`; gives its number there. */
  protected abstract send(link: NodeLink): number

  abstract onReply(reply: holdfast.v1.ChunkReply): void

  start(): this {
    this.#tried++
    try {
      this.#link = this.#streams.linkOf(this.#target)
      this.#request = this.send(this.#link)
    } catch (error) {
      const failure = asStoreError(error, `use storage node ${this.#target.node}`)
      const tell = (): void => {
        if (!this.#cancelled) this.#receiver.failed(failure)
      }
      Promise.resolve().then(tell, tell)
    }
    return this
  }

  /** The answer is complete; gives the link that it came by. */
  protected answered(): NodeLink {
    const link = this.#link as NodeLink
    link.settle(this.#request)
    return link
  }

  fail(error: StoreError): void {
    const link = this.answered()
    const reached = link.answered || error.code !== 'UNAVAILABLE'
    if (reached || this.#tried >= this.#target.addresses.length) this.#receiver.failed(error)
    else {
      this.#streams.unreachable(this.#target, link)
      this.start()
    }
  }

  /** What came so far by the stream that it goes on. */
  get lineBytes(): number {
    return this.#link?.receivedBytes ?? 0
  }

  cancel(): void {
    this.#cancelled = true
    this.#link?.cancel(this.#request)
  }
}

class Reading extends Asking {
  readonly #fields: holdfast.v1.Get.$Properties
  readonly #receiver: GetReceiver

  constructor(streams: ChunkStreams, target: Target, fields: GetFields, receiver: GetReceiver) {
    super(streams, target, receiver)
    const { id, offset, length, trace, damaged = false } = fields
    this.#fields = { id, offset, length, disk: target.disk, trace: trace.number, traceContext: trace.context, damaged }
    this.#receiver = receiver
  }

  protected send(link: NodeLink): number {
    return link.get(this.#fields, this)
  }

  onReply(reply: holdfast.v1.ChunkReply): void {
    const { getBegin, getData } = reply
    if (getBegin) this.#receiver.begin(getBegin)
    else if (getData && this.#receiver.piece(getData.data)) this.answered()
  }
}

class Storing extends Asking {
  readonly #begin: PutAnnounced
  readonly #bytes: Uint8Array
  readonly #receiver: PutReceiver

  constructor(streams: ChunkStreams, target: Target, fields: PutFields, bytes: Uint8Array, receiver: PutReceiver) {
    super(streams, target, receiver)
    // Field by field: what V8 makes of a spread with more behind it takes eight times as long to encode.
    const { id, lease, blockSums, root, trace } = fields
    const { number, context } = trace
    const { length } = bytes
    const { disk } = target
    this.#begin = { id, length, disk, lease, blockSums, root, trace: number, traceContext: context }
    this.#bytes = bytes
    this.#receiver = receiver
  }

  protected send(link: NodeLink): number {
    return link.put(this.#begin, this.#bytes, this)
  }

  onReply({ putDone }: holdfast.v1.ChunkReply): void {
    if (!putDone) return
    const link = this.answered()
    if (putDone.takesData) link.joinPuts()
    this.#receiver.stored(putDone)
  }
}

/** All streams of one client. */
export class ChunkStreams {
  /** How reads of these streams go. */
  readonly pace: ReadPace
  readonly #env: Env
  readonly #hosts: ReadonlySet<string>
  readonly #links = new Map<string, NodeLink>()
  readonly #idle: Lapses<NodeLink>
  /** Which of a node's addresses works, by node id. */
  readonly #choice = new Map<string, number>()
  #closed = false

  /**
   * `hosts`: hosts of the addresses that the client was given; such addresses of a node are tried first. `zone`: where the
   * client is, if that is known.
   */
  constructor(env: Env, hosts: ReadonlySet<string> = new Set(), zone = '') {
    this.#env = env
    this.pace = new ReadPace(env, zone)
    this.#hosts = hosts
    this.#idle = new Lapses<NodeLink>(
      env.clock,
      () => idleMs,
      (link) => {
        link.close()
        if (this.#links.get(link.address) === link) this.#links.delete(link.address)
      },
    )
  }

  /** The address of the node that is in use; empty when it has none. */
  addressOf(target: Target): string {
    const { addresses } = target
    const at = (this.#choice.get(target.node) ?? 0) % Math.max(1, addresses.length)
    const address = addresses.length < 2 ? addresses[0] : preferHosts(addresses, this.#hosts)[at]
    return address ?? ''
  }

  /** The stream to the address of the node that is in use. */
  linkOf(target: Target): NodeLink {
    if (this.#closed) throw new StoreError('CANCELLED', 'the connection was closed by the caller')
    const address = this.addressOf(target)
    if (address === '') {
      throw new StoreError('UNAVAILABLE', `storage node ${target.node} has no address: wait until it registers again`)
    }
    const known = this.#links.get(address)
    if (known !== undefined && !known.closed) return known
    const link = new NodeLink(this.#env, address, this.#idle)
    this.#links.set(address, link)
    return link
  }

  /** The address of `link` was never reached: the node's next one is used, unless another call moved on already. */
  unreachable(target: Target, link: NodeLink): void {
    if (this.addressOf(target) !== link.address) return
    this.#choice.set(target.node, (this.#choice.get(target.node) ?? 0) + 1)
  }

  /** Stores one chunk on one disk; gives how to give it up. The bytes must not change before it is over. */
  put(target: Target, fields: PutFields, bytes: Uint8Array, receiver: PutReceiver): { cancel(): void } {
    return new Storing(this, target, fields, bytes, receiver).start()
  }

  /** Asks one disk for a part of one chunk; gives how to give it up. */
  get(target: Target, fields: GetFields, receiver: GetReceiver): { cancel(): void; readonly lineBytes: number } {
    return new Reading(this, target, fields, receiver).start()
  }

  close(): void {
    this.#closed = true
    this.pace.close()
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
    this.#idle.close()
  }
}
