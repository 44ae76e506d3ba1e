/**
 * Admin actions on a storage node, with a preview of their impact on redundancy.
 *
 * Each disk entry repeats its chunk's replicas, so one range scan gives the impact (docs/RULES.md, rule 12). An action
 * needs `force` if it would take chunks below their minimum (a majority, --min-copies, --min-zones), cause puts to be
 * refused, start a drain that cannot finish or that ends on fewer machines, leave chunks on one machine, or leave no room
 * for a stripe. A member of a stripe with m parity chunks counts like a chunk with m + 1 replicas.
 */

import { fitsIn } from '../../../core/erasure/layout.ts'
import { Mutex } from '../../../base/async/mutex.ts'
import { stripeHealth } from '../../../core/erasure/stripe-health.ts'
import type { DiskChunkRecord } from '../../../core/meta/schema/records.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import { type DiskLocation, FailureDomains, replicasThatFit, spanOf } from '../../../core/placement/spread.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import { limits, majority } from '../../../model/limits.ts'
import type { Mode } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { discardedOf } from '../repair/discarded.ts'
import { validCopiesOf } from '../repair/stripes/spread.ts'
import type { GarbageUsage } from '../space/usage.ts'
import { DrainCapacity, yieldsRoom } from './drain-capacity.ts'
import { erasureRefusedWithout, memberFloor } from './stripe-room.ts'
import { type Floors, refusedWithout } from './write-capacity.ts'
import type { Proposal, LeaderContext } from '../runtime/leader-context.ts'
import { survivorWithout } from '../alone/pair.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack, type NodeView } from '../nodes/views.ts'
import type { Summaries } from '../summaries/summaries.ts'
import { type ImpactSum, sumByCounts } from './counted-impact.ts'

export const nodeActions = ['show', 'maintenance', 'activate', 'drain', 'remove'] as const
export type NodeAction = (typeof nodeActions)[number]
export const maintenanceMaxMs: number = 7 * 24 * 60 * 60 * 1000
export const maintenanceDefaultMs: number = 30 * 60 * 1000

export interface NodeActionRequest {
  readonly node: NodeId
  readonly action: NodeAction
  /** 0: 30 min. */
  readonly forMs: number
  /** 0: the whole node. */
  readonly disk: DiskNumber
  readonly force: boolean
}

/** Such an action changes the impact of the next, so they are serialized. */
function takesAway(action: NodeAction): boolean {
  return action !== 'show' && action !== 'activate'
}

type Level = 'zone' | 'machine' | 'node'
type ModeByNode = ReadonlyMap<NodeId, Mode>
export type Impact = Required<Omit<holdfast.v1.NodeImpact.$Properties, '$unknowns'>>
type Count = 'chunks' | 'members' | 'lost' | 'lastCopy' | 'belowFloor' | 'fewerZones' | 'lessSpread' | 'stuck'

interface Sources {
  readonly deleted: GarbageUsage
  readonly summaries: Summaries
}

const pageEntries = 1024
const examplesMax = 10
/** Counts up to this exclude the chunks of deleted objects. Beyond it they are approximate. */
const exactMax = 4096

/** Computes the impact, and performs the action if it is safe or forced. Throws NOT_FOUND, CONDITION_FAILED. */
async function runNodeAction(
  context: LeaderContext,
  topology: Topology,
  request: NodeActionRequest,
  sources: Sources,
): Promise<holdfast.v1.DirectNodeReply.$Properties> {
  const { node: id, action, disk, force } = request
  const node = topology.nodes.get(id)
  if (node === undefined) {
    throw new StoreError('NOT_FOUND', `${action} node ${id}: it is not registered: "holdfast node ls" lists them`)
  }
  // The leader removes a replaced disk by itself, perhaps just before the operator does.
  if (action === 'remove' && disk !== 0 && (await context.queries.disk(disk)) === undefined) {
    if (disk < ((await context.queries.cluster())?.nextDisk ?? 0)) return { done: true, impact: noImpact() }
  }
  const impact = action === 'activate' ? noImpact() : await impactOf(context, topology, [node], request, sources)
  // A running node must be drained before removal. A single removable disk is not in use, so it needs no drain.
  const unmoved = action === 'remove' && disk === 0 && node.health !== 'down' && impact.chunks > 0
  const cannotEnd = impact.stuck > 0 || impact.roomBytes < impact.moveBytes
  const isHarmful = action === 'drain' ? cannotEnd : impact.belowFloor > 0 || unmoved
  const hurts =
    isHarmful || impact.fewerZones + impact.lessSpread > 0 || impact.putsRefused !== '' || impact.erasureRefused !== ''
  if (action === 'show' || (action !== 'activate' && hurts && !force)) return { done: false, impact }
  const reply = await context.propose(commandOf(context, request))
  if (!reply.ok) throw new StoreError(reply.code, reply.message)
  return { done: true, impact }
}

function commandOf(context: LeaderContext, { node, action, forMs, disk }: Omit<NodeActionRequest, 'force'>): Proposal {
  if (action === 'maintenance') {
    const untilMs = context.env.clock.wallMs() + (forMs === 0 ? maintenanceDefaultMs : forMs)
    return { kind: 'maintain', node, untilMs, stopped: false }
  }
  if (action === 'remove') return { kind: 'remove', node, disk }
  return { kind: 'setMode', node, mode: action === 'drain' ? 'draining' : 'active' }
}

function noImpact(): Impact {
  const counts = { chunks: 0, members: 0, lost: 0, lastCopy: 0, belowFloor: 0, fewerZones: 0, lessSpread: 0, stuck: 0 }
  return { ...counts, putsRefused: '', erasureRefused: '', moveBytes: 0, roomBytes: 0, examples: [] }
}

/** The inputs to `impactOnChunk`. */
interface ImpactInputs {
  readonly topology: Topology
  readonly modes: ModeByNode
  readonly floors: Floors
  /** The disks being taken out of service. */
  readonly disks: readonly DiskNumber[]
  /** Their replicas are copied elsewhere first. */
  readonly drains: boolean
  /** They are expected back. */
  readonly returns: boolean
  /** They are one of two servers, and the other one writes alone meanwhile. */
  readonly leavesAlone: boolean
  /** The disks of other nodes that accept replicas, and their domains. */
  readonly targets: readonly DiskLocation[]
  readonly open: Readonly<Record<Level, ReadonlySet<string>>>
  /** What the cluster has afterwards, including nodes that are down. */
  readonly remaining: FailureDomains
}

async function impactOf(
  context: LeaderContext,
  topology: Topology,
  nodes: readonly NodeView[],
  { action, disk: only }: Pick<NodeActionRequest, 'action' | 'disk'>,
  { deleted, summaries }: Sources,
): Promise<Impact> {
  const impact = noImpact()
  const worst: Ranked[] = []
  // Read the modes from the state, because the topology may not show the previous action yet.
  const modes = new Map((await context.queries.nodes()).map(({ id, record }) => [id, record.mode]))
  const floors = context.config.placement
  const disks = only === 0 ? nodes.flatMap(({ record }) => record.disks) : [only]
  if (action === 'drain') await deleted.read()
  const takers = nodesBeside(topology, modes, nodes)
  // The other disks of its node can take the replicas of one disk.
  for (const node of only === 0 ? [] : nodes)
    takers.push({ ...node, record: { ...node.record, disks: node.record.disks.filter((disk) => disk !== only) } })
  const returns = action === 'maintenance' || action === 'show'
  const inputs = {
    topology,
    modes,
    floors,
    disks,
    returns,
    leavesAlone:
      returns &&
      only === 0 &&
      survivorWithout(
        topology.pair,
        topology.members,
        nodes.map(({ id }) => id),
      ) !== undefined,
    drains: action === 'drain',
    ...roomBeside(topology, modes, disks),
  }
  const leaving = [...topology.nodes.values()].filter(
    (other) => !nodes.includes(other) && other.health !== 'down' && modes.get(other.id) === 'draining',
  )
  const room = new DrainCapacity(topology, takers, leaving, deleted)
  const sum = sumInto(context, inputs, { impact, worst, room })
  // What gives up replicas is decided from the records (docs/RULES.md, scale rule 2).
  const mayCount = only === 0 && (action === 'show' || action === 'maintenance') && summaries.areUsed
  const counts = mayCount ? await summaries.counts() : undefined
  if (counts !== undefined) await sumByCounts(context, topology, counts, disks, sum)
  for (const disk of counts === undefined ? disks : []) {
    let from: ChunkId = 0
    for (;;) {
      const page = await context.queries.diskChunks(disk, from, pageEntries)
      await sum.addEntries(disk, page)
      const last = page.at(-1)
      if (last === undefined || page.length < pageEntries) break
      from = last.chunk + 1
    }
  }
  const { moveBytes, roomBytes } = room
  const active = ({ id }: NodeView): boolean => modes.get(id) === 'active'
  // A single removable disk is not in use, so writes are unaffected.
  const putsRefused =
    only === 0 ? refusedWithout(topology, floors, active, nodes, action === 'drain' || action === 'remove') : ''
  const leaves = only === 0 && (action === 'drain' || action === 'remove')
  const erasureRefused = leaves
    ? erasureRefusedWithout(topology, modes, await context.queries.erasureBuckets(), nodes)
    : ''
  return { ...impact, putsRefused, erasureRefused, moveBytes, roomBytes, examples: worst.map(({ chunk }) => chunk) }
}

function sumInto(
  context: LeaderContext,
  inputs: ImpactInputs,
  { impact, worst, room }: { impact: Impact; worst: Ranked[]; room: DrainCapacity },
): ImpactSum<ChunkImpact> {
  const step = context.scans.begin(inputs.disks.flatMap((disk) => inputs.topology.disks.get(disk) ?? []))
  const add = ({ counts, rank }: ChunkImpact, chunks: number, examples: readonly ChunkId[]): void => {
    for (const name of counts) impact[name] += chunks
    if (rank !== undefined) for (const chunk of examples) remember(worst, { chunk, rank })
  }
  return {
    add,
    ofChunk: (record, disk) => impactOnChunk(inputs, 0, record, disk),
    ofMember: (chunk, stripe, disk) => impactOnMember(inputs, chunk, stripe, disk),
    addEntries: async (disk, entries) => {
      step(entries.length)
      const impacts = entries.flatMap(({ chunk, record }) => {
        const stripe = readStripe(context.points.records, record.stripe)
        const one = stripe ? impactOnMember(inputs, chunk, stripe, disk) : impactOnChunk(inputs, chunk, record, disk)
        return one ?? []
      })
      const matter = impacts.filter(({ counts }) => counts.some((name) => impact[name] < exactMax))
      const { unused, lengths } = await lookUp(context, matter)
      for (const one of impacts.filter(({ chunk, isKept }) => isKept === true || !unused.has(chunk))) {
        add(one, 1, [one.chunk])
        if (one.moves) room.move(lengths.get(one.chunk) ?? meanBytesOn(inputs.topology, disk), one.wanted, one.keepers)
      }
    },
  }
}

function isTarget(topology: Topology, disk: DiskNumber): boolean {
  return topology.eligible(disk) || yieldsRoom(topology, disk)
}

/** Where replicas can be without these disks. */
function roomBeside(
  topology: Topology,
  modes: ModeByNode,
  disks: readonly DiskNumber[],
): Pick<ImpactInputs, 'targets' | 'open' | 'remaining'> {
  const staying = [...topology.disks.values()]
    .filter(({ number, record }) => !disks.includes(number) && !record.removed && modes.get(record.node) !== 'draining')
    .filter(({ record }) => record.drain === undefined)
    .flatMap(({ number }) => topology.locationOf(number) ?? [])
  const targets = staying.filter(({ disk, node }) => modes.get(node) === 'active' && isTarget(topology, disk))
  const domains = (level: Level): Set<string> => new Set(targets.map((target) => target[level]))
  const open = { zone: domains('zone'), machine: domains('machine'), node: domains('node') }
  return { targets, open, remaining: new FailureDomains(staying) }
}

/** Other nodes that accept replicas. */
function nodesBeside(topology: Topology, modes: ModeByNode, nodes: readonly NodeView[]): NodeView[] {
  return [...topology.nodes.values()].filter((other) => {
    if (nodes.includes(other) || modes.get(other.id) !== 'active') return false
    return other.record.disks.some((disk) => isTarget(topology, disk))
  })
}

function meanBytesOn(topology: Topology, disk: DiskNumber): number {
  const { liveBytes, chunks } = topology.disks.get(disk) ?? { liveBytes: 0, chunks: 0 }
  return Math.ceil(liveBytes / Math.max(1, chunks))
}

/**
 * Finds the chunks of deleted objects, which must not block an action, and chunk lengths. This is too slow for millions
 * of chunks, so the caller passes only some.
 */
async function lookUp(
  context: LeaderContext,
  chunks: readonly { readonly chunk: ChunkId }[],
): Promise<{ readonly unused: ReadonlySet<ChunkId>; readonly lengths: ReadonlyMap<ChunkId, number> }> {
  const records = await context.queries.chunks(chunks.map(({ chunk }) => chunk))
  const entries = chunks.map(({ chunk }, i) => ({ chunk, record: records[i] }))
  // No manifest names a parity chunk, so each member is judged by the first data member of its stripe.
  const judged = entries.map((entry) => {
    const first = readStripe(context.points.records, entry.record?.stripe)?.members[0]
    return first === undefined ? entry : { chunk: first.id, record: first.chunk }
  })
  const discarded = await discardedOf(context.queries, judged)
  const unused = new Set(entries.flatMap(({ chunk }, i) => (discarded.has(judged[i]?.chunk ?? chunk) ? [chunk] : [])))
  return { unused, lengths: new Map(entries.map(({ chunk, record }) => [chunk, record?.length ?? 0])) }
}

/** The action's impact on one chunk. */
interface ChunkImpact {
  readonly chunk: ChunkId
  /** The counters that it increments. */
  readonly counts: readonly Count[]
  /** Lower is worse. Undefined if the chunk stays fully replicated. */
  readonly rank: number | undefined
  /** The replica must move to another node, and can. */
  readonly moves: boolean
  readonly wanted: number
  /** The replicas that stay. */
  readonly keepers: readonly DiskLocation[]
  readonly isKept?: boolean
}

/** A kept chunk has no minimum. It only keeps a disk from counting as drained while it cannot be read without it. */
function impactOnKept({ topology }: ImpactInputs, chunk: ChunkId, disk: DiskNumber): ChunkImpact | undefined {
  if (topology.disks.get(disk)?.record.live !== true) return undefined
  return { chunk, counts: ['chunks'], rank: undefined, moves: false, wanted: 0, keepers: [], isKept: true }
}

/** Undefined unless `disk` has a current replica, or the chunk's only remaining one is pending deletion there. */
function impactOnChunk(
  inputs: ImpactInputs,
  chunk: ChunkId,
  record: DiskChunkRecord,
  disk: DiskNumber,
): ChunkImpact | undefined {
  const { topology, modes, floors, disks, drains, leavesAlone } = inputs
  const { copies: wanted, replicas } = record
  const own = replicas.find((replica) => replica.disk === disk)?.state
  const copies = topology.counted(replicas)
  if (own !== 'current' && (own !== 'deleting' || copies.length > 0)) return undefined
  // A chunk with several replicas on the node counts once.
  if (own === 'current' && replicas.find((one) => one.state === own && disks.includes(one.disk))?.disk !== disk)
    return undefined
  const counted = copies.map((copy) => ({ ...copy, mode: modes.get(copy.node), goes: disks.includes(copy.disk) }))
  // Ignore replicas on other nodes in maintenance, which may go down at any moment.
  const now = counted.filter(({ goes, mode }) => goes || (mode !== 'maintenance' && mode !== 'decommissioned'))
  const left = now.filter(({ goes }) => !goes)
  if (record.keptMs !== undefined)
    return counted.some(({ goes }) => !goes) ? undefined : impactOnKept(inputs, chunk, disk)
  // A down node's replicas are already unavailable, so removing it cannot violate --min-copies.
  const isBelow =
    left.length < Math.max(leavesAlone ? 1 : majority(wanted), Math.min(floors.minCopies, wanted, now.length))
  const kept = counted.filter(
    (copy) => !copy.goes && copy.mode !== 'draining' && topology.disks.get(copy.disk)?.record.drain === undefined,
  )
  // A full replica list has no slot for the new replica before the old one is gone.
  const isStuck = !canHold(inputs, kept, wanted) || wanted >= limits.replicasMax
  const narrows = (level: Level, floor: number): boolean => {
    const after = drains ? placesFor(inputs, kept, level) : spanOf(left, level)
    return !(drains ? isStuck : isBelow) && after < Math.min(floor, wanted, spanOf(drains ? counted : now, level))
  }
  const losesZones = narrows('zone', floors.minZones)
  // What a drain gives up does not come back. Other actions only have to leave a second machine.
  const losesSpread =
    !leavesAlone && (['machine', 'node'] as const).some((level) => narrows(level, drains ? wanted : 2))
  const counts: Count[] = isGone(topology, disk) ? [] : ['chunks']
  if (left.length === 0) counts.push('lost')
  else if (left.length === 1 && wanted > 1) counts.push('lastCopy')
  if (isBelow) counts.push('belowFloor')
  if (losesZones) counts.push('fewerZones')
  if (losesSpread) counts.push('lessSpread')
  if (isStuck) counts.push('stuck')
  const rank = losesZones || losesSpread ? left.length - 0.5 : left.length < wanted ? left.length : undefined
  const moves = drains && !isStuck && kept.length < wanted
  return { chunk, counts, rank, moves, wanted, keepers: kept }
}

/** Like `impactOnChunk`. A stripe that can lose n more nodes counts as n + 1 replicas. */
function impactOnMember(
  inputs: ImpactInputs,
  chunk: ChunkId,
  stripe: Stripe,
  disk: DiskNumber,
): ChunkImpact | undefined {
  const { topology, modes, floors, disks, drains } = inputs
  const {
    k,
    m,
    unit,
    members,
    record: { isUnsealing },
  } = stripe
  const position = members.findIndex(({ id }) => id === chunk)
  const record = members[position]?.chunk
  const own = record?.replicas.find((replica) => replica.disk === disk)?.state
  const valid = validCopiesOf(topology, stripe)
  const isLastResort = own === 'deleting' && valid[position]?.length === 0
  if (record === undefined || (own !== 'current' && !isLastResort)) return undefined
  const replicated = record.copies > 1 ? impactOnChunk(inputs, chunk, record, disk) : undefined
  // A data member that has its replicas again no longer depends on the stripe.
  if (replicated !== undefined && !replicated.counts.includes('belowFloor')) return replicated
  const goes = (copy: { readonly disk: DiskNumber }): boolean => disks.includes(copy.disk)
  const isAway = (node: NodeId): boolean => modes.get(node) === 'maintenance' || modes.get(node) === 'decommissioned'
  const now = valid.map((copies) => copies.filter((copy) => goes(copy) || !isAway(copy.node)))
  const rest = now.map((copies) => copies.filter((copy) => !goes(copy)))
  const after = stripeHealth(k, rest, unit)
  if (record.keptMs !== undefined) return after.isDecodable ? undefined : impactOnKept(inputs, chunk, disk)
  const left = after.isDecodable ? Math.max(1, after.spare + 1) : 0
  const counts: Count[] = isGone(topology, disk) ? ['members'] : ['chunks', 'members']
  if (left < 2) counts.push(left === 0 ? 'lost' : 'lastCopy')
  const least = inputs.returns ? memberFloor(topology, stripe, rest, disks) : majority(m + 1)
  const floor = Math.max(least, Math.min(floors.minCopies, stripeHealth(k, now, unit).spare + 1))
  if (left < floor) counts.push('belowFloor')
  const rank = left <= m ? left : undefined
  if (isUnsealing) {
    // The parity is dropped instead of moved, and the data needs nodes only for its own replicas.
    if (replicated?.counts.includes('stuck') === true) counts.push('stuck')
    return { moves: false, wanted: 0, keepers: [], ...replicated, chunk, counts, rank }
  }
  const kept = valid.map((copies) => copies.filter((copy) => !goes(copy) && modes.get(copy.node) !== 'draining'))
  const places =
    unit === 'node' ? placesFor(inputs, kept.flat(), unit) : spanOf([...kept.flat(), ...inputs.targets], unit)
  const isStuck = places < k + m
  if (drains && !isStuck && unit === 'disk' && !fitsIn(inputs.remaining.nodes, stripe)) counts.push('lessSpread')
  if (isStuck) counts.push('stuck')
  const keepers = kept.flat()
  const moves = drains && !isStuck && kept[position]?.length === 0
  return { chunk, counts, rank, moves, wanted: keepers.length + 1, keepers }
}

/** True when the disk's data is gone: the disk failed or was replaced. */
function isGone({ disks, nodes }: Topology, disk: DiskNumber): boolean {
  const view = disks.get(disk)
  if (view === undefined || comesBack(view)) return false
  // A removed node can be reactivated with all its data.
  return !view.record.removed || nodes.get(view.record.node)?.record.mode !== 'decommissioned'
}

/** Counts the domains that can hold the chunk afterwards: those with a target, and those that keep a replica. */
function placesFor({ open }: ImpactInputs, kept: readonly DiskLocation[], level: Level): number {
  const further = kept.filter((copy) => !open[level].has(copy[level]))
  return open[level].size + spanOf(further, level)
}

function canHold({ open, targets, remaining }: ImpactInputs, kept: readonly DiskLocation[], wanted: number): boolean {
  return open.node.size >= wanted || replicasThatFit([...kept, ...targets], remaining.perNodeMax(wanted)) >= wanted
}

interface Ranked {
  readonly chunk: ChunkId
  readonly rank: number
}

/** Keeps the worst. */
function remember(worst: Ranked[], one: Ranked): void {
  const last = worst.at(-1)
  if (worst.length === examplesMax && last !== undefined && last.rank <= one.rank) return
  const at = worst.findIndex(({ rank }) => rank > one.rank)
  worst.splice(at < 0 ? worst.length : at, 0, one)
  if (worst.length > examplesMax) worst.pop()
}

/** Runs the admin actions on storage nodes. Actions that take a node or a disk out of service run one at a time. */
export class NodeAdmin {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #sources: Sources
  readonly #takingAway = new Mutex()

  constructor(context: LeaderContext, topology: Topology, deleted: GarbageUsage, summaries: Summaries) {
    this.#context = context
    this.#sources = { deleted, summaries }
    this.#topology = topology
  }

  /** Rejects with NOT_FOUND, CONDITION_FAILED, or INCOMPATIBLE_VERSION while the cluster version is too low. */
  run(request: NodeActionRequest): Promise<holdfast.v1.DirectNodeReply.$Properties> {
    const run = (): ReturnType<typeof runNodeAction> =>
      runNodeAction(this.#context, this.#topology, request, this.#sources)
    return takesAway(request.action) ? this.exclusively(run) : run()
  }

  /** Runs `work` while no other action takes a node out of service. */
  exclusively<T>(work: () => Promise<T>): Promise<T> {
    return this.#takingAway.run(work)
  }

  /** The impact of one action on all these nodes together, or only on their disk `disk`. */
  impact(nodes: readonly NodeView[], action: NodeAction, disk: DiskNumber = 0): Promise<Impact> {
    return impactOf(this.#context, this.#topology, nodes, { action, disk }, this.#sources)
  }

  /** Why puts would be refused while these nodes are down, or empty. It reads no chunk. */
  putsRefusedWithout(ids: readonly NodeId[]): string {
    const nodes = ids.flatMap((id) => this.#topology.nodes.get(id) ?? [])
    const isActive = ({ record }: NodeView): boolean => record.mode === 'active'
    return refusedWithout(this.#topology, this.#context.config.placement, isActive, nodes, false)
  }

  /** Does not check the impact. */
  async setMode(node: NodeId, action: Exclude<NodeAction, 'show'>, forMs = 0): Promise<void> {
    const reply = await this.#context.propose(commandOf(this.#context, { node, action, forMs, disk: 0 }))
    if (!reply.ok) throw new StoreError(reply.code, reply.message)
  }
}
