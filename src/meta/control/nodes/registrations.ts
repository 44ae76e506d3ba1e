/**
 * Registration of storage nodes: who may speak for a node and its disks, and what of it goes into the log.
 *
 * Registrations of one node may overtake each other, on the way and here. The later one must be the last in the log: what
 * the one of before does not name would be fenced.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import { type Reply, versionOf } from '../../../core/meta/schema/commands.ts'
import type { ClusterRecord } from '../../../core/meta/schema/records.ts'
import { isAddress } from '../../../model/address.ts'
import { StoreError } from '../../../model/errors.ts'
import { incarnationOf } from '../../../model/fence.ts'
import { formatChunkId, isHexId, isNodeId, type NodeId } from '../../../model/ids.ts'
import { quote } from '../../../model/names.ts'
import type { DiskState } from '../../../model/states.ts'
import { hexId, safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { diskFacts, disksPerNodeMax } from './heartbeat.ts'
import type { NodeStream } from './orders.ts'
import { notLeader, type Term } from '../runtime/leader-context.ts'

/** A process that speaks for a node now. */
interface Speaker {
  readonly node: NodeId
  readonly incarnation: string
  readonly disks: readonly { readonly id: string }[]
  readonly address: string
  /** When it said something last. */
  readonly heardMs: number
}

export interface RegistrationHost {
  /** The disk is known, and was not removed. */
  keeps(disk: string): boolean
  /** The process that speaks for the node, when one is attached. */
  of(node: NodeId): Speaker | undefined
  all(): readonly Speaker[]
  isOpen(stream: NodeStream): boolean
  /**
   * A node comes with these disks; what it gives is called when they are not registered. Throws OVERLOADED when with the new ones
   * among them there were too many.
   */
  coming(disks: readonly string[]): () => void
  /** A node comes with disks made of empty directories. Throws CONDITION_FAILED when they are not to be taken for new. */
  blank(node: NodeId, disks: readonly string[]): Promise<void>
}

/** What is in the log of a node that has registered. */
interface Registered {
  readonly cluster: ClusterRecord
  /** In the order of Register, without those that are left out. */
  readonly disks: Extract<Reply, { kind: 'registered' }>['disks']
  readonly address: string
}

/** The latest registration of a node. */
interface Latest {
  readonly stream: NodeStream
  readonly incarnation: string
  readonly sequence: number
  /** Its registrations go into the log one after the other. */
  readonly turns: Mutex
}

/** What a process had sent before its end is read within this, and the end of its stream. */
const remnantMs = 500
const lookMs = 100
/** Who says nothing for so long gives way, however patient the cluster is: the new one waits 10 s for its answer. */
const silentMaxMs = 5000

export class Registrations {
  readonly #term: Term
  readonly #host: RegistrationHost
  readonly #latest = new Map<NodeId, Latest>()
  /** Known nodes that follow a later incarnation of the cluster, and which. */
  readonly #gone = new Map<NodeId, number>()
  /** The latest of these incarnations, of any node. */
  #incarnationSeen = 0

  constructor(term: Term, host: RegistrationHost) {
    this.#term = term
    this.#host = host
  }

  /** The later incarnation of the cluster that the node follows, so that it will not come back here; undefined: none. */
  laterOf(node: NodeId): number | undefined {
    return this.#gone.get(node)
  }

  /** True while the node has not registered again on another stream. */
  isLatest(node: NodeId, stream: NodeStream): boolean {
    return this.#latest.get(node)?.stream === stream
  }

  /** Registers the node that speaks on the stream. Throws why it may not speak for the node or its disks, or what is wrong in the request. */
  async register(stream: NodeStream, request: holdfast.v1.Register): Promise<Registered> {
    this.#term.check()
    const cluster = await this.#term.queries.cluster()
    if (cluster === undefined) throw notLeader(this.#term.replicator)
    if (request.clusterId !== '' && request.clusterId !== cluster.clusterId) {
      throw new StoreError(
        'WRONG_CLUSTER',
        `node ${request.node} belongs to cluster ${request.clusterId}, this one is ${cluster.clusterId}: check --meta and the disks`,
      )
    }
    if (!isNodeId(request.node)) {
      throw new StoreError('INVALID_ARGUMENT', 'register: the node id is not valid: use a-z, 0-9, ".", "_" and "-"')
    }
    this.#checkFence(request, (await this.#term.queries.node(request.node)) !== undefined)
    if (request.versionMax < cluster.version) {
      throw new StoreError(
        'INCOMPATIBLE_VERSION',
        `node ${request.node} supports version ${request.versionMax}, the cluster runs ${cluster.version}: upgrade it`,
      )
    }
    const told = registration(request)
    await this.#checkAlone(stream, request)
    // A node names a failed disk for as long as its process runs: one that was removed meanwhile would be back, as a new one.
    const disks = told.disks.filter(({ id, state }) => state !== 'failed' || this.#host.keeps(id))
    const proposal = { ...told, disks }
    const ids = disks.map((disk) => disk.id)
    const stayAway = this.#host.coming(ids)
    try {
      const turns = this.#comes(stream, request)
      if (request.disks.some((disk) => disk.blank)) await this.#host.blank(proposal.node, ids)
      await this.#reserveIds(request, cluster.nextChunk)
      const reply = await turns.run(() => {
        if (!this.isLatest(request.node, stream)) throw overtaken(request.node)
        return this.#term.propose(proposal)
      })
      if (!reply.ok) throw new StoreError(reply.code, reply.message)
      if (reply.kind !== 'registered') throw new StoreError('INTERNAL', 'registerNode was answered by another reply')
      return { cluster, disks: reply.disks, address: proposal.addresses[0] ?? '' }
    } catch (error) {
      stayAway()
      throw error
    }
  }

  /**
   * Two processes with one name, or with one disk, would take each other's place for ever, and the disks of neither would count: the one
   * that speaks stays. Throws LOCKED.
   */
  async #checkAlone(stream: NodeStream, request: holdfast.v1.Register): Promise<void> {
    const { node } = request
    const sinceMs = this.#term.nowMs()
    const silentMs = Math.min(silentMaxMs, this.#term.config.health.suspectMs)
    while (this.#host.isOpen(stream)) {
      const there = this.#rivalOf(request)
      if (there === undefined) return
      if (there.heardMs - sinceMs > remnantMs) {
        const why =
          there.node === node
            ? `node ${node} runs at ${there.address} already: give this one another --id and a disk of its own, or stop that one`
            : `a disk of node ${node} is a copy of one that node ${there.node} at ${there.address} uses: give this node an empty directory`
        throw new StoreError('LOCKED', why)
      }
      if (this.#term.nowMs() - sinceMs > silentMs) return
      await this.#term.sleep(lookMs)
    }
    throw wentAway(node)
  }

  /** Another process that speaks for the node, or for one of its disks: a directory that was copied before any cluster had it. */
  #rivalOf({ node, incarnation, disks }: holdfast.v1.Register): Speaker | undefined {
    const there = this.#host.of(node)
    if (there !== undefined && there.incarnation !== incarnation) return there
    const ids = new Set(disks.map(({ id }) => id))
    return this.#host.all().find((other) => other.node !== node && other.disks.some(({ id }) => ids.has(id)))
  }

  /** Notes the registration as the latest of its node. Throws when a later one of the same process came before it. */
  #comes(stream: NodeStream, { node, incarnation, sequence }: holdfast.v1.Register): Mutex {
    const before = this.#latest.get(node)
    // Of a program that does not count them, the one that comes last is the latest.
    if (before?.incarnation === incarnation && sequence < before.sequence) throw overtaken(node)
    const turns = before?.turns ?? new Mutex()
    this.#latest.set(node, { stream, incarnation, sequence, turns })
    return turns
  }

  /** A node that has followed a later leader obeys this one no more; after a recovery or a restore it never will again. */
  #checkFence({ node, termSeen }: holdfast.v1.Register, isKnown: boolean): void {
    if (termSeen <= this.#term.fence) return
    const [seen, own] = [incarnationOf(termSeen), incarnationOf(this.#term.fence)]
    if (seen <= own) throw notLeader(this.#term.replicator)
    const why = `node ${node} has followed incarnation ${seen} of the cluster and this is ${own}: stop these meta nodes, or if they were recovered last, recover again until it is above that; if restored, restore again with --seen ${seen}`
    // Nodes come back every second.
    if (seen > this.#incarnationSeen)
      this.#term.log.warn('a storage node follows a later incarnation', { node, seen, own, reason: why })
    this.#incarnationSeen = Math.max(this.#incarnationSeen, seen)
    if (isKnown) this.#gone.set(node, seen)
    throw new StoreError('FENCED', why)
  }

  /**
   * A disk that holds an id beyond every one that was handed out is newer than this metadata: its ids must not be handed
   * out again, and nothing may be deleted until someone has looked (docs/RULES.md, rule 2).
   */
  async #reserveIds(request: holdfast.v1.Register, nextChunk: number): Promise<void> {
    let highest = 0
    for (const disk of request.disks) highest = Math.max(highest, safeCounter(disk.chunkIdMax, 'chunk_id_max'))
    if (highest < nextChunk) return
    if (this.#term.version < versionOf('reserveChunkIds', this.#term.toldIncarnation > 1)) return
    this.#term.log.warn('a disk holds chunks newer than the metadata', {
      node: request.node,
      chunk: formatChunkId(highest),
    })
    const reply = await this.#term.propose({ kind: 'reserveChunkIds', above: highest + 1 })
    if (!reply.ok) throw new StoreError(reply.code, `register ${request.node}: ${reply.message}`)
  }
}

/** Not FENCED: to a node that would mean that these meta nodes are outdated. When it comes again it hears who has its name. */
export function overtaken(node: NodeId): StoreError {
  return new StoreError('UNAVAILABLE', `node ${node} has registered again on another stream`)
}

export function wentAway(node: NodeId): StoreError {
  return new StoreError('CANCELLED', `node ${node} went away`)
}

function registration(request: holdfast.v1.Register): {
  kind: 'registerNode'
  node: NodeId
  addresses: string[]
  zone: string
  incarnation: string
  disks: { id: string; state: DiskState; capacityBytes: number; usedBytes: number }[]
} {
  if (request.addresses.length === 0 || request.addresses.length > 8) {
    throw new StoreError('INVALID_ARGUMENT', `register ${request.node}: give 1 to 8 addresses`)
  }
  const bad = request.addresses.find((address) => !isAddress(address))
  if (bad !== undefined) {
    throw new StoreError('INVALID_ARGUMENT', `register ${request.node}: address ${quote(bad)} is not host:port`)
  }
  if (request.zone === '' || request.zone.length > 63) {
    throw new StoreError('INVALID_ARGUMENT', `register ${request.node}: give a zone of 1 to 63 characters`)
  }
  const ids = new Set(request.disks.map((disk) => disk.id))
  if (ids.size !== request.disks.length || ids.size === 0 || ids.size > disksPerNodeMax) {
    throw new StoreError('INVALID_ARGUMENT', `register ${request.node}: give 1 to ${disksPerNodeMax} different disks`)
  }
  if (!request.disks.every((disk) => isHexId(disk.id))) {
    throw new StoreError('INVALID_ARGUMENT', `register ${request.node}: a disk id is not 32 hex digits`)
  }
  return {
    kind: 'registerNode',
    node: request.node,
    addresses: [...request.addresses],
    zone: request.zone,
    incarnation: hexId(request.incarnation, 'incarnation'),
    disks: request.disks.map((disk) => {
      const { state, capacityBytes, usedBytes } = diskFacts(disk)
      return { id: disk.id, state, capacityBytes, usedBytes }
    }),
  }
}
