/**
 * The controllers of the meta leader, as the rest of the meta node sees them: take office, resign, and answer what only
 * they know. Everything here is derived state; a node that does not lead holds none of it.
 */

import type { MetaConfig } from '../../../config/types.ts'
import type { StoredReplicaState } from '../../../core/meta/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { ReplicaState } from '../../../model/words.ts'
import type { Env } from '../../../ports/env.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { NetServer } from '../../../ports/net.ts'
import { safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { nodeMethods } from '../../../wire/methods.ts'
import type { Caller } from '../callers.ts'
import type { AppliedReply, LeaderLoss } from '../types.ts'
import type { ControlStatus } from './control-status.ts'
import type { Totals } from './control-samples.ts'
import { Leadership } from './leadership.ts'
import type { AwaitedDisk } from './reconcile.ts'
import type { BelowFloor } from './repair-left.ts'
import type { AskedChunk, WhyPart } from './repair-status.ts'
import type { NodeDirection } from './node-direction.ts'
import type { ScrubAction } from './scrub-control.ts'
import type { HeldBack } from './strays.ts'
import { type ControlDeps, notLeader, Term } from './term.ts'

export type { ControlStatus } from './control-status.ts'

/** All but `bind`, `onApplied`, `become`, `resign`, `stop` and the last ones reject or throw NOT_LEADER on a node that does not lead. */
export interface Control {
  /** Registers the NodeControl service. */
  bind(server: NetServer): void
  /** This node leads in `term`, after the `loss` of another leader; whatever was known from another term is forgotten. */
  become(term: number, loss?: LeaderLoss): void
  resign(): void
  /** Called after every applied group, in order, on every node. */
  onApplied(index: number, results: readonly AppliedReply[]): void
  /** Resolves when placements and addresses can be given. */
  ready(): Promise<void>
  /** Throws NO_PLACEMENT, NO_SPACE or INVALID_ARGUMENT. */
  place(request: holdfast.v1.PlaceRequest.$Properties): holdfast.v1.PlaceReply.$Properties
  /** In order of their numbers; unknown ones are left out. */
  diskAddresses(disks: Iterable<DiskNumber>): holdfast.v1.DiskAddress.$Properties[]
  replicaState(disk: DiskNumber, stored: StoredReplicaState): ReplicaState
  /** Its index is damaged: a restart of its node brings back what it holds. */
  restartMends(disk: DiskNumber): boolean
  /** Returns at once: the node is asked to look, and only its finding counts. */
  reportReplica(request: holdfast.v1.ReportReplicaRequest.$Properties): Promise<void>
  status(): Promise<ControlStatus>
  scrubStatus(): Promise<holdfast.v1.ScrubStatusReply.$Properties>
  /** NOT_FOUND when the node, or any node with an empty name, is not attached. */
  directScrub(action: ScrubAction, node: NodeId): Promise<holdfast.v1.DirectScrubReply.$Properties>
  repairStatus(): Promise<holdfast.v1.RepairStatusReply.$Properties>
  /** Chunks below their floor that would stay there during a pause; `all`: one that holds last copies, too. */
  heldByPause(all: boolean): Promise<BelowFloor>
  /** What the copies of a chunk with this record are worth, and what is done about it. */
  whyChunk(chunk: ChunkId, record: AskedChunk): Promise<WhyPart>
  /** NOT_FOUND, CONDITION_FAILED, or INCOMPATIBLE_VERSION while the cluster version is too low. */
  directNode(direction: NodeDirection): Promise<holdfast.v1.DirectNodeReply.$Properties>
  balanceStatus(tolerance?: number): Promise<holdfast.v1.BalanceReply.$Properties>
  checkChunks(from: ChunkId, deep: boolean, caller?: Caller): Promise<holdfast.v1.CheckChunksReply.$Properties>
  checkObjects(place: holdfast.v1.FsckPlace, caller?: Caller): Promise<holdfast.v1.CheckObjectsReply.$Properties>
  /** Gauges from memory, with these totals of the state; empty on a node that does not lead. */
  samples(totals: Totals): readonly Sample[]
  incidents(request: holdfast.v1.IncidentsRequest): Promise<holdfast.v1.IncidentsReply.$Properties>
  /** A client got its answer after it had waited for so long before it asked this node. */
  waited(waitedMs: number): void
  /** True between `become` and `resign`. */
  leads(): boolean
  /** Registered nodes that are not decommissioned, with the version each supports; 0 when it was not heard in this term. */
  storageVersions(): readonly { readonly id: NodeId; readonly versionMax: number }[]
  /** Writer leases that are open; 0 on a node that does not lead. */
  openLeases(): number
  /** Replicas that nobody knows and that stay because deletes are held, as far as disks have reported. */
  heldBack(): readonly HeldBack[]
  /** Disks that did not say in full what they hold since deletes are held; says nothing while they are not. */
  awaited(): readonly AwaitedDisk[]
  stop(): Promise<void>
}

/** Makes the controllers of one meta node; nothing runs before `become`. */
export function createControl(env: Env, deps: ControlDeps, config: MetaConfig): Control {
  return new Controllers(env, deps, config)
}

class Controllers implements Control {
  readonly #env: Env
  readonly #deps: ControlDeps
  readonly #config: MetaConfig
  #leadership: Leadership | undefined
  #stopped = false

  constructor(env: Env, deps: ControlDeps, config: MetaConfig) {
    this.#env = env
    this.#deps = deps
    this.#config = config
  }

  bind(server: NetServer): void {
    server.stream(nodeMethods.attach, (stream) => {
      if (this.#leadership !== undefined) this.#leadership.sessions.accept(stream)
      else {
        stream.onMessage(() => undefined)
        stream.onClose(() => undefined)
        stream.destroy(notLeader(this.#deps.replicator))
      }
    })
  }

  become(term: number, loss?: LeaderLoss): void {
    this.resign()
    if (this.#stopped) return
    this.#env.log.info('controllers take office', { term })
    const leadership = new Leadership(new Term(term, this.#env, this.#deps, this.#config), loss)
    // Whoever needs it awaits it; a term that ends before anyone does is no error.
    leadership.loaded.catch(() => undefined)
    this.#leadership = leadership
  }

  resign(): void {
    if (this.#leadership === undefined) return
    this.#env.log.info('controllers resign')
    this.#leadership.end()
    this.#leadership = undefined
  }

  onApplied(_index: number, results: readonly AppliedReply[]): void {
    this.#leadership?.onApplied(results)
  }

  async ready(): Promise<void> {
    await this.#informed()
  }

  place(request: holdfast.v1.PlaceRequest.$Properties): holdfast.v1.PlaceReply.$Properties {
    return this.#leading().answers.place(request)
  }

  diskAddresses(disks: Iterable<DiskNumber>): holdfast.v1.DiskAddress.$Properties[] {
    return this.#leading().topology.addresses(disks)
  }

  replicaState(disk: DiskNumber, stored: StoredReplicaState): ReplicaState {
    return this.#leading().topology.replicaState(disk, stored)
  }

  restartMends(disk: DiskNumber): boolean {
    return this.#leading().topology.restartMends(disk)
  }

  async reportReplica(request: holdfast.v1.ReportReplicaRequest.$Properties): Promise<void> {
    const chunk = safeCounter(request.chunk ?? 0, 'chunk')
    const disk = safeCounter(request.disk ?? 0, 'disk', 0xffff_ffff)
    if (chunk === 0 || disk === 0) {
      throw new StoreError('INVALID_ARGUMENT', 'report a replica: name the chunk and the disk')
    }
    this.#leading().reported(chunk, disk, request.code ?? '')
  }

  samples(totals: Totals): readonly Sample[] {
    return this.#leadership?.answers.samples(totals) ?? []
  }

  async status(): Promise<ControlStatus> {
    return (await this.#informed()).answers.status()
  }

  scrubStatus(): Promise<holdfast.v1.ScrubStatusReply.$Properties> {
    return this.#leading().scrub.status()
  }

  directScrub(action: ScrubAction, node: NodeId): Promise<holdfast.v1.DirectScrubReply.$Properties> {
    return this.#leading().scrub.direct(action, node)
  }

  async repairStatus(): Promise<holdfast.v1.RepairStatusReply.$Properties> {
    return (await this.#informed()).answers.repairStatus()
  }

  async heldByPause(all: boolean): Promise<BelowFloor> {
    return (await this.#informed()).answers.heldByPause(all)
  }

  whyChunk(chunk: ChunkId, record: AskedChunk): Promise<WhyPart> {
    return this.#leading().answers.whyChunk(chunk, record)
  }

  async directNode(direction: NodeDirection): Promise<holdfast.v1.DirectNodeReply.$Properties> {
    return (await this.#informed()).answers.directNode(direction)
  }

  async balanceStatus(tolerance = 0): Promise<holdfast.v1.BalanceReply.$Properties> {
    return this.#leading().balance.status(tolerance)
  }

  async checkChunks(from: ChunkId, deep: boolean, caller?: Caller): Promise<holdfast.v1.CheckChunksReply.$Properties> {
    return (await this.#informed()).answers.checkChunks(from, deep, caller)
  }

  async checkObjects(
    place: holdfast.v1.FsckPlace,
    caller?: Caller,
  ): Promise<holdfast.v1.CheckObjectsReply.$Properties> {
    return (await this.#informed()).answers.checkObjects(place, caller)
  }

  async incidents(request: holdfast.v1.IncidentsRequest): Promise<holdfast.v1.IncidentsReply.$Properties> {
    return (await this.#informed()).answers.incidents(request)
  }

  waited(waitedMs: number): void {
    this.#leadership?.waited(waitedMs)
  }

  leads(): boolean {
    return this.#leadership !== undefined
  }

  storageVersions(): readonly { readonly id: NodeId; readonly versionMax: number }[] {
    return this.#leadership?.answers.storageVersions() ?? []
  }

  openLeases(): number {
    return this.#leadership?.answers.openLeases() ?? 0
  }

  heldBack(): readonly HeldBack[] {
    return this.#leadership?.answers.heldBack() ?? []
  }

  awaited(): readonly AwaitedDisk[] {
    return this.#leadership?.answers.awaited() ?? []
  }

  stop(): Promise<void> {
    this.#stopped = true
    this.resign()
    return Promise.resolve()
  }

  #leading(): Leadership {
    if (this.#leadership === undefined) throw notLeader(this.#deps.replicator)
    return this.#leadership
  }

  /** Right after a change of leaders the view of the nodes is empty: nothing may be told or decided by it. */
  async #informed(): Promise<Leadership> {
    const leadership = this.#leading()
    await leadership.loaded
    return leadership
  }
}
