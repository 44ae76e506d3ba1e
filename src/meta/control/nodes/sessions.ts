/**
 * The sessions of attached storage nodes. Each node has one live stream for heartbeats and commands.
 *
 * The first message is Register (registrations.ts), and nothing is trusted before it. The node attaches with its first
 * heartbeat after that, because until then it may still be writing its identity. A new stream replaces the old.
 */

import { brokenAssertionIn } from '../../../base/assert.ts'
import { type CertificateValidity, reportedCertificates } from '../../../model/access/certificate-expiry.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { listedPeers } from '../../common/listed-peers.ts'
import { type HeartbeatFacts, heartbeatFacts } from './heartbeat.ts'
import { type NodeStream, Orders } from './orders.ts'
import { overtaken, type RegistrationHost, Registrations, wentAway } from './registrations.ts'
import type { NodeView } from './views.ts'
import { notLeader, type LeaderContext } from '../runtime/leader-context.ts'

export interface SessionDisk {
  readonly id: string
  readonly number: DiskNumber
  readonly generation: number
  /** An earlier session has compared the ids below this one in this generation. */
  readonly checkedUntil?: ChunkId
}

export interface Session {
  readonly node: NodeId
  readonly incarnation: string
  readonly disks: readonly SessionDisk[]
  /** The disks in the order of Register and of heartbeats. Undefined for a removed disk. */
  readonly told: readonly (SessionDisk | undefined)[]
  readonly orders: Orders
  readonly address: string
  /** Sends a Beat with these fields and the leader's current settings. */
  beat(fields: holdfast.v1.Beat.$Properties): void
  /** When its last message arrived. */
  heardMs: number
  /** From its last heartbeat. */
  security?: {
    readonly mode: string
    readonly certificateExpiresMs: number
    readonly certificates: readonly CertificateValidity[]
    readonly wallMs: number
    readonly heardMs: number
  }
}

export interface SessionEvents
  extends Pick<RegistrationHost, 'keeps' | 'registersFailed' | 'coming' | 'blank' | 'located'> {
  attached(session: Session): void
  heard(session: Session): void
  tasksReported(node: NodeId, tasks: readonly holdfast.v1.TaskReport[]): void
  /** The answer to the heartbeat is sent when the promise resolves, and not at all when it rejects. */
  heartbeat(session: Session, facts: HeartbeatFacts): Promise<void> | undefined
  lost(session: Session, orderly: boolean): void
  /** The first chunk id that no writer lease has covered. */
  readonly idsEnd: ChunkId
  readonly histories: {
    readonly disks: RegistrationHost['history']
    readonly marks: { beatFields(): holdfast.v1.Beat.$Properties }
    registered(request: holdfast.v1.Register): void
  }
  readonly topology: { readonly nodes: ReadonlyMap<NodeId, NodeView> }
}

function checkedUntilOf({ disks }: holdfast.v1.Register, { id, generation }: SessionDisk): ChunkId {
  const report = disks.find((disk) => disk.id === id)
  return report?.checkedGeneration === generation ? safeCounter(report.checkedUntil, 'checked_until') : 0
}

export class Sessions {
  readonly #context: LeaderContext
  readonly #events: SessionEvents
  readonly #loaded: Promise<void>
  readonly #byNode = new Map<NodeId, Session>()
  readonly #byDisk = new Map<DiskNumber, Session>()
  readonly #streams = new Set<NodeStream>()
  readonly #versions = new Map<NodeId, number>()
  readonly #registrations: Registrations
  #orders = 0

  /** Registrations wait for `loaded`, because they need the topology. */
  constructor(context: LeaderContext, events: SessionEvents, loaded: Promise<void>) {
    this.#context = context
    this.#events = events
    this.#loaded = loaded
    this.#registrations = new Registrations(context, {
      history: events.histories.disks,
      of: (node) => this.of(node),
      all: () => this.all(),
      isOpen: (stream) => this.#streams.has(stream),
      keeps: (disk) => events.keeps(disk),
      registersFailed: (disk, facts) => events.registersFailed(disk, facts),
      coming: (disks) => events.coming(disks),
      located: (node, machine) => events.located(node, machine),
      blank: (node, disks) => events.blank(node, disks),
    })
  }

  of(node: NodeId): Session | undefined {
    return this.#byNode.get(node)
  }

  /** The session of the node that holds the disk, when it is attached. */
  ofDisk(disk: DiskNumber): Session | undefined {
    return this.#byDisk.get(disk)
  }

  all(): Session[] {
    return [...this.#byNode.values()]
  }

  /** The highest version that the node's binary supports. 0 if it has not registered in this term. */
  versionOf(node: NodeId): number {
    return this.#versions.get(node) ?? 0
  }

  /** The later cluster incarnation that the node follows, if any. Such a node never returns here. */
  laterOf(node: NodeId): number | undefined {
    return this.#registrations.laterOf(node)
  }

  accept(stream: NodeStream): void {
    let session: Session | undefined
    let registering = false
    let attached = false
    let orderly = false
    this.#streams.add(stream)
    stream.onDrain(() => undefined)
    stream.onEnd(() => stream.end())
    stream.onClose((error) => {
      this.#streams.delete(stream)
      if (session !== undefined) this.#lost(session, orderly, error)
    })
    stream.onMessage((message) => {
      if (session !== undefined) {
        if (message.goodbye) orderly = true
        if (message.heartbeat && !attached) {
          attached = true
          if (this.#registrations.isLatest(session.node, stream)) this.#enter(session)
          else session.orders.close(overtaken(session.node))
        }
        this.#message(session, message)
      } else if (message.register && !registering) {
        registering = true
        this.#register(stream, message.register)
          .then((made) => {
            session = made
          })
          .catch((error: unknown) => stream.destroy(asStoreError(error, 'register a storage node')))
      } else if (!registering) {
        stream.destroy(new StoreError('INVALID_ARGUMENT', 'attach: the first message must be Register'))
      }
    })
  }

  /** Ends the session of a node that was fenced, so that it registers again. */
  fence(node: NodeId, reason: string): void {
    this.#byNode.get(node)?.orders.close(new StoreError('FENCED', `node ${node} must register again: ${reason}`))
  }

  /** Ends every session: all nodes register again. */
  fenceAll(reason: string): void {
    for (const node of this.#byNode.keys()) this.fence(node, reason)
  }

  /** Makes every attached node call all meta nodes (meta/handover). */
  announceSurvey(): void {
    for (const session of this.#byNode.values()) session.beat({ survey: true })
  }

  announceMark(): void {
    for (const session of this.#byNode.values()) session.beat({})
  }

  /** The term is over. */
  end(): void {
    const error = notLeader(this.#context.replicator)
    for (const session of this.#byNode.values()) session.orders.gone(error)
    for (const stream of this.#streams) stream.destroy(error)
    this.#byNode.clear()
    this.#byDisk.clear()
  }

  async #register(stream: NodeStream, request: holdfast.v1.Register): Promise<Session> {
    await this.#loaded
    const { cluster, disks, address } = await this.#registrations.register(stream, request)
    this.#context.check()
    this.#events.histories.registered(request)
    const { node, incarnation } = request
    if (!this.#streams.has(stream)) throw wentAway(node)
    const orders = new Orders(this.#context, node, stream, () => ++this.#orders)
    const told = request.disks.map(({ id }) => disks.find((disk) => disk.id === id))
    const heardMs = this.#context.nowMs()
    const beat: Session['beat'] = (fields) => this.#beat(stream, fields)
    const resumed = disks.map((disk) => ({ ...disk, checkedUntil: checkedUntilOf(request, disk) }))
    const session: Session = { node, incarnation, disks: resumed, told, orders, address, heardMs, beat }
    this.#versions.set(node, request.versionMax)
    stream.send({
      term: this.#context.fence,
      registered: {
        clusterId: cluster.clusterId,
        disks: disks.map((disk) => ({ ...disk })),
        clusterVersion: cluster.version,
        idsEnd: this.#events.idsEnd,
      },
    })
    return session
  }

  #enter(session: Session): void {
    const before = this.#byNode.get(session.node)
    if (before !== undefined) {
      this.#context.log.info('node attached again, its older stream ends', { node: session.node })
      this.#leaveDisks(before)
    }
    this.#byNode.set(session.node, session)
    for (const disk of session.disks) this.#byDisk.set(disk.number, session)
    before?.orders.close(new StoreError('FENCED', `node ${session.node} attached again on another stream`))
    this.#events.attached(session)
  }

  #lost(session: Session, orderly: boolean, error: StoreError | undefined): void {
    session.orders.gone(error ?? new StoreError('UNAVAILABLE', 'its stream ended'))
    if (this.#byNode.get(session.node) !== session) return
    this.#byNode.delete(session.node)
    this.#leaveDisks(session)
    if (!this.#context.ended) this.#events.lost(session, orderly)
  }

  /** A disk that was moved to another node stays with that one. */
  #leaveDisks(session: Session): void {
    for (const { number } of session.disks) if (this.#byDisk.get(number) === session) this.#byDisk.delete(number)
  }

  #message(session: Session, message: holdfast.v1.NodeMessage): void {
    if (this.#byNode.get(session.node) !== session) return
    session.heardMs = this.#context.nowMs()
    this.#events.heard(session)
    try {
      if (message.heartbeat) this.#heartbeat(session, message.heartbeat)
      else if (message.result) session.orders.onResult(message.result)
      else if (message.report) session.orders.onReport(message.report)
    } catch (error) {
      if (brokenAssertionIn(error)) this.#context.report('handle the messages of storage nodes', error)
      session.orders.close(asStoreError(error, `message of node ${session.node}`))
    }
  }

  /** The meta nodes' advertised addresses, or the configured ones until those are known. */
  #metaAddresses(): string[] {
    const { replicator, points } = this.#context
    const told = listedPeers(replicator.status(), points.machines().length > 0).flatMap((peer) => peer.addresses)
    return told.length > 0 ? told : this.#context.config.peers.map((peer) => peer.address)
  }

  #diskSettings(): holdfast.v1.Beat.$Properties {
    const { version, config, replicator } = this.#context
    const metaFilesystems = replicator.status().peers.flatMap(({ filesystem }) => filesystem ?? [])
    return { clusterVersion: version, metaFilesystems, metaReserveBytes: config.reserveBytes }
  }

  #peerAddress(node: NodeId): holdfast.v1.PeerAddress.$Properties {
    return { node, addresses: [...(this.#events.topology.nodes.get(node)?.record.addresses ?? [])] }
  }

  #beat(stream: NodeStream, { sequence = 0, survey = false, peers = [] }: holdfast.v1.Beat.$Properties): void {
    const { idsEnd } = this.#events
    const suspectAfterMs = this.#context.config.health.suspectMs
    const beat = { sequence, survey, peers, meta: this.#metaAddresses(), idsEnd, suspectAfterMs }
    stream.send({
      term: this.#context.fence,
      beat: Object.assign(beat, this.#diskSettings(), this.#events.histories.marks.beatFields()),
    })
  }

  #heartbeat(session: Session, heartbeat: holdfast.v1.Heartbeat): void {
    session.security = {
      mode: heartbeat.securityMode,
      certificateExpiresMs: heartbeat.certificateExpiresMs,
      certificates: reportedCertificates(heartbeat.certificates),
      wallMs: heartbeat.wallMs,
      heardMs: session.heardMs,
    }
    this.#events.tasksReported(session.node, heartbeat.tasks)
    const waits = this.#events.heartbeat(session, heartbeatFacts(session.told, heartbeat))
    const answer = (): void => {
      if (this.#byNode.get(session.node) !== session) return
      const peers = heartbeat.wantedPeers.slice(0, limits.peerLookupsMax).map((node) => this.#peerAddress(node))
      session.beat({ sequence: heartbeat.sequence, peers })
    }
    if (waits === undefined) answer()
    else this.#context.attempt('record the findings of a heartbeat', () => waits.then(answer)).catch(() => undefined)
  }
}
