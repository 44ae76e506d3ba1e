/** Decides whether new chunks can be placed. Puts and `status` share this, so `status` warns before a put fails. */

import type { MetaConfig } from '../../../config/types.ts'
import { FailureDomains, spanOf } from '../../../core/placement/spread.ts'
import { countReplicas } from '../../../core/placement/write-concern.ts'
import { aloneAcks } from '../../../core/machines/alone.ts'
import { aloneMembers, survivorWithout, workingDisks } from '../alone/pair.ts'
import {
  type CountedReplicas,
  copiesNeeded,
  type MemberCounts,
  showCounted,
} from '../../../model/disks/counted-replicas.ts'
import { type ErrorCode, type ErrorDetails, StoreError } from '../../../model/errors.ts'
import { type FindingText, type HealthFinding, prefixed, withAdvice } from '../../../model/health-codes.ts'
import { copiesDefault, limits } from '../../../model/limits.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack, type DiskView, isSuspect, isWritable, type NodeView } from '../nodes/views.ts'
import { noReplicaLimit } from '../../../model/disks/replica-limit.ts'

/** A down node is expected back for this long, which covers a reboot. */
const returnMs = 5 * 60_000
/** The drain of a replaced disk begins first, so its successor is expected for this long. */
const successorMs = 60_000
/** Retry delay while nodes are expected back. */
const againMs = 300
/** ../status/space-report.ts gives other advice when it knows a more exact cause. */
export const fullAdvice = 'add disks or remove objects'

/** No disk, or too few, can take a chunk. The code is NO_SPACE if full disks are the cause. */
export class PlacementRefusal extends StoreError {
  readonly text: FindingText

  constructor(code: ErrorCode, text: FindingText, details: ErrorDetails = {}) {
    super(code, `place a chunk: ${text.summary}`, { details })
    this.text = text
  }
}

/** `lacksSpace`: full disks are the cause. */
export type PutFinding = HealthFinding & { readonly lacksSpace: boolean }

export type Floors = Pick<MetaConfig['placement'], 'minCopies' | 'minZones'>

/** The number of nodes that can each take a replica, and of their zones. */
interface FloorSpan {
  readonly nodes: number
  readonly zones: number
}

export interface WriteCapacity extends FloorSpan {
  /** The most replicas of a new chunk that would count towards its write concern. */
  readonly replicas: CountedReplicas
}

export interface WriteCapacities {
  /** Writable now or once space is reclaimed, including suspect disks. */
  readonly now: WriteCapacity
  /** The same if no disk were full. */
  readonly emptied: WriteCapacity
}

/** `among` selects the nodes to count. `yields`: a put would make room on the disk. */
export function capacitiesIn(
  topology: Topology,
  among: (node: NodeView) => boolean = () => true,
  members: MemberCounts = topology.writeMembers,
  yields: (disk: DiskView) => boolean = () => false,
): WriteCapacities {
  const now: DiskView[] = []
  const emptied: DiskView[] = []
  for (const disk of topology.disks.values()) {
    const node = topology.nodes.get(disk.record.node)
    if (node === undefined || !among(node)) continue
    const takes = hasRoom(topology, disk, node) || expectsRoom(disk, node) || (yields(disk) && isWritable(disk, node))
    if (takes) now.push(disk)
    if (takes || isWritable(disk, node)) emptied.push(disk)
  }
  return { now: capacityOf(topology, now, members), emptied: capacityOf(topology, emptied, members) }
}

/** The replicas that a `quorum` put waits for now. */
export function quorumOf({ pair }: Topology, copies: number): number {
  return copiesNeeded('quorum', copies, pair.writing?.acks)
}

/** The replicas that a new chunk could get on healthy disks. */
export function usableReplicas(topology: Topology): number {
  const usable = [...topology.disks.values()].filter(({ weight }) => weight > 0)
  return replicasAmong(topology, usable)
}

/** The most replicas of a chunk that would count on these disks. */
export function replicasAmong(topology: Topology, disks: readonly DiskView[]): number {
  return capacityOf(topology, disks, topology.writeMembers).replicas.count
}

/** The write capacity once the expected nodes are back. */
export function expectedCapacity(topology: Topology, nowMs: number): WriteCapacity {
  const soon: DiskView[] = []
  for (const disk of topology.disks.values()) {
    const node = topology.nodes.get(disk.record.node)
    if (node === undefined) continue
    if (hasRoom(topology, disk, node) || expectsRoom(disk, node) || isExpected(disk, node, nowMs)) soon.push(disk)
  }
  return capacityOf(topology, soon, topology.writeMembers)
}

export function expectsRoom(disk: DiskView, node: NodeView | undefined): boolean {
  return disk.expectsRoom && isWritable(disk, node)
}

export function hasRoom(topology: Topology, disk: DiskView, node: NodeView): boolean {
  return disk.weight > 0 || (isSuspect(disk, node) && topology.roomWeight(disk, node) > 0)
}

/** True if the disk should be writable soon: its node went down recently, is opening it, or has yet to report to this leader. */
function isExpected(disk: DiskView, { health, turnedMs, record }: NodeView, nowMs: number): boolean {
  if (disk.record.drain === 'full' && nowMs - (disk.drainedMs ?? Number.NEGATIVE_INFINITY) < successorMs) return true
  if (nowMs - turnedMs >= returnMs || (record.mode !== 'active' && !record.stopped)) return false
  if (health === 'up' && disk.record.live && !disk.absent) return !disk.heard && disk.record.state === 'ok'
  return (
    comesBack(disk) &&
    disk.record.state !== 'read-only' &&
    disk.freeForNewBytes + disk.compactableBytes >= limits.chunkBytesMax
  )
}

function capacityOf(topology: Topology, disks: readonly DiskView[], members: MemberCounts): WriteCapacity {
  const located = disks.flatMap(({ number }) => topology.locationOf(number) ?? [])
  return { nodes: spanOf(located, 'node'), zones: spanOf(located, 'zone'), replicas: countReplicas(located, members) }
}

function othersFull(cause: string): FindingText {
  return withAdvice(`${cause}: the others are full`, fullAdvice)
}

interface Shortfall {
  readonly of: keyof FloorSpan
  /** For example, `1 zone`. */
  readonly found: string
  readonly least: number
  readonly option: string
}

/** How `found` falls short of --min-copies or --min-zones, if it does. */
function shortfallOf(found: FloorSpan, wanted: number, floors: Floors): Shortfall | undefined {
  const check = (of: keyof FloorSpan, floor: number, option: string): Shortfall | undefined => {
    const least = Math.min(floor, wanted)
    if (found[of] >= least) return undefined
    return { of, found: `${found[of]} ${found[of] === 1 ? of.slice(0, -1) : of}`, least, option }
  }
  return check('nodes', floors.minCopies, '--min-copies') ?? check('zones', floors.minZones, '--min-zones')
}

/** The error for such a shortfall, if any. `emptied`: the capacity if no disk were full. */
export function belowFloors(
  room: FloorSpan,
  emptied: WriteCapacity,
  wanted: number,
  floors: Floors,
): PlacementRefusal | undefined {
  const shortfall = shortfallOf(room, wanted, floors)
  if (shortfall === undefined) return undefined
  const { of, found, least, option } = shortfall
  const cause = `only ${found} can take it now, but ${option} requires ${least}`
  if (emptied[of] >= least) return new PlacementRefusal('NO_SPACE', othersFull(cause))
  return new PlacementRefusal('NO_PLACEMENT', withAdvice(cause, 'bring nodes back or add some'))
}

/** True if full disks leave no disk at all, or too few for --min-copies or --min-zones. */
export function lacksRoomForFloors(topology: Topology, wanted: number, floors: Floors): boolean {
  const { now, emptied } = capacitiesIn(topology)
  return belowFloors(now, emptied, wanted, floors)?.code === 'NO_SPACE'
}

/** Adds a retry delay to the error if the missing nodes or the missing space are expected soon. */
export function withRetryHint(
  refusal: PlacementRefusal,
  soon: WriteCapacity,
  wanted: number,
  floors: Floors,
): PlacementRefusal {
  if (soon.nodes === 0 || shortfallOf(soon, wanted, floors) !== undefined) return refusal
  return new PlacementRefusal(refusal.code, refusal.text, { retryAfterMs: againMs })
}

/** A healthy disk's reason for refusing writes despite free space, in parentheses. Empty if there is none. */
function obstacleOf(disks: Iterable<DiskView>): string {
  for (const { number, record, reason } of disks)
    if (record.live && record.state === 'ok' && reason !== '') return ` (disk ${number} of ${record.node}: ${reason})`
  return ''
}

/** The error for when no disk accepts a chunk. */
export function noRoom({ disks, nodes }: Pick<Topology, 'disks' | 'nodes'>): PlacementRefusal {
  let broken = 0
  let inactive = 0
  for (const disk of disks.values()) {
    const node = nodes.get(disk.record.node)
    if (node?.health !== 'up' || disk.absent) continue
    if (node.record.mode !== 'active' || disk.record.drain !== undefined) inactive++
    else if (disk.record.live && disk.record.state !== 'read-only') {
      const cause = `every disk that is up is full${obstacleOf(disks.values())}`
      return new PlacementRefusal('NO_SPACE', withAdvice(cause, fullAdvice, '; '))
    } else broken++
  }
  const refusal = (cause: string, next = 'see status'): PlacementRefusal =>
    new PlacementRefusal('NO_PLACEMENT', withAdvice(cause, next, '; '))
  if (inactive > 0) {
    const cause = 'the nodes that could take it are in maintenance, draining or removed'
    return refusal(cause, 'see status, and "holdfast node activate ID"')
  }
  if (broken > 0) return refusal('every disk of the nodes that are up is failed or read-only')
  if ([...nodes.values()].some(({ health, faults }) => health === 'up' && faults.length > 0))
    return refusal('the nodes that are up cannot open their disks')
  return refusal('no storage node is up', 'start storage nodes and try again')
}

/**
 * Reports PUTS_REFUSED if default puts (a majority of three replicas, or of the replica limit) cannot be placed.
 * `hasServers`: machines run `holdfast server`, so they are removed as a whole.
 */
export function putCodes(
  topology: Topology,
  floors: Floors,
  yields: (disk: DiskView) => boolean,
  hasServers: boolean,
): PutFinding[] {
  const { now, emptied } = capacitiesIn(topology, undefined, undefined, yields)
  const copies = topology.limited(copiesDefault)
  const defaultAcks = quorumOf(topology, copies)
  const found = (text: FindingText, other: Partial<PutFinding> = {}): PutFinding[] => [
    {
      code: 'PUTS_REFUSED',
      severity: 'critical',
      ...prefixed('new objects are refused: ', text),
      lacksSpace: false,
      ...other,
    },
  ]
  const refused = ({ code, text }: PlacementRefusal, prefix = ''): PutFinding[] =>
    found(prefixed(prefix, text), { lacksSpace: code === 'NO_SPACE' })
  if (now.nodes === 0) return refused(noRoom(topology))
  const below = belowFloors(now, emptied, copies, floors)
  if (below !== undefined) return refused(below, 'a new chunk cannot be placed: ')
  const { count, unit } = now.replicas
  if (count >= defaultAcks) return []
  const tooFew = `${showCounted(now.replicas)} can take a chunk now, but a default put needs ${defaultAcks}`
  const isGrowing = topology.replicaLimit !== noReplicaLimit
  if (isGrowing && [...topology.disks.values()].filter(({ record }) => !record.removed).length < defaultAcks) {
    return found(withAdvice(tooFew, 'add a disk, or keep one copy with "holdfast defaults set --lower-replicas"'))
  }
  // Nothing has failed, and a cluster of one disk may be meant for objects with one replica.
  if (topology.disks.size < defaultAcks) {
    return found(withAdvice(tooFew, 'add a disk, or put with "--replicas 1"'), { severity: 'warning' })
  }
  if (emptied.replicas.count >= defaultAcks) return found(othersFull(tooFew), { lacksSpace: true })
  return found(withAdvice(tooFew, hasServers && unit !== 'disk' ? serverAdvice : adviceByUnit[unit]))
}

const serverAdvice =
  'bring machines back or add one; if a machine is permanently lost, run "holdfast machine remove NAME"'

const adviceByUnit: Readonly<Record<CountedReplicas['unit'], string>> = {
  machine:
    'bring machines back or add one; if a machine is permanently lost, run "holdfast node remove ID" for its nodes',
  node: 'bring nodes back or add some; if a node is permanently lost, run "holdfast node remove ID"',
  disk: 'replace failed disks or add some',
}

/**
 * Why default puts would be refused without these nodes. Empty if they would not be, or already are. `leaves`: they are
 * drained or removed, so the write concern no longer counts them.
 */
export function refusedWithout(
  topology: Topology,
  floors: Floors,
  active: (node: NodeView) => boolean,
  without: readonly NodeView[],
  leaves: boolean,
): string {
  const copies = topology.limited(copiesDefault)
  const whyWith = (among: (node: NodeView) => boolean, count: MemberCounts): string => {
    const defaultAcks = copiesNeeded('quorum', copies, count.alone?.acks)
    const { now } = capacitiesIn(topology, among, count)
    const shortfall = shortfallOf(now, copies, floors)
    if (shortfall !== undefined)
      return `only ${shortfall.found} could take chunks, but ${shortfall.option} requires ${shortfall.least}`
    return now.replicas.count < defaultAcks
      ? `only ${showCounted(now.replicas)} could take chunks, but a default put needs ${defaultAcks}`
      : ''
  }
  const { members, writeMembers, pair } = topology
  // Puts with one replica still work on a single disk.
  const isRefused =
    topology.disks.size === 1 ? capacitiesIn(topology, active).now.nodes === 0 : whyWith(active, writeMembers) !== ''
  if (isRefused) return ''
  const ids = without.map(({ id }) => id)
  // A server goes on writing alone when the other one is removed, but does not begin for that.
  const survivor = leaves && pair.writing === undefined ? undefined : survivorWithout(pair, members, ids)
  const remaining = leaves
    ? new FailureDomains(members.nodes.filter(({ node }) => !ids.includes(node))).count
    : writeMembers
  const after = survivor === undefined ? remaining : aloneMembers(survivor, aloneAcks(workingDisks(topology, survivor)))
  return whyWith((node) => !without.includes(node) && active(node), after)
}
