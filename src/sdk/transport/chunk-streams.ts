/**
 * One long-lived Chunks stream per storage node, multiplexing puts and gets. A stream that is idle for a minute is
 * closed and reopened on demand, because nodes limit their streams and most clients are mostly idle.
 *
 * Puts are queued (send-queue.ts). Gets are never paused: callers request only bytes that they have budget for, so a
 * slow reader does not block the stream.
 *
 * Invariants: every operation settles once, by its reply, its signal or the end of the stream. A busy stream without
 * activity for `stallMs` fails with TIMEOUT. Moving bytes count as activity, because a chunk may take longer than that
 * on a slow link. Only the lane protocol reports received bytes; over gRPC a slow link is assumed.
 */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { IdleTimer } from '../../base/async/idle-timer.ts'
import { emptyBytes } from '../../base/bytes.ts'
import { ChurnMap } from '../../base/churn-map.ts'
import { hasHostName } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'
import { preferHosts } from './addresses.ts'
import { type Capabilities, needsRenewal, renewalDelayMs } from './capabilities.ts'
import { TimeoutQueue } from '../call/timeout-queue.ts'
import { answerMs, type PutAnnounced, SendQueue } from './send-queue.ts'
import { ReadPolicy } from './read-policy.ts'
import { errorOfFailure } from '../call/remote-errors.ts'
import type { Target } from './target.ts'
import type { Trace } from '../call/trace.ts'
import { PacedReads } from '../wan/paced-reads.ts'
import type { WanLink } from '../wan/wan-link.ts'

export interface PutFields {
  readonly id: number
  readonly lease: number
  readonly blockSums: Uint8Array
  readonly root: Uint8Array
  readonly trace: Trace
  /** Those of the lease. The put renews them when the node asks for that. */
  readonly capabilities?: Capabilities | undefined
  readonly freesSpace?: boolean | undefined
  /** The node pulls the chunk from `source`, and the put has no bytes. */
  readonly pull?: { readonly source: Target; readonly length: number }
}

export interface GetFields {
  readonly id: number
  readonly offset: number
  /** Bytes from offset, at least 1. */
  readonly length: number
  readonly trace: Trace
  /** Allows reading the intact blocks of a corrupt replica. */
  readonly damaged?: boolean
  /** As in the Get message. */
  readonly pageSums?: Uint8Array | undefined
  readonly local?: boolean
  readonly background?: boolean | undefined
  readonly capability?: Uint8Array | undefined
}

/** Receives a get. Throwing from `begin` or `piece` ends the get with that error. */
export interface GetReceiver {
  begin(begin: holdfast.v1.GetBegin): void
  /** True when this was the last expected frame. The bytes are a view on the receive buffer. */
  piece(bytes: Uint8Array): boolean
  /** Called at most once, never from within `get`, and not after the last frame or a cancel. */
  failed(error: StoreError): void
}

/** Receives a put's result. One method is called once, never from within `put` and not after a cancel. */
export interface PutReceiver {
  stored(done: holdfast.v1.PutDone): void
  failed(error: StoreError): void
  /** Meta did not renew the capability, so another node is no remedy. Default: `failed`. */
  notRenewed?(error: StoreError): void
  /** The source of a pull did not supply the chunk. */
  notPulled?(): void
}

const stallMs = 3_000
const idleMs = 60_000
/** An unused link is not used again if its last requests have had no reply for this long. TCP may be in a long backoff. */
const unansweredMs = 1_500
/**
 * Assumed minimum link rate when the node does not report received bytes. It delays detecting a hung node, at most
 * until the connection's keepalive fires. Slow replicas are replaced much sooner (write/write-policy.ts).
 */
const linkBytesPerMs = 128
/** Between sites, a false timeout sends whole chunks again. A node aborts a stalled put after 10 s. */
const wanLimits = { stallMs: 8_000, linkBytesPerMs: 8 }

interface Operation {
  onReply(reply: holdfast.v1.ChunkReply): void
  fail(error: StoreError): void
}

type ChunkStream = Duplex<holdfast.v1.ChunkRequest.$Properties, holdfast.v1.ChunkReply>

/** The stream to one address. */
class NodeLink {
  readonly address: string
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
  constructor(env: Env, address: string, idle: TimeoutQueue<NodeLink>, wan: WanLink | undefined) {
    this.#limits = wan === undefined ? { stallMs, linkBytesPerMs } : wanLimits
    this.address = address
    this.#clock = env.clock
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
    if (reply.pullProgress) this.#puts.progressed(reply.request)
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

  /** Sends a get and returns its request id. Gets are small and frequent, so they have no promise or timer. */
  get(fields: holdfast.v1.Get.$Properties, operation: Operation): number {
    const request = this.#begin(operation)
    this.#stream.send({ request, get: fields })
    return request
  }

  settle(request: number): void {
    if (!this.#operations.delete(request)) return
    this.#puts.over(request)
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

/** One operation. It tries the node's addresses until one is reachable. */
abstract class NodeOperation implements Operation {
  readonly #streams: ChunkStreams
  readonly #target: Target
  readonly #receiver: { failed(error: StoreError): void }
  #link: NodeLink | undefined
  #request = 0
  #tried = 0
  protected cancelled = false

  constructor(streams: ChunkStreams, target: Target, receiver: { failed(error: StoreError): void }) {
    this.#streams = streams
    this.#target = target
    this.#receiver = receiver
  }

  /** Sends the operation on `link` and returns its request id. */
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
        if (!this.cancelled) this.#receiver.failed(failure)
      }
      Promise.resolve().then(tell, tell)
    }
    return this
  }

  /** Sends the operation again, as if for the first time. */
  protected restart(): void {
    this.#tried = 0
    this.start()
  }

  /** Marks the operation complete and returns its link. */
  protected answered(): NodeLink {
    const link = this.#link as NodeLink
    link.settle(this.#request)
    return link
  }

  fail(error: StoreError): void {
    const link = this.answered()
    const reached = link.answered || (error.code !== 'UNAVAILABLE' && error.code !== 'TLS_FAILED')
    if (reached || this.#tried >= this.#target.addresses.length) this.#receiver.failed(error)
    else {
      this.#streams.unreachable(this.#target, link)
      this.start()
    }
  }

  /** Total bytes received on the operation's stream. */
  get streamBytes(): number {
    return this.#link?.receivedBytes ?? 0
  }

  cancel(): void {
    this.cancelled = true
    this.#link?.cancel(this.#request)
  }
}

class GetOperation extends NodeOperation {
  readonly #fields: holdfast.v1.Get.$Properties
  readonly #receiver: GetReceiver

  constructor(streams: ChunkStreams, target: Target, fields: GetFields, receiver: GetReceiver) {
    super(streams, target, receiver)
    const { id, offset, length, trace, damaged = false, capability = emptyBytes } = fields
    const { disk } = target
    this.#fields = { id, offset, length, disk, trace: trace.number, traceContext: trace.context, damaged, capability }
    if (fields.pageSums !== undefined) this.#fields.pageSums = fields.pageSums
    if (fields.local === true) this.#fields.local = true
    if (fields.background === true) this.#fields.background = true
    this.#receiver = receiver
  }

  protected send(link: NodeLink): number {
    return link.get(this.#fields, this)
  }

  onReply(reply: holdfast.v1.ChunkReply): void {
    const { getBegin, getData } = reply
    if (getBegin) this.#receiver.begin(getBegin)
    if (getBegin?.location) this.answered()
    else if (getData && this.#receiver.piece(getData.data)) this.answered()
  }
}

class PutOperation extends NodeOperation {
  readonly #clock: Env['clock']
  readonly #target: Target
  readonly #fields: PutFields
  readonly #bytes: Uint8Array
  readonly #receiver: PutReceiver
  /** Of the capabilities that the put was last sent with. */
  #serial = 0
  #renewals = 0
  #delay: Timer | undefined

  constructor(streams: ChunkStreams, target: Target, fields: PutFields, bytes: Uint8Array, receiver: PutReceiver) {
    super(streams, target, receiver)
    this.#clock = streams.clock
    this.#target = target
    this.#fields = fields
    this.#bytes = bytes
    this.#receiver = receiver
  }

  /** Starts the put. A node that joined after the lease's last renewal needs a capability first. */
  begin(): this {
    const { capabilities } = this.#fields
    if (capabilities?.areIssued !== true || capabilities.of(this.#target.node).length > 0) return this.start()
    this.#serial = capabilities.serial
    this.#renew(capabilities)
    return this
  }

  protected send(link: NodeLink): number {
    // Field by field: an object built from a spread plus more fields takes V8 eight times as long to encode.
    const { id, lease, blockSums, root, trace, capabilities, pull, freesSpace = false } = this.#fields
    const { number, context } = trace
    const { length } = this.#bytes
    const { disk, node } = this.#target
    const capability = capabilities?.of(node) ?? emptyBytes
    this.#serial = capabilities?.serial ?? 0
    const begin = {
      id,
      length,
      disk,
      lease,
      blockSums,
      root,
      trace: number,
      traceContext: context,
      capability,
      freesSpace,
    }
    if (pull === undefined) return link.put(begin, this.#bytes, this)
    const from = pull.source
    const source = {
      node: from.node,
      disk: from.disk,
      length: pull.length,
      capability: capabilities?.of(from.node) ?? emptyBytes,
    }
    return link.put({ ...begin, source }, this.#bytes, this)
  }

  override fail(error: StoreError): void {
    const { capabilities } = this.#fields
    if (capabilities === undefined || !needsRenewal(error, this.#renewals)) return super.fail(error)
    this.answered()
    this.#delay = this.#clock.after(renewalDelayMs(this.#renewals++), () => this.#renew(capabilities))
  }

  #renew(capabilities: Capabilities): void {
    capabilities.renew(this.#serial).then(
      () => {
        if (!this.cancelled) this.restart()
      },
      (error: unknown) => {
        if (this.cancelled) return
        const failure = asStoreError(error, 'renew the writer lease')
        if (this.#receiver.notRenewed === undefined) this.#receiver.failed(failure)
        else this.#receiver.notRenewed(failure)
      },
    )
  }

  override cancel(): void {
    this.#delay?.cancel()
    super.cancel()
  }

  onReply({ putDone, sourceFailure }: holdfast.v1.ChunkReply): void {
    if (sourceFailure && this.#receiver.notPulled !== undefined) {
      this.answered()
      this.#receiver.notPulled()
    }
    if (!putDone) return
    const link = this.answered()
    if (putDone.takesData) link.joinPuts()
    this.#receiver.stored(putDone)
  }
}

/** All streams of one client. */
export class ChunkStreams {
  readonly readPolicy: ReadPolicy
  /** Set if the cluster may be at another site. Reads are then paced and never hedged. */
  readonly pacedReads: PacedReads | undefined
  readonly clock: Env['clock']
  readonly #env: Env
  readonly #wan: WanLink | undefined
  readonly #hosts: ReadonlySet<string>
  readonly #links = new Map<string, NodeLink>()
  readonly #idle: TimeoutQueue<NodeLink>
  /** Which of a node's addresses works, by node id. */
  readonly #choice = new Map<string, number>()
  #closed = false

  /** `hosts`: hosts of the client's seeds, whose addresses are tried first. `zone`: the client's zone, if known. */
  constructor(env: Env, hosts: ReadonlySet<string> = new Set(), zone = '', wan?: WanLink) {
    this.#wan = wan
    this.pacedReads = wan && new PacedReads(env.clock, wan.received)
    this.#env = env
    this.clock = env.clock
    this.readPolicy = new ReadPolicy(env, zone)
    this.#hosts = hosts
    this.#idle = new TimeoutQueue<NodeLink>(
      env.clock,
      () => idleMs,
      (link) => {
        link.close()
        if (this.#links.get(link.address) === link) this.#links.delete(link.address)
      },
    )
  }

  /** The node's current address; empty when it has none. */
  addressOf(target: Target): string {
    const { addresses } = target
    const at = (this.#choice.get(target.node) ?? 0) % Math.max(1, addresses.length)
    const address = addresses.length < 2 ? addresses[0] : preferHosts(addresses, this.#hosts)[at]
    return address ?? ''
  }

  linkOf(target: Target): NodeLink {
    if (this.#closed) throw new StoreError('CANCELLED', 'the connection was closed by the caller')
    const address = this.addressOf(target)
    if (address === '') {
      throw new StoreError('UNAVAILABLE', `storage node ${target.node} has no address: wait until it registers again`)
    }
    const known = this.#links.get(address)
    known?.closeIfStale()
    if (known?.takesOperations === true) return known
    const link = new NodeLink(this.#env, address, this.#idle, this.#wan)
    this.#links.set(address, link)
    return link
  }

  /** Switches to the node's next address after `link` failed to connect, unless another call already did. */
  unreachable(target: Target, link: NodeLink): void {
    if (this.addressOf(target) !== link.address) return
    this.#choice.set(target.node, (this.#choice.get(target.node) ?? 0) + 1)
  }

  /** Stores one chunk on one disk. The bytes must not change until the put ends. */
  put(target: Target, fields: PutFields, bytes: Uint8Array, receiver: PutReceiver): { cancel(): void } {
    return new PutOperation(this, target, fields, bytes, receiver).begin()
  }

  /** Reads a range of one chunk from one disk. */
  get(target: Target, fields: GetFields, receiver: GetReceiver): { cancel(): void; readonly streamBytes: number } {
    return new GetOperation(this, target, fields, receiver).start()
  }

  close(): void {
    this.#closed = true
    this.readPolicy.close()
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
    this.#idle.close()
  }
}
