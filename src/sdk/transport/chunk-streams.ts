/**
 * One long-lived Chunks stream per storage node, multiplexing puts and gets. A stream that is idle for a minute is
 * closed and reopened on demand, because nodes limit their streams and most clients are mostly idle.
 */

import { emptyBytes } from '../../base/bytes.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { preferHosts } from './addresses.ts'
import { type Capabilities, needsRenewal, renewalDelayMs } from './capabilities.ts'
import { TimeoutQueue } from '../call/timeout-queue.ts'
import { NodeLink, type Operation } from './node-link.ts'
import { ReadPolicy } from './read-policy.ts'
import type { PutAnnounced } from './send-queue.ts'
import type { Target } from './target.ts'
import { largePutBytes, LinkSpeed, noTransfer, type Transfer } from './transfers.ts'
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
  /** The node returns the signature of this many bytes. */
  readonly signedBytes?: number | undefined
  /** The link is full, so the put uses one of the further streams. */
  readonly isBulk?: boolean | undefined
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

export interface RunningPut {
  cancel(): void
  /** Its bytes are on their way, or have only just arrived. */
  readonly isMoving: boolean
  /** Its bytes have stopped on their way. */
  readonly isStalled?: boolean
  /** The node has not reported all bytes of a large put. */
  readonly isSending?: boolean
}

const idleMs = 60_000
/**
 * The further streams to a node on a full link. Small requests keep the first one to themselves. One TCP connection
 * would also get only a part of the link, because incoming uploads delay its acknowledgements.
 */
const bulkSuffixes = [' 1', ' 2', ' 3']

/** One operation. It tries the node's addresses until one is reachable. */
abstract class NodeOperation implements Operation {
  readonly #streams: ChunkStreams
  readonly #target: Target
  readonly #receiver: { failed(error: StoreError): void }
  #link: NodeLink | undefined
  #request = 0
  #tried = 0
  protected cancelled = false
  protected isBulk = false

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
      this.#link = this.#streams.linkOf(this.#target, this.isBulk)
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

class PutOperation extends NodeOperation implements RunningPut {
  readonly #wantsProgress: boolean
  readonly #clock: Env['clock']
  readonly #target: Target
  readonly #fields: PutFields
  readonly #bytes: Uint8Array
  readonly #receiver: PutReceiver
  /** Of the capabilities that the put was last sent with. */
  #serial = 0
  #renewals = 0
  #delay: Timer | undefined
  #transfer: Transfer = noTransfer

  constructor(streams: ChunkStreams, target: Target, fields: PutFields, bytes: Uint8Array, receiver: PutReceiver) {
    super(streams, target, receiver)
    this.#clock = streams.clock
    this.isBulk = fields.isBulk === true && fields.pull === undefined
    // Between sites, nothing is sent twice anyway.
    this.#wantsProgress = (fields.pull?.length ?? bytes.length) >= largePutBytes && streams.pacedReads === undefined
    this.#target = target
    this.#fields = fields
    this.#bytes = bytes
    this.#receiver = receiver
  }

  get isMoving(): boolean {
    return this.#transfer.untilMs > this.#clock.monotonicMs()
  }

  get isSending(): boolean {
    return this.#transfer.isSending === true
  }

  get isStalled(): boolean {
    return (this.#transfer.dueMs ?? Number.POSITIVE_INFINITY) <= this.#clock.monotonicMs()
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
    const request = link.put(this.#announcement(), this.#bytes, this)
    const kind = this.#fields.pull ? 'pull' : this.#wantsProgress ? 'large' : 'small'
    this.#transfer = link.transfers.add(request, kind, this.#bytes.length, this.isBulk && kind === 'large')
    return request
  }

  #announcement(): PutAnnounced {
    // Field by field: an object built from a spread plus more fields takes V8 eight times as long to encode.
    const { id, lease, blockSums, root, trace, capabilities, pull, freesSpace = false, signedBytes = 0 } = this.#fields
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
      signedBytes,
      wantsProgress: this.#wantsProgress,
    }
    if (pull === undefined) return begin
    const from = pull.source
    const source = {
      node: from.node,
      disk: from.disk,
      length: pull.length,
      capability: capabilities?.of(from.node) ?? emptyBytes,
    }
    return { ...begin, source }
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
  /** By node id. */
  readonly #speeds = new Map<string, LinkSpeed>()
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
        for (const [key, one] of this.#links) if (one === link) this.#links.delete(key)
      },
    )
  }

  /** The time for each byte of the recent large puts to the target's node. 0 if there was none. */
  msPerByte({ node }: Target): number {
    return this.#speeds.get(node)?.msPerByte ?? 0
  }

  /** Of the large puts that have not reached the target's node. */
  queuedBytes(target: Target): number {
    const address = this.addressOf(target)
    return ['', ...bulkSuffixes].reduce((sum, suffix) => sum + this.#queuedOn(address + suffix), 0)
  }

  #queuedOn(key: string): number {
    return this.#links.get(key)?.transfers.queuedBytes ?? 0
  }

  #emptiestBulkKey(address: string): string {
    const keys = bulkSuffixes.map((suffix) => address + suffix)
    return keys.reduce((best, key) => (this.#queuedOn(key) < this.#queuedOn(best) ? key : best))
  }

  /** The node's current address; empty when it has none. */
  addressOf(target: Target): string {
    const { addresses } = target
    const at = (this.#choice.get(target.node) ?? 0) % Math.max(1, addresses.length)
    const address = addresses.length < 2 ? addresses[0] : preferHosts(addresses, this.#hosts)[at]
    return address ?? ''
  }

  linkOf(target: Target, isBulk = false): NodeLink {
    if (this.#closed) throw new StoreError('CANCELLED', 'the connection was closed by the caller')
    const address = this.addressOf(target)
    if (address === '') {
      throw new StoreError('UNAVAILABLE', `storage node ${target.node} has no address: wait until it registers again`)
    }
    const key = isBulk ? this.#emptiestBulkKey(address) : address
    const known = this.#links.get(key)
    known?.closeIfStale()
    if (known?.takesOperations === true) return known
    const speed = this.#speeds.get(target.node) ?? new LinkSpeed()
    this.#speeds.set(target.node, speed)
    const link = new NodeLink(this.#env, address, this.#idle, this.#wan, speed)
    if (isBulk) link.shortenFrames()
    this.#links.set(key, link)
    return link
  }

  /** Switches to the node's next address after `link` failed to connect, unless another call already did. */
  unreachable(target: Target, link: NodeLink): void {
    if (this.addressOf(target) !== link.address) return
    this.#choice.set(target.node, (this.#choice.get(target.node) ?? 0) + 1)
  }

  /** Stores one chunk on one disk. The bytes must not change until the put ends. */
  put(target: Target, fields: PutFields, bytes: Uint8Array, receiver: PutReceiver): RunningPut {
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
