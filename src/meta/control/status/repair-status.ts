/** Builds the replies for `repair status` and `chunk why`. */

import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord, ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import type { QueuePlace } from '../../../core/repair/queue.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { type ParkReason, repairClasses } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { type ChunkFacts, factsOf } from '../repair/chunk-facts.ts'
import { discardedOf } from '../repair/discarded.ts'
import type { LastCopySize } from './last-copy-bytes.ts'
import { mayReturn } from '../repair/lost-chunks.ts'
import type { Repair } from '../repair/repair.ts'
import { type ActiveHold, concernsClass, pausedFrom } from '../repair/holds.ts'
import {
  type BelowFloor,
  belowFloorOf,
  etaSeconds,
  nothingStored,
  remainingBytes,
  type Stored,
  waitsOf,
} from '../repair/backlog.ts'
import type { Plan } from '../repair/plan.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Trim } from '../gc/trim.ts'
import { isUnavailable } from '../nodes/views.ts'
import { redundancyOf } from '../repair/redundancy.ts'
import { spreadProblem } from './spread-status.ts'
import { memberSummary, roleOf } from './why-member.ts'
import { checkingSummary } from './checking-status.ts'

type Status = Required<holdfast.v1.RepairStatus.$Properties>
/** The controllers' part of the reply. The rest comes from StatChunk. */
export type WhyPart = Omit<holdfast.v1.WhyChunkReply.$Properties, 'stat'>
export type AskedChunk = Pick<
  ChunkRecord,
  'copies' | 'replicas' | 'references' | 'pinned' | 'commitId' | 'stripe' | 'keptMs'
>

/** Maximum number of running copies listed. */
const copiesMax = 256

export const parkTexts: Readonly<Record<ParkReason, string>> = {
  'source-busy': 'all source nodes are at their limit of concurrent copies',
  'target-busy': 'all target nodes are at their limit of concurrent copies',
  budget: 'waiting for the repair rate limit',
  'source-away': 'no node with a valid replica is connected to the leader',
  'no-target': 'no other node can hold a replica: add a node or bring one back, or replace a failed disk',
  'no-space':
    'the nodes that could take a replica are full: add disks, unless "holdfast status --details" shows reclaimable space',
  'no-better-zone': 'no disk in another zone, machine or node can take a replica',
  'being-deleted': 'an older replica is still being deleted from the target disk',
  'list-full': `the chunk already has the maximum of ${limits.replicasMax} replicas: stop the node that a replica is being moved off`,
}

const unneeded =
  'unreferenced: its replicas are deleted after the grace period, or when their nodes return if those are down'

/** The repair section of the cluster status. */
export function repairSummary(
  context: LeaderContext,
  topology: Topology,
  repair: Repair,
  stored: Stored,
  lastCopies: LastCopySize,
  surplus: number,
): Status {
  const { queue, meter } = repair
  const counted = Object.fromEntries(repairClasses.map((name) => [name, queue.count(name)]))
  return {
    queue: { ...counted, surplus },
    running: queue.running,
    parked: Object.fromEntries(queue.parkedCounts()),
    bytesPerSecond: queue.size === 0 ? 0 : meter.bytesPerSecond(),
    etaSeconds: etaSeconds(repair, topology, stored, lastCopies, context.nowMs()),
    repaired: meter.repaired,
    repairedBytes: meter.repairedBytes,
    $unknowns: [],
  }
}

async function repairDetails(
  context: LeaderContext,
  topology: Topology,
  repair: Repair,
  surplus: number,
): Promise<holdfast.v1.RepairStatusReply.$Properties> {
  const stored = (await context.queries.applied()) ?? nothingStored
  const measured = await repair.lastCopyBytes.measure()
  const nowMs = context.nowMs()
  const { preset, rateMax } = repair.holds.settings
  const { bytesPerSecond, reason } = repair.budget.view()
  const copies = repair.queue
    .runningCopies()
    .filter(({ landed }) => !landed)
    .slice(0, copiesMax)
  return {
    repair: repairSummary(context, topology, repair, stored, measured, surplus),
    copies: copies.map(({ item, plan, startedMs }) => ({
      chunk: item.chunk,
      // Released clients reject the name `kept`.
      class: item.class === 'kept' ? 'misplaced' : item.class,
      from: plan.source,
      to: plan.target,
      runningMs: Math.round(nowMs - startedMs),
      attempts: item.attempts,
    })),
    holds: repair.holds.active.map(({ hold, from, untilMs, reason: why }) => ({
      hold,
      from,
      endsInMs: Math.max(0, Math.round(untilMs - nowMs)),
      reason: why,
    })),
    preset,
    rateMax,
    budget: bytesPerSecond,
    budgetReason: reason,
    lastCopies: repair.queue.count('last-copy'),
    lastCopyBytes: measured.bytes,
    lastCopyBytesExact: measured.exact,
    lost: repair.lost.size,
    ruined: repair.lost.ruined,
    short: repair.queue.short,
    shortBytes: remainingBytes(repair, stored, measured.short),
    waits: waitsOf(context, repair, topology),
    ...belowFloorOf(repair, topology),
  }
}

/** `record` is current. The queue may lag slightly behind it. */
async function whyChunk(
  context: LeaderContext,
  topology: Topology,
  repair: Repair,
  chunk: ChunkId,
  record: AskedChunk,
): Promise<WhyPart> {
  if (context.points.chunk(chunk)?.awaitsRefill === true)
    return { need: 'degraded', ...stateOf(undefined), summary: 'the restore from the archive has not reached it yet' }
  const { replicas } = record
  const stripe = readStripe(context.points.records, record.stripe)
  const position = stripe?.members.findIndex(({ id }) => id === chunk) ?? -1
  // A deleted chunk is repaired during its grace period, but is never reported as lost.
  const hasCopy = topology.counted(replicas).length > 0
  const isNeeded = hasCopy
    ? isReferenced(record)
    : !(await discardedOf(context.queries, [{ chunk, record }])).has(chunk)
  const facts: ChunkFacts = isNeeded ? factsOf(context.points, chunk, record) : { wanted: 0, replicas }
  const { need, counted } = redundancyOf(topology, facts)
  const failures = repair.failuresOf(chunk)
  const queued = queuedOf(context, repair, chunk)
  const { place, ahead, readyInMs } = queued
  const held = need === 'lost' ? holdOfLost(repair, replicas) : queued.held
  const members = stripe === undefined ? [] : memberSummaries(context, topology, repair, stripe)
  let summary = need === 'lost' ? lostSummary(replicas, topology, held) : summaryOf(need, queued)
  const problem = stripe === undefined && need !== 'checking' ? spreadProblem(topology, facts) : ''
  if (problem !== '') summary = `${problem}; ${summary}`
  if (facts.keptMs !== undefined) summary = `only undo keeps it, so it is repaired last; ${summary}`
  const isSalvageHeld = need === 'lost' && held !== undefined
  if (stripe !== undefined && position >= 0) {
    summary = `${roleOf(stripe, position)}: ${isSalvageHeld ? summary : members[position]}`
  }
  return {
    worth: replicas.map((replica) => ({
      disk: replica.disk,
      counts: counted.some(({ disk }) => disk === replica.disk),
      reason: reasonOf(topology, replica, isNeeded && counted.length === 0),
    })),
    // Released clients reject any other name.
    need: need === 'checking' ? 'degraded' : need,
    ...stateOf(place),
    summary: isNeeded ? summary : unneeded,
    memberSummaries: members,
    ahead,
    readyInMs,
    attempts: failures?.attempts ?? 0,
    lastError: failures?.lastError ?? '',
    heldUntilMs: held === undefined ? 0 : context.toWallMs(held.untilMs),
  }
}

type Place = QueuePlace<Plan, ChunkFacts> | undefined

/** A chunk's place in the repair queue. */
interface Queued {
  readonly place: Place
  readonly held: ActiveHold | undefined
  readonly ahead: number
  readonly readyInMs: number
}

function queuedOf(context: LeaderContext, repair: Repair, chunk: ChunkId): Queued {
  const place = repair.placeOf(chunk)
  const ahead = place?.at === 'ready' ? repair.queue.ahead(chunk) : 0
  const held = holdOf(repair, place)
  const startsMs = Math.max(place?.item.readyMs ?? 0, held?.untilMs ?? 0)
  const readyInMs = place?.at === 'waiting' ? Math.max(0, Math.ceil(startsMs - context.nowMs())) : 0
  return { place, held, ahead, readyInMs }
}

function memberSummaries(context: LeaderContext, topology: Topology, repair: Repair, stripe: Stripe): string[] {
  return stripe.members.map(({ id }, position) =>
    memberSummary(topology, stripe, position, (need) => summaryOf(need, queuedOf(context, repair, id))),
  )
}

function stateOf(place: Place): { readonly state: string; readonly reason: string } {
  if (place === undefined) return { state: 'idle', reason: '' }
  const { at } = place
  if (at === 'waiting' || at === 'ready' || at === 'running') return { state: at, reason: '' }
  return { state: 'parked', reason: at }
}

function lostSummary(replicas: readonly ReplicaRecord[], topology: Topology, held: ActiveHold | undefined): string {
  if (held !== undefined) return `no valid replica, and salvage from the remaining ones is on hold: ${held.reason}`
  if (mayReturn(replicas, topology))
    return 'no available replica: the chunk is readable again when one of its disks returns'
  return 'no disk has an intact replica: upload the object again from another source'
}

/** The hold that blocks salvage from corrupt replicas and replicas pending deletion. */
function holdOfLost({ holds }: Repair, replicas: readonly ReplicaRecord[]): ActiveHold | undefined {
  if (!replicas.some(({ state }) => state === 'corrupt' || state === 'deleting')) return undefined
  return holds.active.find((hold) => concernsClass(hold, 'last-copy'))
}

/** The hold that delays the chunk's repair beyond its own repair delay. */
function holdOf({ holds }: Repair, place: Place): ActiveHold | undefined {
  if (place === undefined || place.at === 'running') return undefined
  const { class: need, readyMs } = place.item
  return holds.active
    .filter((hold) => concernsClass(hold, need) && hold.untilMs > readyMs)
    .sort((a, b) => b.untilMs - a.untilMs)[0]
}

function summaryOf(need: string, { place, held, ahead, readyInMs }: Queued): string {
  if (need === 'checking') return checkingSummary
  if (place === undefined) {
    if (need === 'none') return 'fully replicated'
    return need === 'surplus'
      ? 'over-replicated: the surplus replica is deleted once the others are verified'
      : 'about to be queued for repair'
  }
  const { at, item, running } = place
  if (running?.plan.rebuild !== undefined) return `rebuilding it on ${running.plan.target}`
  if (running !== undefined) return `copying from ${running.plan.source} to ${running.plan.target}`
  if (held !== undefined) return `repair of ${item.class} chunks is on hold: ${held.reason}`
  if (at === 'waiting') {
    const seconds = Math.ceil(readyInMs / 1000)
    return item.attempts > 0
      ? `the last copy failed: retrying in ${seconds} s`
      : `waiting for unavailable replicas: repair starts in ${seconds} s unless they return`
  }
  if (at === 'ready')
    return ahead === 0 ? 'next in the repair queue' : `about ${ahead} chunks are ahead of it in the repair queue`
  return at === 'running' ? 'copying' : parkTexts[at]
}

/** Describes one replica's state. `needed`: the chunk is referenced and has no valid replica. */
function reasonOf(topology: Topology, { disk, state }: ReplicaRecord, needed: boolean): string {
  if (state === 'copying') return 'the client may still be writing it'
  if (state === 'corrupt') return 'corrupt: quarantined until enough other replicas are verified'
  if (state === 'missing') return 'missing from its node'
  const view = topology.disks.get(disk)
  const node = topology.nodeOf(disk)
  if (state === 'deleting') {
    if (!needed) return 'pending deletion'
    return view === undefined || isUnavailable(view.record, node)
      ? 'pending deletion and unavailable: used as a repair source when its disk returns'
      : 'pending deletion: kept as a repair source until there are enough other replicas'
  }
  if (view === undefined || node === undefined) return 'its disk is unknown'
  if (view.record.removed) {
    return node.record.mode === 'decommissioned'
      ? `removed with ${node.id}: valid again only after "holdfast node activate ${node.id}"`
      : 'removed with its disk: valid again only if the disk is put back'
  }
  if (view.record.state === 'failed') return 'its disk failed'
  if (view.check?.phase === 'opening') return `${node.id} is back and is still opening its disks`
  if (view.gone) return `${node.id} runs without this disk: valid again only if the disk is put back`
  if (isUnavailable(view.record, node)) return `${node.id} is down: available again when the node returns`
  if (!view.record.reconciled) return `${node.id} is back and is still reporting its replicas`
  if (node.health !== 'up') return `valid; ${node.id} is ${node.health}`
  if (node.record.mode !== 'active') return `valid; ${node.id} is in mode ${node.record.mode}`
  return view.record.state === 'ok' && view.slow === undefined ? 'valid' : 'valid; its disk is suspect'
}

/** Answers operators' questions about repair in one term. */
export class RepairReport {
  readonly details: () => Promise<holdfast.v1.RepairStatusReply.$Properties>
  /** Chunks that would stay below their minimum replicas during a pause. `all`: the pause holds last copies too. */
  readonly heldByPause: (all: boolean) => BelowFloor
  /** The redundancy of a chunk with this record, and what repair does about it. */
  readonly whyChunk: (chunk: ChunkId, record: AskedChunk) => Promise<WhyPart>

  constructor(context: LeaderContext, topology: Topology, repair: Repair, trim: Pick<Trim, 'size'>) {
    this.details = () => repairDetails(context, topology, repair, trim.size)
    this.heldByPause = (all) => belowFloorOf(repair, topology, pausedFrom(all))
    this.whyChunk = (chunk, record) => whyChunk(context, topology, repair, chunk, record)
  }
}
