/**
 * Carries Raft messages in batched frames, on one long-lived outgoing stream per peer. Messages may be lost, but are
 * never reordered within a stream.
 *
 * A frame with the wrong identity ends the stream, which keeps out wiped or misplaced nodes (link-identity.ts). Streams
 * to all members stay open, so elections need no connection setup and a dead leader is noticed at once. A queue that
 * overflows is emptied and its peer reported unreachable, so the leader resends from the match index.
 */

import { allowanceMs, observedDelayMs } from '../../base/delay/observed-delay.ts'
import { SchemaError } from '../../base/schema.ts'
import { isMachineReport, type ReportedLocation } from '../../model/disks/machine.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { isNodeId, type NodeId } from '../../model/ids.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import { decodeMessage, type Message, MessageEncoder } from '../../core/raft/messages.ts'
import { raftMethods, toWitness } from '../../wire/methods.ts'
import type { holdfast } from '../../wire/messages.ts'
import {
  incarnationOnWire,
  type LinkIdentity,
  type SenderKind,
  classifySender,
  witnessRefusal,
} from './link-identity.ts'
import type { PeerHistories } from './peer-histories.ts'
import { PeerTable, type PeerInfo } from './peer-table.ts'
import { isTimedReply, isTimedRequest } from './timeout-pace.ts'
import { isDenial } from '../security/node-guard.ts'
import type { Checkpoint } from '../raft/digests.ts'
import { logFaultOf } from '../../model/members/log-faults.ts'

const queueMessagesMax = 4096
const queueBytesMax = 8 * 1024 * 1024
const frameBytesMax = 1024 * 1024
/** A link that sent a frame more recently needs no keepalive. Peers count a member as silent after 2 s. */
const keepaliveMs = 750
/** Calls of `keep` after which the stream to a silent peer is opened again. */
const redialRounds = 3
const backoffMinMs = 10
const backoffMaxMs = 1000

/** Status that this node adds to its frames. */
export interface OwnInfo extends PeerInfo {
  readonly checkpoint: Checkpoint | undefined
}

export interface TransportHandlers {
  readonly location?: ReportedLocation
  /** Absent on a witness. */
  readonly histories?: PeerHistories | undefined
  /** Incarnation of a member; undefined for a non-member. */
  incarnationOf(id: NodeId): string | undefined
  /** True if the configuration has the member as a witness, which is sent no metadata. */
  isWitness(id: NodeId): boolean
  /** Addresses of a member, to be tried in turn. */
  addressesOf(id: NodeId): readonly string[]
  /** Index of the newest configuration here. */
  configIndex(): number
  /** Active cluster version. */
  version(): number
  news(): OwnInfo
  onMessages(messages: readonly Message[]): void
  onUnreachable(id: NodeId): void
  /** The connection from or to `id` was reset or refused, rather than closed cleanly. */
  onLost(id: NodeId): void
  onCheckpoint(id: NodeId, checkpoint: Checkpoint): void
}

type OutStream = Duplex<holdfast.v1.RaftFrame.$Properties, holdfast.v1.RaftWelcome>
type InStream = Duplex<holdfast.v1.RaftWelcome.$Properties, holdfast.v1.RaftFrame>

interface Link {
  readonly id: NodeId
  queue: Uint8Array[]
  queueBytes: number
  stream: OutStream | undefined
  /** The first frame of the stream was sent. */
  begun: boolean
  /** The peer accepted our first frame. */
  welcome: boolean
  blocked: boolean
  /** When the last frame was sent. */
  sentMs: number
  /** When the last vote request, or else the oldest heartbeat, since the peer's last reply was queued. */
  askedMs?: number | undefined
  /** When the stream was opened. */
  openedMs: number
  attempts: number
  /** Calls of `keep` on this stream while the peer was silent. Unlike time, these do not pass while this process is paused. */
  silentRounds: number
  /** A refusal was logged since the peer last accepted this node. */
  refusalLogged: boolean
  retry: Timer | undefined
  /** Index of the newest checkpoint that was sent on this stream. */
  sentCheckpoint: number
  /** The leadership of the newest mark that was sent on this stream. */
  sentLeadership?: string | undefined
}

export class Transport {
  readonly #env: Env
  readonly #self: LinkIdentity
  readonly #advertise: readonly string[]
  readonly #handlers: TransportHandlers
  readonly #links = new Map<NodeId, Link>()
  readonly #incoming = new Set<InStream>()
  /** The newest incoming stream of each sender. */
  readonly #senders = new Map<NodeId, InStream>()
  readonly #peers: PeerTable
  readonly #encoder = new MessageEncoder()
  #stopped = false

  constructor(env: Env, self: LinkIdentity, advertise: readonly string[], handlers: TransportHandlers) {
    this.#env = env
    this.#self = self
    this.#advertise = advertise
    this.#handlers = handlers
    this.#peers = new PeerTable(env.clock, (id) => handlers.incarnationOf(id) !== undefined)
  }

  /** True if the peer accepted our current stream, and its mark does not contradict this node's history. */
  sharesHistory(id: NodeId): boolean {
    return this.#links.get(id)?.welcome === true && this.#handlers.histories?.differs(id) !== true
  }

  /** True if the peer accepted our current stream and was heard from recently. */
  reachable(id: NodeId): boolean {
    return this.sharesHistory(id) && this.#peers.lively(id) && !this.#isOutdated(this.infoOf(id)?.versionMax)
  }

  /**
   * True if the peer supports only version 1 and the cluster runs a later one. Newer binaries stop at a version they do
   * not support. This one cannot decode the raise or later frames, and would fall behind silently.
   */
  #isOutdated(versionMax: number | undefined): boolean {
    return versionMax === 1 && this.#handlers.version() > 1
  }

  /** True if the member has a stream to this node and sent a frame recently. */
  hears(id: NodeId): boolean {
    return this.#senders.has(id) && this.#peers.hears(id)
  }

  infoOf(id: NodeId): PeerInfo | undefined {
    return this.#peers.infoOf(id)
  }

  wallMsOf(id: NodeId): number | undefined {
    return this.#peers.wallMsOf(id)
  }

  /** Records a peer's supported version, learned from Hello. */
  heardVersion(id: NodeId, versionMax: number): void {
    this.#peers.heardVersion(id, versionMax)
  }

  /** Queues messages; `flush` sends them. */
  queue(messages: readonly Message[]): void {
    for (const message of messages) {
      const link = this.#linkTo(message.to)
      const encoded = this.#encoder.encode(message)
      if (link.queue.length >= queueMessagesMax || link.queueBytes + encoded.length > queueBytesMax) {
        link.queue = []
        link.queueBytes = 0
        this.#env.metrics.count('holdfast_raft_queue_overflows_total')
        this.#handlers.onUnreachable(link.id)
      }
      // A peer may have ignored the vote request of an earlier term.
      if (message.kind === 'vote' && !message.pre) link.askedMs = undefined
      if (isTimedRequest(message) && this.sharesHistory(link.id)) link.askedMs ??= this.#env.clock.monotonicMs()
      link.queue.push(encoded)
      link.queueBytes += encoded.length
    }
    this.#encoder.forget()
  }

  /** Sends what is queued, in frames. */
  flush(): void {
    if (this.#stopped) return
    for (const link of this.#links.values()) if (link.queue.length > 0) this.#flushLink(link)
  }

  /** Called periodically. Sends keepalives to `peers`, and closes streams to all other nodes. */
  keep(peers: readonly NodeId[]): void {
    if (this.#stopped) return
    for (const id of peers) {
      const link = this.#linkTo(id)
      this.#redialIfSilent(link)
      const isAlive = link.stream !== undefined && this.#env.clock.monotonicMs() - link.sentMs < keepaliveMs
      if (isAlive || link.retry !== undefined || link.blocked) continue
      link.stream ??= this.#open(link)
      if (link.stream !== undefined && link.queue.length === 0) this.#sendFrame(link, link.stream, [])
    }
    for (const [id, link] of this.#links) {
      if (peers.includes(id) || link.queue.length > 0 || this.#senders.has(id)) continue
      link.retry?.cancel()
      const { stream } = link
      link.stream = undefined
      stream?.end()
      this.#links.delete(id)
    }
  }

  /** TCP doubles its retransmission delay during an outage, so the old connection would resume seconds after the peer. */
  #redialIfSilent(link: Link): void {
    const { id } = link
    // Version 1 sends no keepalives.
    const isSilent = !this.#peers.lively(id) && this.infoOf(id)?.versionMax !== 1
    link.silentRounds = isSilent ? link.silentRounds + 1 : 0
    if (link.silentRounds >= redialRounds && !this.#mayBeConnecting(link)) this.#dropStream(link)
  }

  /** True while slow hosts may still be busy with the stream's handshakes. */
  #mayBeConnecting({ openedMs }: Link): boolean {
    return this.#env.clock.monotonicMs() - openedMs < allowanceMs(this.#env.clock)
  }

  #observeAnswer(id: NodeId): void {
    const link = this.#links.get(id)
    if (link?.askedMs === undefined) return
    this.#env.clock.observed?.observe(this.#env.clock.monotonicMs() - link.askedMs)
    link.askedMs = undefined
  }

  /** The next message or keepalive opens a new stream, without a backoff. */
  #dropStream(link: Link): void {
    if (link.stream === undefined) return
    const error = new StoreError('TIMEOUT', `meta node ${link.id} was silent`)
    if (link.welcome) this.#env.log.info('raft peer disconnected', { peer: link.id, reason: error.message })
    else link.attempts++
    link.stream.destroy(error)
    disconnect(link)
    this.#handlers.onUnreachable(link.id)
  }

  #linkTo(id: NodeId): Link {
    const known = this.#links.get(id)
    if (known !== undefined) return known
    const link: Link = {
      id,
      queue: [],
      queueBytes: 0,
      stream: undefined,
      begun: false,
      welcome: false,
      blocked: false,
      sentMs: Number.NEGATIVE_INFINITY,
      openedMs: 0,
      attempts: 0,
      silentRounds: 0,
      refusalLogged: false,
      retry: undefined,
      sentCheckpoint: 0,
    }
    this.#links.set(id, link)
    return link
  }

  #flushLink(link: Link): void {
    if (link.retry !== undefined) return
    link.stream ??= this.#open(link)
    if (link.stream !== undefined && this.#handlers.histories !== undefined && !this.sharesHistory(link.id)) {
      // The welcome brings the peer's mark. Until then the messages wait, and afterwards they are dropped.
      if (!link.begun) this.#sendFrame(link, link.stream, [])
      if (link.welcome) Object.assign(link, { queue: [], queueBytes: 0 })
      return
    }
    while (link.stream !== undefined && !link.blocked && link.queue.length > 0) {
      let count = 0
      let size = 0
      do {
        size += (link.queue[count] as Uint8Array).length
        count++
      } while (count < link.queue.length && size + (link.queue[count] as Uint8Array).length <= frameBytesMax)
      const messages = link.queue.splice(0, count)
      link.queueBytes -= size
      this.#sendFrame(link, link.stream, messages)
    }
  }

  #sendFrame(link: Link, stream: OutStream, messages: Uint8Array[]): void {
    const { node: from, incarnation, clusterId } = this.#self
    const {
      versionMax,
      lowSpace,
      logFault = '',
      diedMs,
      checkpoint,
      storedIndex = 0,
      installing = false,
    } = this.#handlers.news()
    const news = checkpoint?.index === link.sentCheckpoint ? undefined : checkpoint
    const location = link.begun ? undefined : this.#handlers.location
    const mark = this.#handlers.histories?.markAfter(link.sentLeadership)
    if (mark !== undefined) link.sentLeadership = mark.leadership
    // One literal with all fields, since zeros are not sent. Building it in steps costs more than encoding it.
    const sent = stream.send({
      clusterId,
      from,
      incarnation,
      to: link.id,
      messages,
      clusterIncarnation: incarnationOnWire(this.#self),
      versionMax,
      digestIndex: news?.index ?? 0,
      digest: news?.digest ?? 0,
      lowSpace,
      logFault,
      storedIndex,
      installing,
      addresses: link.begun ? [] : [...this.#advertise],
      configIndex: this.#handlers.configIndex(),
      diedMs,
      wallMs: this.#env.clock.wallMs(),
      zone: location?.zone ?? '',
      ...(location?.filesystem && { filesystem: location.filesystem }),
      ...(location?.machine && { machine: location.machine }),
      ...(mark && { mark }),
    })
    if (news !== undefined) link.sentCheckpoint = news.index
    link.begun = true
    link.sentMs = this.#env.clock.monotonicMs()
    if (!sent) link.blocked = true
  }

  /** The best known address of `id`; empty when there is none. */
  addressOf(id: NodeId): string {
    return this.addressesOf(id)[0] ?? ''
  }

  /** The best first. */
  addressesOf(id: NodeId): readonly string[] {
    return this.#peers.ordered(id, this.#handlers.addressesOf(id))
  }

  /** The member has answered at `address`. A stream that works is kept, because that may be a copy of the member. */
  found(id: NodeId, address: string): void {
    if (this.reachable(id) || this.addressOf(id) === address) return
    this.#peers.worked(id, address)
    const link = this.#linkTo(id)
    this.#dropStream(link)
    link.attempts = 0
  }

  #open(link: Link): OutStream | undefined {
    const addresses = this.addressesOf(link.id)
    const address = addresses[link.attempts % Math.max(1, addresses.length)]
    if (address === undefined) {
      link.queue = []
      link.queueBytes = 0
      return undefined
    }
    const isWitness = this.#handlers.isWitness(link.id)
    const stream = this.#env.net.open(address, isWitness ? toWitness(raftMethods.messages) : raftMethods.messages)
    link.blocked = false
    link.begun = false
    link.openedMs = this.#env.clock.monotonicMs()
    link.silentRounds = 0
    link.sentCheckpoint = 0
    link.sentLeadership = undefined
    stream.onMessage((welcome) => {
      if (link.stream !== stream || welcome.node !== link.id) return
      if (!link.welcome) this.#env.log.info('raft peer connected', { peer: link.id, address })
      link.welcome = true
      link.attempts = 0
      link.refusalLogged = false
      this.#peers.worked(link.id, address)
      this.#peers.heardVersion(link.id, welcome.versionMax || 1)
      if (!isWitness) this.#handlers.histories?.heard(link.id, welcome.mark, { isOutgrown: welcome.outgrown })
      if (link.queue.length > 0) this.#flushLink(link)
    })
    stream.onDrain(() => {
      if (link.stream !== stream) return
      link.blocked = false
      this.#flushLink(link)
    })
    stream.onEnd(() => stream.end())
    stream.onClose((error) => this.#closed(link, stream, address, error))
    return stream
  }

  #closed(link: Link, stream: OutStream, address: string, error: StoreError | undefined): void {
    if (link.stream !== stream || this.#stopped) return
    const refused = isRefusal(error)
    if (refused && !link.refusalLogged) {
      link.refusalLogged = true
      const reason = error?.message ?? ''
      this.#env.log.warn('raft peer refused this node', { peer: link.id, address, reason })
    } else if (link.welcome) {
      this.#env.log.info('raft peer disconnected', { peer: link.id, address, reason: error?.message ?? 'closed' })
    }
    // A peer that we cannot reach, but that has a stream to us, is not dead.
    const lost = error !== undefined && !refused && (link.welcome || !this.#senders.has(link.id))
    disconnect(link)
    const backoffMs =
      Math.min(backoffMaxMs, backoffMinMs * 2 ** Math.min(link.attempts, 10)) + observedDelayMs(this.#env.clock)
    link.attempts++
    link.retry = this.#env.clock.after(backoffMs * (0.5 + this.#env.entropy.unit() / 2), () => {
      link.retry = undefined
      if (link.queue.length > 0) this.#flushLink(link)
    })
    this.#handlers.onUnreachable(link.id)
    if (lost) this.#handlers.onLost(link.id)
  }

  /** Serves one incoming stream. `isFromWitness`: the sender has the certificate of a witness. */
  accept(stream: InStream, isFromWitness = false): void {
    if (this.#stopped) {
      stream.destroy(new StoreError('SHUTTING_DOWN', `meta node ${this.#self.node} is stopping`))
      return
    }
    this.#incoming.add(stream)
    let sender: NodeId | undefined
    let location: ReportedLocation = {}
    let refused = false
    let sentLeadership: string | undefined
    const { histories } = this.#handlers
    stream.onMessage((frame) => {
      if (refused) return
      const read = this.#read(frame, isFromWitness)
      if (read instanceof StoreError) {
        this.#env.metrics.count('holdfast_raft_frames_refused_total')
        refused = true
        stream.destroy(read)
        return
      }
      const isFirst = sender === undefined
      if (sender === undefined) {
        sender = frame.from
        location = locationOf(frame)
        const link = this.#links.get(sender)
        // The peer is back, and the stream to it dates from the outage.
        if (link !== undefined && link.silentRounds > 0 && !this.#mayBeConnecting(link)) this.#dropStream(link)
        this.#senders.set(sender, stream)
        this.#peers.learned(sender, frame.addresses)
      }
      if (isFirst || frame.mark)
        histories?.heard(frame.from, frame.mark, { machine: location.machine?.name, configIndex: frame.configIndex })
      const mark = histories?.markAfter(sentLeadership)
      if (isFirst || mark !== undefined) {
        sentLeadership = mark?.leadership
        const outgrown = histories?.isOutgrownBy(frame.configIndex) === true
        stream.send({
          node: this.#self.node,
          outgrown,
          versionMax: this.#handlers.news().versionMax,
          ...(mark && { mark }),
        })
      }
      const differs = histories?.differs(frame.from) === true
      const { messages, standing } = read
      // Only a verified member may update the status stored under its id.
      if (standing === 'member') this.#heard(frame, location, differs)
      // A member that cannot answer still sends keepalives, whose interval is no delay.
      if (messages.some(isTimedReply)) this.#observeAnswer(frame.from)
      if (messages.length > 0 && !differs) this.#handlers.onMessages(messages)
    })
    stream.onEnd(() => stream.end())
    stream.onClose((error) => {
      this.#incoming.delete(stream)
      if (sender === undefined || this.#senders.get(sender) !== stream) return
      this.#senders.delete(sender)
      if (error !== undefined && !refused && !this.#stopped) this.#handlers.onLost(sender)
    })
  }

  #heard(frame: holdfast.v1.RaftFrame, location: ReportedLocation, differs: boolean): void {
    const { lowSpace, diedMs, wallMs, installing } = frame
    const [versionMax, logFault] = [frame.versionMax || 1, logFaultOf(frame.logFault)]
    // An older member that answers is taken to be as far as this one.
    const storedIndex = frame.storedIndex || this.#handlers.news().storedIndex
    this.#peers.heard(frame.from, { versionMax, lowSpace, logFault, diedMs, location, storedIndex, installing }, wallMs)
    const { digestIndex: index, digest } = frame
    // The digests of a stale majority would make this node declare its own state corrupt.
    if (index > 0 && !differs) this.#handlers.onCheckpoint(frame.from, { index, digest })
  }

  #read(
    frame: holdfast.v1.RaftFrame,
    isFromWitness: boolean,
  ): { messages: Message[]; standing: SenderKind } | StoreError {
    const { incarnationOf, configIndex } = this.#handlers
    const standing = classifySender(this.#self, frame, incarnationOf(frame.from), configIndex())
    if (standing instanceof StoreError) return standing
    if (this.#isOutdated(frame.versionMax || 1)) {
      if (standing === 'member') this.#peers.heardVersion(frame.from, 1)
      // Version 1 logs the reason of a refusal with this code.
      const why = `the cluster runs version ${this.#handlers.version()}, but ${frame.from} supports only version 1: upgrade it`
      return new StoreError('INVALID_ARGUMENT', `meta node ${this.#self.node}: ${why}`)
    }
    try {
      const messages = frame.messages.map((encoded) => decodeMessage(encoded, frame.from, frame.to))
      const refusal = isFromWitness ? witnessRefusal(frame, messages) : undefined
      return refusal ?? { messages: messages.filter((message) => isAllowed(message, standing)), standing }
    } catch (error) {
      if (!(error instanceof SchemaError)) return asStoreError(error, 'read a raft frame')
      return new StoreError('INVALID_ARGUMENT', `read a raft frame from ${frame.from}: ${error.message}`)
    }
  }

  stop(): void {
    this.#stopped = true
    for (const link of this.#links.values()) {
      link.retry?.cancel()
      link.stream?.destroy()
      link.stream = undefined
      link.welcome = false
    }
    for (const stream of this.#incoming) stream.destroy()
    this.#incoming.clear()
    this.#senders.clear()
  }
}

function disconnect(link: Link): void {
  link.askedMs = undefined
  link.stream = undefined
  link.welcome = false
  link.blocked = false
  link.queue = []
  link.queueBytes = 0
}

/** True if the peer rejected this node. */
function isRefusal(error: StoreError | undefined): boolean {
  return error?.code === 'WRONG_CLUSTER' || error?.code === 'INVALID_ARGUMENT' || isDenial(error)
}

/** Snapshot offers belong on their own stream. A newcomer's replies are dropped (link-identity.ts). */
function isAllowed({ kind }: Message, standing: SenderKind): boolean {
  if (kind === 'snapshot') return false
  if (standing !== 'newcomer') return true
  return kind === 'append' || kind === 'heartbeat' || kind === 'vote' || kind === 'timeoutNow'
}

function locationOf({ machine, zone, filesystem }: holdfast.v1.RaftFrame): ReportedLocation {
  return {
    ...(machine &&
      isMachineReport(machine) && { machine: { name: machine.name, declared: machine.declared, boot: machine.boot } }),
    ...(isNodeId(zone) && { zone }),
    ...(/^[0-9a-f]{1,64}$/.test(filesystem) && { filesystem }),
  }
}
