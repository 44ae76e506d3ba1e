/**
 * The leader's in-memory view of nodes and disks: committed records, heartbeat data and the placement table. It lags
 * slightly behind the committed state, so `apply` rechecks every decision based on it.
 *
 * Invariants:
 * - A disk has placement weight only while its node is up, active and not suspect, and the disk is live, ok, not slow
 *   and able to list its chunks. placement/place-chunks.ts has the exception for suspect disks.
 * - A replica is valid only while its disk is live and reconciled, and its node is not known to be down.
 */

import type { PlacedScheme, Scheme } from '../../../model/erasure/scheme.ts'
import { placedScheme } from '../../../core/erasure/layout.ts'
import { withFreeSlot } from '../../../core/meta/replicas/chunks.ts'
import type { DiskRecord, NodeRecord, ReplicaRecord, StoredReplicaState } from '../../../core/meta/schema/records.ts'
import { PlacementTable } from '../../../core/placement/placement.ts'
import { type DiskLocation, FailureDomains } from '../../../core/placement/spread.ts'
import type { CountedCopy } from '../../../core/repair/class.ts'
import { StoreError } from '../../../model/errors.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { storedMachine } from '../../../model/disks/machine.ts'
import { type Space, sumSpace } from '../../../model/disks/space.ts'
import type { Health, ReplicaState } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { MemberCounts } from '../../../model/disks/counted-replicas.ts'
import { aloneMembers, noPair, type Pair, readPair } from '../alone/pair.ts'
import { NodeMachines } from '../machines/node-machines.ts'
import type { HeartbeatFacts } from './heartbeat.ts'
import { SharedFilesystems } from './shared-filesystems.ts'
import { Worker, type LeaderContext } from '../runtime/leader-context.ts'
import {
  comesBack,
  type DiskView,
  diskView,
  hasHeadroom,
  keptForClients,
  isHealthy,
  isLeaving,
  isSuspect,
  isUnavailable,
  locationOfNode,
  type NodeView,
  shownReplicaState,
  takeCondition,
  takeRecord,
} from './views.ts'
import { limitedCopies } from '../../../model/disks/replica-limit.ts'
import { logScatter } from '../placement/scatter.ts'

/** Called after the view has changed. */
export interface TopologyEvents {
  disk(before: DiskRecord | undefined, after: DiskView): void
  node(after: NodeView, before: NodeRecord | undefined): void
  /** Its node runs without the disk. */
  gone(disk: DiskNumber): void
  /** A disk began to accept new replicas or moves, or its `healthy` flag changed. */
  diskQualityChanged(turnedUnhealthy: boolean): void
  /** The failure domains may have changed. */
  domains(): void
}

/** How long to avoid a disk after NO_SPACE. Its heartbeats may lag behind its writes. */
const refusalMs = 30_000
const inflightHalvingBytes = 64 * 1024 * 1024
/** Until the next heartbeat, a copy counts at twice its length: if it does not fit an extent, the rest is wasted. */
const unheardCopyFactor = 2
/** Weight factor of a flapping node: the last choice, but still usable. */
const flappingShare = 1 / 1024

export class Topology {
  readonly nodes = new Map<NodeId, NodeView>()
  readonly disks = new Map<DiskNumber, DiskView>()
  /** Disks on which corruption was found. Their replicas pending deletion can no longer be assumed intact. */
  readonly disksWithCorruption = new Set<DiskNumber>()
  readonly filesystems = new SharedFilesystems()
  readonly placement: PlacementTable
  readonly nodeMachines: NodeMachines
  /** It follows each entry at once, because the check of a commit depends on it. */
  pair: Pair = noPair
  readonly #context: LeaderContext
  readonly #events: TopologyEvents
  /** Ids of disks that are being registered. */
  readonly #expected = new Set<string>()
  readonly #staleNodes = new Set<NodeId>()
  readonly #staleDisks = new Set<DiskNumber>()
  readonly #refresh: Worker
  #live: FailureDomains | undefined
  #loaded = false

  constructor(context: LeaderContext, events: TopologyEvents) {
    this.#context = context
    this.#events = events
    this.placement = new PlacementTable(context.config.placement.scatterWidth)
    this.nodeMachines = new NodeMachines(context, this.nodes, (nodes) => this.#machinesChanged(nodes))
    this.#refresh = new Worker(context, 'refresh the view of nodes', () => this.#reload(), { isEssential: true })
  }

  async load(): Promise<void> {
    for (const { id, record } of await this.#context.queries.nodes()) this.#setNode(id, record)
    for (const { number, record } of await this.#context.queries.disks()) this.#setDisk(number, record)
    this.#loaded = true
    this.machinesApplied()
    logScatter(this.#context, this.nodes.size)
    this.#refresh.kick()
  }

  machinesApplied(): void {
    this.pair = readPair(this.#context.points.records)
  }

  nodeChanged(node: NodeId): void {
    this.#staleNodes.add(node)
    if (this.#loaded) this.#refresh.kick()
  }

  diskChanged(disk: DiskNumber): void {
    this.#staleDisks.add(disk)
    if (this.#loaded) this.#refresh.kick()
  }

  /** Reserves slots for new disk ids, and returns a function that releases them. Throws OVERLOADED at the limit. */
  expect(ids: readonly string[]): () => void {
    const max = limits.disksMax
    if (this.disks.size + this.#expected.size + ids.length > max) {
      const all = new Set(this.#expected)
      for (const { record } of this.disks.values()) all.add(record.id)
      const fresh = ids.filter((id) => !all.has(id)).length
      if (fresh > 0 && all.size + fresh > max) {
        throw new StoreError(
          'OVERLOADED',
          `the cluster has ${all.size} disks, and ${fresh} more would exceed the limit of ${max}: remove nodes and disks that are permanently lost ("holdfast node remove ID")`,
        )
      }
    }
    for (const id of ids) this.#expected.add(id)
    return () => {
      for (const id of ids) this.#expected.delete(id)
    }
  }

  /** The disk with this id is known, and was not removed. */
  keeps(id: string): boolean {
    return [...this.disks.values()].some(({ record }) => record.id === id && !record.removed)
  }

  /** Takes the facts about a failed disk from its node's registration. */
  noteFailure(id: string, reason: string, sinceSuccessMs: number): void {
    const disk = [...this.disks.values()].find(({ record }) => record.id === id && !record.removed)
    if (disk === undefined) return
    disk.reason = reason
    if (sinceSuccessMs > 0) disk.lastSuccessMs = this.#context.nowMs() - sinceSuccessMs
  }

  /** An empty `reason` keeps the previous one. */
  setHealth(node: NodeId, health: Health, reason = ''): void {
    const view = this.nodes.get(node)
    if (view === undefined) return
    if (health === 'up' || reason !== '') view.healthReason = health === 'up' ? '' : reason
    if (view.health === health) return
    view.health = health
    if (health !== 'up') this.nodeMachines.silent(node)
    view.turnedMs = this.#context.nowMs()
    this.#reweighNode(view)
  }

  /** Marks the disk as slow. An undefined `reason` clears the mark. */
  setSlow(disk: DiskNumber, reason: string | undefined): void {
    const view = this.disks.get(disk)
    if (view === undefined) return
    view.slow = reason
    this.#reweigh(view)
  }

  /** Marks a disk that repeatedly failed to list its chunks. */
  setUnlisted(disk: DiskNumber): void {
    const view = this.disks.get(disk)
    if (view === undefined || view.record.reconciled) return
    view.unlisted = true
    this.#reweigh(view)
  }

  heartbeat(
    node: NodeId,
    inflightBytes: number,
    disks: HeartbeatFacts['disks'],
    { faults, check, complete }: Pick<HeartbeatFacts, 'faults' | 'check' | 'complete'>,
  ): void {
    const view = this.nodes.get(node)
    if (view === undefined) return
    view.inflightBytes = inflightBytes
    view.faults = faults
    view.check = check
    for (const number of view.record.disks) {
      const disk = this.disks.get(number)
      if (disk === undefined) continue
      disk.absent = !disks.some((usage) => usage.number === number)
      const wasGone = disk.gone
      disk.gone = disk.absent && complete
      if (disk.gone && !wasGone) this.#events.gone(number)
    }
    for (const usage of disks) {
      const disk = this.disks.get(usage.number)
      if (disk === undefined) continue
      const hadHeadroom = hasHeadroom(disk)
      disk.capacityBytes = usage.capacityBytes
      disk.usedBytes = usage.usedBytes
      if (usage.freeForNewBytes > disk.freeForNewBytes || usage.liveBytes < disk.liveBytes) disk.refusedUntilMs = 0
      disk.freeForNewBytes = usage.freeForNewBytes
      disk.compactableBytes = usage.compactableBytes
      disk.headroomBytes = usage.headroomBytes
      disk.chunks = usage.chunks
      disk.liveBytes = usage.liveBytes
      if (!hadHeadroom && hasHeadroom(disk)) this.#events.diskQualityChanged(false)
      this.filesystems.set(disk, usage.filesystem)
      takeCondition(disk, usage, this.#context.nowMs())
      disk.placedBytes = 0
      disk.copiedBytes = 0
    }
    this.#reweighNode(view)
  }

  /** True unless the node has been flapping recently. */
  isSteady({ unsteady }: NodeView): boolean {
    return (unsteady?.steadyAtMs ?? 0) <= this.#context.nowMs()
  }

  /** The disk rejected a copy for lack of space. It regains its weight when it frees space, or after `refusalMs`. */
  refused(disk: DiskNumber): void {
    const view = this.disks.get(disk)
    if (view === undefined) return
    view.refusedUntilMs = this.#context.nowMs() + refusalMs
    this.#reweigh(view)
  }

  nodeOf(disk: DiskNumber): NodeView | undefined {
    const view = this.disks.get(disk)
    return view === undefined ? undefined : this.nodes.get(view.record.node)
  }

  /** True if the disk or its node is being drained. */
  isDraining(disk: DiskNumber): boolean {
    return this.disks.get(disk)?.record.drain !== undefined || this.nodeOf(disk)?.record.mode === 'draining'
  }

  /** The valid, available replicas. `moving`: the disk that the balancer is moving a replica off. */
  counted(replicas: readonly ReplicaRecord[], moving?: DiskNumber): CountedCopy[] {
    const out: CountedCopy[] = []
    for (const replica of replicas) {
      if (replica.state !== 'current') continue
      const disk = this.disks.get(replica.disk)
      const node = disk === undefined ? undefined : this.nodes.get(disk.record.node)
      if (disk === undefined || node === undefined || !disk.record.reconciled || isUnavailable(disk.record, node))
        continue
      const leaving = node.record.mode === 'draining' || disk.record.drain !== undefined
      const { disk: number } = replica
      out.push({
        disk: number,
        zone: node.record.zone,
        machine: node.machine,
        node: node.id,
        healthy: isHealthy(disk, node) && !leaving,
        leaving: leaving || number === moving,
      })
    }
    return out
  }

  /** Unavailable disks whose replicas become valid again if they return. */
  returnable(replicas: readonly ReplicaRecord[]): DiskNumber[] {
    const disks: DiskNumber[] = []
    for (const replica of replicas) {
      const view = this.disks.get(replica.disk)
      if (replica.state !== 'current' || view === undefined || !comesBack(view)) continue
      const { record } = view
      if (!record.reconciled || isUnavailable(record, this.nodes.get(record.node))) disks.push(replica.disk)
    }
    return disks
  }

  /** True when the replica list has a free slot. */
  hasRoom(replicas: readonly ReplicaRecord[]): boolean {
    return withFreeSlot(replicas, (disk) => this.disks.get(disk)?.record.live === true) !== undefined
  }

  /** Counts the replicas in planned downtime, with the wall time by which all should be back. */
  expected(replicas: readonly ReplicaRecord[]): { copies: number; untilMs: number } {
    let copies = 0
    let untilMs = 0
    for (const replica of replicas) {
      const node = replica.state === 'current' ? this.nodeOf(replica.disk) : undefined
      const disk = this.disks.get(replica.disk)
      if (node === undefined || disk === undefined || !isUnavailable(disk.record, node) || !comesBack(disk)) continue
      const away = node.record.mode === 'maintenance'
      const isBack = node.record.health === 'up' && node.graceUntilMs > this.#context.env.clock.wallMs()
      if (!away && !isBack) continue
      copies++
      untilMs = Math.max(untilMs, away ? node.record.maintenanceUntilMs : node.graceUntilMs)
    }
    return { copies, untilMs }
  }

  /** The failure domains that the cluster has. Those that are down count, and removed or draining ones do not. */
  get members(): FailureDomains {
    return this.placement.members
  }

  /** What a new chunk's replicas are counted by. */
  get writeMembers(): MemberCounts {
    const { writing } = this.pair
    return writing === undefined ? this.members.count : aloneMembers(writing.machine, writing.acks)
  }

  /** The `members` that are not down. */
  get live(): FailureDomains {
    return (this.#live ??= new FailureDomains(this.#locate((disk, node) => disk.record.live && !isLeaving(disk, node))))
  }

  placedScheme(scheme: Scheme): PlacedScheme {
    return placedScheme(this.members.nodes, scheme, this.#context.version, this.#context.points.machines().length > 0)
  }

  get replicaLimit(): number {
    return this.#context.points.defaults().replicaLimit
  }

  /** The replicas that a new chunk gets if this many are requested. */
  limited(requested: number): number {
    return limitedCopies(requested, this.replicaLimit)
  }

  get memberZones(): number {
    return this.members.count.zone
  }

  locationOf(disk: DiskNumber): DiskLocation | undefined {
    const node = this.nodeOf(disk)
    return node && { disk, ...locationOfNode(node) }
  }

  #locate(includes: (disk: DiskView, node: NodeView) => boolean): DiskLocation[] {
    return [...this.disks.values()].flatMap((disk) => {
      const node = this.nodes.get(disk.record.node)
      return node !== undefined && includes(disk, node) ? [{ ...locationOfNode(node), disk: disk.number }] : []
    })
  }

  /** The used fraction of the disk, after subtracting `lessBytes`. */
  fullness(disk: DiskNumber, lessBytes = 0): number {
    const view = this.disks.get(disk)
    return view === undefined || view.capacityBytes === 0 ? 1 : (view.usedBytes - lessBytes) / view.capacityBytes
  }

  /** The space of the disks in service whose nodes have reported to this leader. */
  space(): Space {
    return sumSpace([...this.disks.values()].filter(({ heard, record }) => heard && record.live))
  }

  /** True when the disk accepts new replicas. */
  eligible(disk: DiskNumber): boolean {
    const view = this.disks.get(disk)
    return view !== undefined && this.#weight(view) > 0
  }

  /** Disks that would accept new replicas if their nodes were not suspected. */
  suspectedWithRoom(): DiskLocation[] {
    return this.#locate(
      (disk, node) => node.health === 'suspected' && this.#weight(disk, { ...node, health: 'up' }) > 0,
    )
  }

  replicaState(disk: DiskNumber, stored: StoredReplicaState): ReplicaState {
    const record = this.disks.get(disk)?.record
    return shownReplicaState(record, stored, record !== undefined && isUnavailable(record, this.nodes.get(record.node)))
  }

  restartRepairs(disk: DiskNumber): boolean {
    return this.disks.get(disk)?.restartRepairs === true
  }

  addresses(numbers: Iterable<DiskNumber>): holdfast.v1.DiskAddress.$Properties[] {
    const out: holdfast.v1.DiskAddress.$Properties[] = []
    for (const disk of [...new Set(numbers)].sort((a, b) => a - b)) {
      const view = this.disks.get(disk)
      const node = view === undefined ? undefined : this.nodes.get(view.record.node)
      if (view === undefined || node === undefined) continue
      out.push({
        disk,
        node: node.id,
        addresses: [...node.record.addresses],
        zone: node.record.zone,
        health: node.health === 'up' && isSuspect(view, node) ? 'suspected' : node.health,
        generation: view.record.generation,
        ...(node.addressProblem === '' ? {} : { addressProblem: node.addressProblem }),
      })
    }
    return out
  }

  /** Accounts for a placed chunk, which steers placement to emptier disks until the next heartbeat. */
  placed(disk: DiskNumber, bytes: number): void {
    const view = this.disks.get(disk)
    if (view === undefined) return
    view.placedBytes += bytes
    this.#reweigh(view)
  }

  /** Accounts for a scheduled copy to the disk. */
  copying(disk: DiskNumber, bytes: number): void {
    const view = this.disks.get(disk)
    if (view === undefined) return
    view.copyingBytes += bytes
    this.#reweigh(view)
  }

  /** The copy succeeded or failed. The next heartbeat reports the space that it used. */
  copied(disk: DiskNumber, bytes: number): void {
    const view = this.disks.get(disk)
    if (view === undefined) return
    view.copyingBytes -= bytes
    view.copiedBytes += bytes
  }

  /** The placement weight by free space, ignoring the disk's state. 0: the disk accepts nothing. */
  roomWeight(disk: DiskView, node: NodeView): number {
    if (node.health !== 'up' || node.record.mode !== 'active' || !disk.record.live || disk.unlisted) return 0
    if (disk.record.drain !== undefined) return 0
    if (disk.refusedUntilMs > this.#context.nowMs()) return 0
    // The next chunk might not fit.
    if (disk.freeForNewBytes + disk.compactableBytes < limits.chunkBytesMax) return 0
    // Clients prefetch placements and use few of them, so placed bytes lower the weight but never to zero.
    const shareBytes = disk.freeForNewBytes / this.filesystems.groupOf(disk).length
    const freeBytes = Math.max(shareBytes - disk.placedBytes, limits.chunkBytesMax)
    return ((this.isSteady(node) ? 1 : flappingShare) * freeBytes) / (1 + node.inflightBytes / inflightHalvingBytes)
  }

  /** The free bytes without the copies that no heartbeat has shown yet. Negative if those use the headroom. */
  freeAfterCopies(disk: DiskView): number {
    const ordered = this.filesystems.groupOf(disk).reduce((sum, one) => sum + one.copyingBytes + one.copiedBytes, 0)
    return disk.freeForNewBytes - unheardCopyFactor * ordered
  }

  /** Bytes that the disk accepts for drains and rebalancing. */
  roomForMoves(disk: DiskView): number {
    return disk.weight === 0 ? 0 : Math.max(0, this.freeAfterCopies(disk) - keptForClients(disk))
  }

  #setNode(id: NodeId, record: NodeRecord): void {
    const known = this.nodes.get(id)
    if (known === undefined) {
      const [health, turnedMs] = [record.health, this.#context.nowMs()]
      const told = { healthReason: '', inflightBytes: 0, faults: [], check: undefined, unsteady: undefined }
      this.nodes.set(id, {
        id,
        record,
        machine: storedMachine(id, record),
        isMachineKnown: record.machine !== undefined,
        health,
        turnedMs,
        ...told,
        addressProblem: '',
        graceUntilMs: 0,
        stoppedMs: undefined,
      })
    } else {
      const { stopped, incarnation, maintenanceUntilMs } = known.record
      if (incarnation !== record.incarnation) known.graceUntilMs = stopped ? maintenanceUntilMs : 0
      known.record = record
    }
    this.#live = undefined
  }

  #setDisk(number: DiskNumber, record: DiskRecord): DiskView {
    let view = this.disks.get(number)
    if (view === undefined) {
      view = diskView(number, record)
      this.disks.set(number, view)
    } else takeRecord(view, record, this.#context.nowMs())
    this.#expected.delete(record.id)
    if (record.reconciled) view.unlisted = false
    this.#live = undefined
    this.#reweigh(view)
    return view
  }

  async #reload(): Promise<void> {
    const nodes = [...this.#staleNodes].sort()
    const disks = [...this.#staleDisks].sort((a, b) => a - b)
    this.#staleNodes.clear()
    this.#staleDisks.clear()
    for (const id of nodes) {
      const record = await this.#context.queries.node(id)
      if (record === undefined) continue
      const before = this.nodes.get(id)?.record
      this.#setNode(id, record)
      const view = this.nodes.get(id)
      if (view === undefined) continue
      this.#reweighNode(view)
      this.#events.node(view, before)
    }
    if (nodes.length > 0) this.nodeMachines.update()
    for (const number of disks) {
      const record = await this.#context.queries.disk(number)
      if (record === undefined) {
        const view = this.disks.get(number)
        if (view !== undefined) this.filesystems.set(view, '')
        this.disks.delete(number)
        this.placement.remove(number)
        this.#live = undefined
        continue
      }
      const before = this.disks.get(number)?.record
      const view = this.#setDisk(number, record)
      this.#events.disk(before, view)
    }
    this.#events.domains()
  }

  #machinesChanged(nodes: readonly NodeView[]): void {
    this.#live = undefined
    for (const node of nodes) this.#reweighNode(node)
    this.#events.domains()
  }

  #reweighNode(node: NodeView): void {
    for (const number of node.record.disks) {
      const disk = this.disks.get(number)
      if (disk !== undefined) this.#reweigh(disk)
    }
  }

  #reweigh(disk: DiskView): void {
    const node = this.nodes.get(disk.record.node)
    if (node === undefined) return
    const { weight: before, takesMoves: tookMoves, healthy: wasHealthy } = disk
    disk.machine = node.machine
    disk.healthy = isHealthy(disk, node)
    disk.weight = this.#weight(disk)
    disk.takesMoves = this.roomForMoves(disk) > 0
    // Partitions of one drive fail together, as the directories of one filesystem do.
    const [number, weight, filesystem] = [disk.number, disk.weight, disk.driveId || disk.filesystem]
    this.placement.set({ disk: number, weight, filesystem, isLeaving: isLeaving(disk, node), ...locationOfNode(node) })
    const takesMore = (before === 0 && disk.weight > 0) || (disk.takesMoves && !tookMoves)
    if (takesMore || disk.healthy !== wasHealthy) this.#events.diskQualityChanged(wasHealthy && !disk.healthy)
  }

  #weight(disk: DiskView, node = this.nodes.get(disk.record.node)): number {
    if (node === undefined || disk.record.state !== 'ok' || isSuspect(disk, node)) return 0
    return this.roomWeight(disk, node)
  }
}
