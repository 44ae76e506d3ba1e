/**
 * Answers about repair: what it does and how fast it may go, and for one chunk what its copies are worth and what it waits for.
 */

import { isHeld } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord, ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { QueuePlace } from '../../../core/repair/queue.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { type ParkReason, repairClasses } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'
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
import type { Plan } from '../repair/planner.ts'
import type { Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Trim } from '../gc/trim.ts'
import { isAway } from '../nodes/views.ts'
import { worthOf } from '../repair/redundancy.ts'

type Status = Required<holdfast.v1.RepairStatus.$Properties>
/** What the controllers say of a chunk; the rest of the answer is that of StatChunk. */
export type WhyPart = Omit<holdfast.v1.WhyChunkReply.$Properties, 'stat'>
/** What has to be known of the chunk for that. */
export type AskedChunk = Pick<ChunkRecord, 'copies' | 'replicas' | 'references' | 'pinned' | 'commitId'>

/** Copies that are listed. */
const copiesMax = 256

export const parkTexts: Readonly<Record<ParkReason, string>> = {
  'source-busy': 'every node with a good copy gives as many copies as it may',
  'target-busy': 'every node that could take a copy takes as many as it may',
  budget: 'repair had its share of bytes for now',
  'source-away': 'no node with a good copy is attached to the leader',
  'no-target': 'no further node may hold a copy: add one, or bring one back',
  'no-space': 'the nodes that could take a copy are full: add disks or remove objects',
  'no-better-zone': 'no disk of another zone can take a copy',
  'being-deleted': 'an older copy is still being deleted where the new one is to go',
  'list-full': `it lists ${limits.replicasMax} copies, the most there may be: stop the node that one is to leave`,
}

const unneeded =
  'nothing refers to it any more: its copies are deleted when its grace is over, those on nodes that are away when they are back'

/** The part of the cluster's status. */
export function repairSummary(
  term: Term,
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
    etaSeconds: etaSeconds(repair, topology, stored, lastCopies, term.nowMs()),
    repaired: meter.repaired,
    repairedBytes: meter.repairedBytes,
    $unknowns: [],
  }
}

async function repairDetails(
  term: Term,
  topology: Topology,
  repair: Repair,
  surplus: number,
): Promise<holdfast.v1.RepairStatusReply.$Properties> {
  const stored = (await term.queries.applied()) ?? nothingStored
  const measured = await repair.lastCopyBytes.measure()
  const nowMs = term.nowMs()
  const { preset, rateMax } = repair.holds.settings
  const { bytesPerSecond, reason } = repair.budget.view()
  const copies = repair.queue
    .runningCopies()
    .filter(({ landed }) => !landed)
    .slice(0, copiesMax)
  return {
    repair: repairSummary(term, topology, repair, stored, measured, surplus),
    copies: copies.map(({ item, plan, startedMs }) => ({
      chunk: item.chunk,
      class: item.class,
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
    waits: waitsOf(term, repair, topology),
    ...belowFloorOf(repair, topology),
  }
}

/** `record` is as of now; the queue may be a moment behind it. */
async function whyChunk(
  term: Term,
  topology: Topology,
  repair: Repair,
  chunk: ChunkId,
  record: AskedChunk,
): Promise<WhyPart> {
  const { copies, replicas } = record
  // What was deleted is repaired like any other while its grace lasts, but it is no loss.
  const hasCopy = topology.counted(replicas).length > 0
  const isNeeded = hasCopy ? isHeld(record) : !(await discardedOf(term.queries, [{ chunk, record }])).has(chunk)
  const { need, counted } = worthOf(topology, { wanted: isNeeded ? copies : 0, replicas })
  const place = repair.queue.get(chunk)
  const failures = repair.failuresOf(chunk)
  const ahead = place?.at === 'ready' ? repair.queue.ahead(chunk) : 0
  const held = need === 'lost' ? holdOfLost(repair, replicas) : holdOf(repair, place)
  const startsMs = Math.max(place?.item.readyMs ?? 0, held?.untilMs ?? 0)
  const readyInMs = place?.at === 'waiting' ? Math.max(0, Math.ceil(startsMs - term.nowMs())) : 0
  const summary =
    need === 'lost' ? lostSummary(replicas, topology, held) : summaryOf(need, place, held, ahead, readyInMs)
  return {
    worth: replicas.map((replica) => ({
      disk: replica.disk,
      counts: counted.some(({ disk }) => disk === replica.disk),
      reason: reasonOf(topology, replica, isNeeded && counted.length === 0),
    })),
    need,
    ...stateOf(place),
    summary: isNeeded ? summary : unneeded,
    ahead,
    readyInMs,
    attempts: failures?.attempts ?? 0,
    lastError: failures?.lastError ?? '',
    heldUntilMs: held === undefined ? 0 : term.toWallMs(held.untilMs),
  }
}

type Place = QueuePlace<Plan, ChunkFacts> | undefined

function stateOf(place: Place): { readonly state: string; readonly reason: string } {
  if (place === undefined) return { state: 'idle', reason: '' }
  const { at } = place
  if (at === 'waiting' || at === 'ready' || at === 'running') return { state: at, reason: '' }
  return { state: 'parked', reason: at }
}

function lostSummary(replicas: readonly ReplicaRecord[], topology: Topology, held: ActiveHold | undefined): string {
  if (held !== undefined)
    return `no copy counts now, and none is made of what is good in those that are left: ${held.reason}`
  if (mayReturn(replicas, topology)) return 'no copy counts now: it is back as soon as one of its disks is'
  return 'no disk has a good copy any more: put the object again, from wherever else it is'
}

/** What keeps a copy from being made of bad ones and of those that were given up. */
function holdOfLost({ holds }: Repair, replicas: readonly ReplicaRecord[]): ActiveHold | undefined {
  if (!replicas.some(({ state }) => state === 'corrupt' || state === 'deleting')) return undefined
  return holds.active.find((hold) => concernsClass(hold, 'last-copy'))
}

/** What keeps a chunk from being copied for longer than it waits anyway. */
function holdOf({ holds }: Repair, place: Place): ActiveHold | undefined {
  if (place === undefined || place.at === 'running') return undefined
  const { class: need, readyMs } = place.item
  return holds.active
    .filter((hold) => concernsClass(hold, need) && hold.untilMs > readyMs)
    .sort((a, b) => b.untilMs - a.untilMs)[0]
}

function summaryOf(need: string, place: Place, held: ActiveHold | undefined, ahead: number, readyInMs: number): string {
  if (place === undefined) {
    if (need === 'none') return 'it has all its copies'
    return need === 'surplus'
      ? 'it has a copy too many, which is given up when the others are proven'
      : 'it is looked at next'
  }
  const { at, item, running } = place
  if (running !== undefined) return `it is copied from ${running.plan.source} to ${running.plan.target}`
  if (held !== undefined) return `repair of ${item.class} is held: ${held.reason}`
  if (at === 'waiting') {
    const seconds = Math.ceil(readyInMs / 1000)
    return item.attempts > 0
      ? `the last copy failed: it is tried again in ${seconds} s`
      : `its copies may come back by themselves: it is repaired in ${seconds} s if they do not`
  }
  if (at === 'ready') return ahead === 0 ? 'it is next' : `about ${ahead} chunks are copied before it`
  return at === 'running' ? 'it is copied' : parkTexts[at]
}

/** What one replica is worth now, in a few words. `needed`: no copy of the chunk counts. */
function reasonOf(topology: Topology, { disk, state }: ReplicaRecord, needed: boolean): string {
  if (state === 'copying') return 'its writer may still send it'
  if (state === 'corrupt') return 'its bytes are not intact: kept aside until enough others are proven'
  if (state === 'missing') return 'its node does not have it'
  const view = topology.disks.get(disk)
  const node = topology.nodeOf(disk)
  if (state === 'deleting') {
    if (!needed) return 'given up: it is being deleted'
    return view === undefined || isAway(view.record, node)
      ? 'given up, and out of reach: one is made of it when its disk is back'
      : 'given up, and kept until there are enough others: one is made of it'
  }
  if (view === undefined || node === undefined) return 'its disk is not known'
  if (view.record.removed) {
    return node.record.mode === 'decommissioned'
      ? `removed with ${node.id}: it counts again only after "holdfast node activate ${node.id}"`
      : 'removed with its disk: it counts again only when that is put back'
  }
  if (view.record.state === 'failed') return 'its disk failed'
  if (view.gone) return `${node.id} runs without this disk: it counts again only when that is put back`
  if (isAway(view.record, node)) return `${node.id} is down: it counts again when that is back`
  if (!view.record.reconciled) return `${node.id} is back and still reports what it has`
  if (node.health !== 'up') return `it counts; ${node.id} is ${node.health}`
  if (node.record.mode !== 'active') return `it counts; ${node.id} is in mode ${node.record.mode}`
  return view.record.state === 'ok' && view.slow === undefined ? 'it counts' : 'it counts; its disk is suspect'
}

/** Answers operators' questions about repair in one term. */
export class RepairReport {
  readonly details: () => Promise<holdfast.v1.RepairStatusReply.$Properties>
  /** Chunks that would stay below their minimum replicas during a pause. `all`: the pause holds last copies too. */
  readonly heldByPause: (all: boolean) => BelowFloor
  /** The redundancy of a chunk with this record, and what repair does about it. */
  readonly whyChunk: (chunk: ChunkId, record: AskedChunk) => Promise<WhyPart>

  constructor(term: Term, topology: Topology, repair: Repair, trim: Pick<Trim, 'size'>) {
    this.details = () => repairDetails(term, topology, repair, trim.size)
    this.heldByPause = (all) => belowFloorOf(repair, topology, pausedFrom(all))
    this.whyChunk = (chunk, record) => whyChunk(term, topology, repair, chunk, record)
  }
}
