/**
 * Estimates the remaining repair work and its duration, including the delay that lets nodes return.
 *
 * Sizes come from status/last-copy-bytes.ts. Unmeasured chunks count at the mean size: scan entries have no length.
 */

import { type DiskLocation, groupedBy, replicasThatFit, spanOf } from '../../../core/placement/spread.ts'
import type { AppliedRecord } from '../../../core/meta/schema/records.ts'
import { budgetRules } from '../../../core/repair/budget.ts'
import type { GroupView } from '../../../core/repair/group.ts'
import type { ChunkId, NodeId } from '../../../model/ids.ts'
import { limits, majority } from '../../../model/limits.ts'
import { type ParkReason, type RepairClass, repairClasses, underReplicatedClasses } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { ChunkFacts } from './chunk-facts.ts'
import type { LastCopySize, MeasuredChunks } from '../status/last-copy-bytes.ts'
import { noTargetReasons, type Repair } from './repair.ts'
import { concernsClass } from './holds.ts'
import { countSharing } from './stripes/members.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

/** Chunks parked for these reasons stay parked until a node joins or returns. */
const blocked: readonly ParkReason[] = [...noTargetReasons, 'source-away']
const examplesMax = 10

export type Stored = Pick<AppliedRecord, 'chunks' | 'bytes'>
export const nothingStored: Stored = { chunks: 0, bytes: 0 }

/** Mean chunk size. Pinned chunks belong to no object, so without objects this uses the mean size of past copies. */
function meanBytes({ meter }: Repair, { chunks, bytes }: Stored): number {
  return bytes === 0 ? meter.meanBytes : Math.min(limits.chunkBytesMax, bytes / chunks)
}

/**
 * Under-replicated chunks, except those that always wanted more replicas than there are disks for. While copies run,
 * returns all of them: this is called after each copy, and the exact count visits every repair group.
 */
export function missedOf(repair: Repair, topology: Topology): number {
  if (repair.copiesShort) return repair.short
  const nodes = [...topology.nodes.values()].filter(({ record }) => record.mode !== 'decommissioned')
  const places = { node: nodes.length, disk: topology.members.count.disk }
  const asBefore = repair.queue.countParked(
    (reason, { class: need, facts }) =>
      noTargetReasons.includes(reason) && underReplicatedClasses.includes(need) && hasAll(topology, facts, places),
  )
  return repair.short - asBefore + (repair.members.exist ? countSharing(repair.queue, places) : 0)
}

/** True when every listed replica is valid, or every disk has one. For a member: when every node has a member. */
function hasAll(topology: Topology, { replicas, stripe }: ChunkFacts, places: { node: number; disk: number }): boolean {
  if (stripe?.isUnsealing === false) return places[stripe.unit] < stripe.k + stripe.m
  const counted = new Set(topology.counted(replicas).map(({ disk }) => disk))
  if (counted.size === 0) return false
  return (
    counted.size >= Math.max(places.node, places.disk) ||
    replicas.every(({ disk, state }) => state === 'deleting' || counted.has(disk))
  )
}

/** Bytes to copy until no chunk is under-replicated. A chunk that lacks two replicas counts twice. */
export function remainingBytes(
  repair: Repair,
  stored: Stored,
  known: MeasuredChunks = { chunks: 0, bytes: 0 },
): number {
  const { short } = repair.queue
  if (short === 0) return 0
  // Parity counts as chunks but not as stored bytes.
  const isSampled = (stored.bytes === 0 || repair.members.exist) && known.chunks > 0
  const mean = isSampled ? known.bytes / known.chunks : meanBytes(repair, stored)
  const once = known.bytes + Math.max(0, short - known.chunks) * mean
  return Math.round((once / short) * repair.copiesMissing)
}

/**
 * Time until no chunk is under-replicated or, if none is, until all movable misplaced chunks have moved. Returns 0 when
 * there is no work, or when some of it is blocked.
 */
export function etaSeconds(
  repair: Repair,
  topology: Topology,
  stored: Stored,
  lastCopies: LastCopySize,
  nowMs: number,
): number {
  const { queue } = repair
  const classes: readonly RepairClass[] = repair.short > 0 ? underReplicatedClasses : ['misplaced']
  const left = classes.filter((name) => queue.count(name) > 0)
  if (left.length === 0 || repair.lost.size > 0) return 0
  const countParked = (reasons: readonly ParkReason[]): number =>
    queue.countParked((reason, { class: need }) => reasons.includes(reason) && left.includes(need))
  if (left.some((name) => queue.isHeld(name)) || countParked(blocked) > 0) return 0
  const takers = takersOf(topology)
  const waiting = queue.groups
    .filter((group) => group.state === 'waiting' && left.includes(group.class))
    .sort((a, b) => b.readyMs - a.readyMs)
  const pace = paceOf(repair, takers.size)
  if (pace === 0 || waiting.some(({ facts }) => !canFullyReplicate(topology, takers, facts))) return 0
  const count = repair.short > 0 ? queue.short : queue.count('misplaced') - countParked(['no-better-zone'])
  const bytes = repair.short > 0 ? remainingBytes(repair, stored, lastCopies.short) : count * meanBytes(repair, stored)
  let seconds = bytes / pace
  // If many nodes miss the end of their maintenance, the storm brake holds non-urgent repair.
  const storm = repair.holds.stormAt(waiting[0]?.readyMs ?? nowMs)
  // The group with the longest delay is copied last, and not before its delay ends.
  let after = 0
  for (const { class: need, readyMs, size } of waiting) {
    after += size
    const startMs = storm !== undefined && concernsClass(storm, need) ? Math.max(readyMs, storm.untilMs) : readyMs
    seconds = Math.max(seconds, (startMs - nowMs) / 1000 + ((after / count) * bytes) / pace)
  }
  return Math.ceil(seconds)
}

/**
 * Repair throughput in bytes per second. Before the first copy, assumes the minimum rate per node, and two nodes per
 * copy.
 */
function paceOf({ meter, budget, holds }: Repair, nodes: number): number {
  const { bytesPerSecond } = budget.view()
  const pace = meter.pace === 0 ? (budgetRules[holds.settings.preset].floor * nodes) / 2 : meter.pace
  return bytesPerSecond === 0 ? pace : Math.min(pace, bytesPerSecond)
}

/** The disks that accept new replicas, by node. */
function takersOf(topology: Topology): ReadonlyMap<NodeId, DiskLocation[]> {
  const open = [...topology.disks.values()].filter(({ weight }) => weight > 0)
  return groupedBy(
    open.flatMap(({ number }) => topology.locationOf(number) ?? []),
    'node',
  )
}

/** True when there are enough nodes to fully replicate such a chunk, even if no down node returns. */
function canFullyReplicate(
  topology: Topology,
  takers: ReadonlyMap<NodeId, DiskLocation[]>,
  { wanted, replicas, stripe }: ChunkFacts,
): boolean {
  if (stripe?.isUnsealing === false) return spanOf([...takers.values()].flat(), stripe.unit) >= stripe.k + stripe.m
  if (takers.size >= wanted) return true
  const disks = [topology.counted(replicas), ...takers.values()].flat()
  return replicasThatFit(disks, topology.members.perNodeMax(wanted)) >= wanted
}

/** The nodes that repair is waiting for. Chunks in retry backoff wait for no node. */
export function waitsOf(
  context: LeaderContext,
  { queue }: Repair,
  topology: Topology,
): holdfast.v1.RepairWait.$Properties[] {
  const waits = new Map<NodeId, { chunks: number; readyMs: number }>()
  for (const { state, attempts, size, readyMs, facts } of queue.groups) {
    if (state !== 'waiting' || attempts > 0 || facts.keptMs !== undefined) continue
    const nodes = new Set(topology.returnable(facts.replicas).flatMap((disk) => topology.nodeOf(disk)?.id ?? []))
    for (const node of nodes) {
      const known = waits.get(node) ?? { chunks: 0, readyMs: 0 }
      waits.set(node, { chunks: known.chunks + size, readyMs: Math.max(known.readyMs, readyMs) })
    }
  }
  const sorted = [...waits].sort(([a], [b]) => (a < b ? -1 : 1))
  return sorted.map(([node, { chunks, readyMs }]) => ({
    node,
    chunks,
    endsInMs: Math.max(0, Math.round(readyMs - context.nowMs())),
    untilMs: context.toWallMs(readyMs),
  }))
}

export interface BelowFloor {
  readonly belowFloor: number
  readonly belowFloorExamples: ChunkId[]
}

/** Counts chunks below their minimum replicas, in class `from` and less urgent classes, with examples. */
export function belowFloorOf(repair: Repair, topology: Topology, from: RepairClass = 'last-copy'): BelowFloor {
  const { queue } = repair
  const isBelow = (need: RepairClass, { wanted, replicas, stripe, keptMs }: ChunkFacts): boolean =>
    keptMs === undefined &&
    repairClasses.indexOf(need) >= repairClasses.indexOf(from) &&
    (stripe === undefined ? topology.counted(replicas).length < majority(wanted) : need === 'last-copy')
  const running = queue.runningCopies().filter(({ item }) => isBelow(item.class, item.facts))
  const examples = running.slice(0, examplesMax).map(({ item }) => item.chunk)
  let count = running.length
  for (const group of queue.groups) {
    if (!isBelow(group.class, group.facts)) continue
    count += group.size
    remember(examples, group)
  }
  for (const { candidates, kind } of queue.unlisted.groups
    .filter((one) => isBelow(one.class, one.facts))
    .slice(0, examplesMax)) {
    examples.push(...candidates.filter((chunk) => repair.placeOf(chunk)?.item.kind === kind))
  }
  return { belowFloor: count, belowFloorExamples: [...new Set(examples)].slice(0, examplesMax) }
}

function remember(examples: ChunkId[], group: GroupView<ChunkFacts>): void {
  for (const chunk of group.chunks()) {
    if (examples.length >= examplesMax) return
    examples.push(chunk)
  }
}
