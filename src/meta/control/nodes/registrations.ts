/**
 * Registers storage nodes: checks that a process may represent a node and its disks, and commits the registration.
 *
 * One node's registrations can be reordered. The newest must commit last, or disks only it names would be fenced.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import type { Reply } from '../../../core/meta/schema/commands.ts'
import type { ClusterRecord } from '../../../core/meta/schema/records.ts'
import { isAddress } from '../../../model/address.ts'
import { isMachineReport, type MachineReport } from '../../../model/disks/machine.ts'
import { StoreError } from '../../../model/errors.ts'
import { incarnationOf } from '../../../model/fence.ts'
import { isHexId, isNodeId, type NodeId } from '../../../model/ids.ts'
import { quote } from '../../../model/names.ts'
import type { DiskState } from '../../../model/states.ts'
import { hexId } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { type DiskFacts, diskFacts, disksPerNodeMax } from './heartbeat.ts'
import type { NodeStream } from './orders.ts'
import { notLeader, type LeaderContext } from '../runtime/leader-context.ts'

/** The process that currently represents a node. */
interface NodeProcess {
  readonly node: NodeId
  readonly incarnation: string
  readonly disks: readonly { readonly id: string }[]
  readonly address: string
  /** When its last message arrived. */
  readonly heardMs: number
}

export interface RegistrationHost {
  /** See ../history/disk-check.ts. */
  readonly history: {
    checkMarks(request: holdfast.v1.Register): Promise<void>
    checkIds(request: holdfast.v1.Register): Promise<void>
  }
  /** The disk is known, and was not removed. */
  keeps(disk: string): boolean
  /** The disk is about to be registered as failed. Its incident opens before the first heartbeat. */
  registersFailed(disk: string, facts: DiskFacts): void
  /** The node's attached process, if any. */
  of(node: NodeId): NodeProcess | undefined
  all(): readonly NodeProcess[]
  isOpen(stream: NodeStream): boolean
  /** Reserves slots for new disks. Returns a function that releases them. Throws OVERLOADED at the disk limit. */
  coming(disks: readonly string[]): () => void
  located(node: NodeId, machine: MachineReport): void
  /** Checks a node that has newly formatted disks. Throws CONDITION_FAILED if they must not be accepted. */
  blank(node: NodeId, disks: readonly string[]): Promise<void>
}

/** The result of a committed registration. */
interface Registered {
  readonly cluster: ClusterRecord
  /** In the order of Register, without the omitted disks. */
  readonly disks: Extract<Reply, { kind: 'registered' }>['disks']
  readonly address: string
}

/** The latest registration of a node. */
interface Latest {
  readonly stream: NodeStream
  readonly incarnation: string
  readonly sequence: number
  /** Serializes the node's proposals. */
  readonly turns: Mutex
}

/** The last messages of a dead process, and the end of its stream, arrive within this time. */
const remnantMs = 500
const pollMs = 100
/** A process silent for this long is replaced whatever `suspectMs` is, because the new one waits only 10 s. */
const silentMaxMs = 5000

export class Registrations {
  readonly #context: LeaderContext
  readonly #host: RegistrationHost
  readonly #latest = new Map<NodeId, Latest>()
  /** Known nodes that follow a later incarnation of the cluster, and which. */
  readonly #gone = new Map<NodeId, number>()
  /** The highest such incarnation seen from any node. */
  #incarnationSeen = 0

  constructor(context: LeaderContext, host: RegistrationHost) {
    this.#context = context
    this.#host = host
  }

  /** The later cluster incarnation that the node follows, if any. Such a node never returns here. */
  laterOf(node: NodeId): number | undefined {
    return this.#gone.get(node)
  }

  /** True while the node has not registered again on another stream. */
  isLatest(node: NodeId, stream: NodeStream): boolean {
    return this.#latest.get(node)?.stream === stream
  }

  /** Registers the stream's node. Throws if the request is invalid, or the process may not represent the node. */
  async register(stream: NodeStream, request: holdfast.v1.Register): Promise<Registered> {
    this.#context.check()
    const cluster = await this.#context.queries.cluster()
    if (cluster === undefined) throw notLeader(this.#context.replicator)
    if (request.clusterId !== '' && request.clusterId !== cluster.clusterId) {
      throw new StoreError(
        'WRONG_CLUSTER',
        `node ${request.node} belongs to cluster ${request.clusterId}, this one is ${cluster.clusterId}: check --meta and the disks`,
      )
    }
    if (!isNodeId(request.node)) {
      throw new StoreError('INVALID_ARGUMENT', 'register: the node id is not valid: use a-z, 0-9, ".", "_" and "-"')
    }
    // A node that is refused below is evidence too. Its refusal does not wait, because a deposed leader cannot judge.
    const checked = this.#host.history.checkMarks(request)
    checked.catch(() => undefined)
    this.#checkFence(request, (await this.#context.queries.node(request.node)) !== undefined)
    await checked
    if (request.versionMax < cluster.version) {
      throw new StoreError(
        'INCOMPATIBLE_VERSION',
        `node ${request.node} supports version ${request.versionMax}, the cluster runs ${cluster.version}: upgrade it`,
      )
    }
    const told = registration(request)
    // A known node whose disks are all absent registers so that the status can name them.
    if (told.disks.length === 0 && (await this.#context.queries.node(request.node)) === undefined)
      throw new StoreError('INVALID_ARGUMENT', `register ${request.node}: a new node needs a disk`)
    const machine = machineOf(request)
    await this.#checkOwnDisks(request)
    await this.#checkAlone(stream, request)
    // A node reports a failed disk until it restarts. Omit a removed one, which would otherwise return as new.
    const disks = told.disks.filter(({ id, state }) => state !== 'failed' || this.#host.keeps(id))
    for (const disk of request.disks) if (disk.state === 'failed') this.#host.registersFailed(disk.id, diskFacts(disk))
    const proposal = { ...told, disks }
    const ids = disks.map((disk) => disk.id)
    const release = this.#host.coming(ids)
    try {
      const turns = this.#recordLatest(stream, request)
      if (request.disks.some((disk) => disk.blank)) await this.#host.blank(proposal.node, ids)
      await this.#host.history.checkIds(request)
      const reply = await turns.run(() => {
        if (!this.isLatest(request.node, stream)) throw overtaken(request.node)
        return this.#context.propose(proposal)
      })
      if (!reply.ok) throw new StoreError(reply.code, reply.message)
      if (reply.kind !== 'registered') throw new StoreError('INTERNAL', 'registerNode was answered by another reply')
      if (machine !== undefined) this.#host.located(request.node, machine)
      return { cluster, disks: reply.disks, address: proposal.addresses[0] ?? '' }
    } catch (error) {
      release()
      throw error
    }
  }

  /**
   * Throws PERMISSION_DENIED for a disk of another node, until an operator removes it there. Otherwise one stolen node
   * could take over the replicas of every node that restarts.
   */
  async #checkOwnDisks({ node, disks }: holdfast.v1.Register): Promise<void> {
    if ((this.#context.env.security?.mode() ?? 'off') === 'off') return
    const ids = new Set(disks.map(({ id }) => id))
    for (const { number, record } of await this.#context.queries.disks()) {
      if (!ids.has(record.id) || record.node === node || record.removed) continue
      throw new StoreError(
        'PERMISSION_DENIED',
        `node ${node} reports disk ${number}, which belongs to node ${record.node}: start it as ${record.node}, or first run "holdfast node remove ${record.node} --disk ${number}"`,
      )
    }
  }

  /** Throws LOCKED if another live process has the same node id or disk. The two would replace each other endlessly. */
  async #checkAlone(stream: NodeStream, request: holdfast.v1.Register): Promise<void> {
    const { node } = request
    const sinceMs = this.#context.nowMs()
    const silentMs = Math.min(silentMaxMs, this.#context.config.health.suspectMs)
    while (this.#host.isOpen(stream)) {
      const there = this.#rivalOf(request)
      if (there === undefined) return
      if (there.heardMs - sinceMs > remnantMs) {
        const why =
          there.node === node
            ? `node ${node} is already running at ${there.address}: give this node a different --id and its own disk, or stop the other one. With holdfast server, stop the copy of the machine`
            : `a disk of node ${node} is a copy of one that node ${there.node} at ${there.address} uses: give this node an empty directory`
        throw new StoreError('LOCKED', why)
      }
      if (this.#context.nowMs() - sinceMs > silentMs) return
      await this.#context.sleep(pollMs)
    }
    throw wentAway(node)
  }

  /** Another process with this node id or one of its disk ids, as when a directory was cloned before first use. */
  #rivalOf({ node, incarnation, disks }: holdfast.v1.Register): NodeProcess | undefined {
    const there = this.#host.of(node)
    if (there !== undefined && there.incarnation !== incarnation) return there
    const ids = new Set(disks.map(({ id }) => id))
    return this.#host.all().find((other) => other.node !== node && other.disks.some(({ id }) => ids.has(id)))
  }

  /** Records the node's latest registration. Throws if a newer one from the same process has already arrived. */
  #recordLatest(stream: NodeStream, { node, incarnation, sequence }: holdfast.v1.Register): Mutex {
    const before = this.#latest.get(node)
    // Older versions send no sequence number, so the last to arrive wins.
    if (before?.incarnation === incarnation && sequence < before.sequence) throw overtaken(node)
    const turns = before?.turns ?? new Mutex()
    this.#latest.set(node, { stream, incarnation, sequence, turns })
    return turns
  }

  /** Rejects a node that has seen a later leader. After a recovery or restore, that is permanent. */
  #checkFence({ node, termSeen }: holdfast.v1.Register, isKnown: boolean): void {
    if (termSeen <= this.#context.fence) return
    const [seen, own] = [incarnationOf(termSeen), incarnationOf(this.#context.fence)]
    if (seen <= own) throw notLeader(this.#context.replicator)
    const why = `node ${node} has followed cluster incarnation ${seen}, but these meta nodes have ${own}: stop them; if they are the latest recovery, recover again until their incarnation is higher; if they are the latest restore, restore again with --seen ${seen}, a flag that holdfast server does not need`
    // Log only once: nodes retry every second.
    if (seen > this.#incarnationSeen)
      this.#context.log.warn('a storage node follows a later incarnation', { node, seen, own, reason: why })
    this.#incarnationSeen = Math.max(this.#incarnationSeen, seen)
    if (isKnown) this.#gone.set(node, seen)
    throw new StoreError('FENCED', why)
  }
}

/** Not FENCED, which a node takes to mean that these meta nodes are outdated. Its retry reveals any id conflict. */
export function overtaken(node: NodeId): StoreError {
  return new StoreError('UNAVAILABLE', `node ${node} has registered again on another stream`)
}

export function wentAway(node: NodeId): StoreError {
  return new StoreError('CANCELLED', `node ${node} disconnected`)
}

function machineOf({ node, machine }: holdfast.v1.Register): MachineReport | undefined {
  if (!machine) return undefined
  const report = { name: machine.name, declared: machine.declared, boot: machine.boot }
  if (isMachineReport(report)) return report
  throw new StoreError(
    'INVALID_ARGUMENT',
    `register ${node}: machine ${quote(report.name)} or its boot id is not valid`,
  )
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
  if (ids.size !== request.disks.length || ids.size > disksPerNodeMax) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `register ${request.node}: give at most ${disksPerNodeMax} different disks`,
    )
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
