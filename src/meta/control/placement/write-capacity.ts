/**
 * Whether new chunks find places, judged once for the puts that are refused and for the status that has to say so before
 * anybody's put fails.
 */

import type { MetaConfig } from '../../../config/types.ts'
import { StoreError } from '../../../model/errors.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { copiesDefault, limits, majority } from '../../../model/limits.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack, type DiskView, isSuspect, type NodeView } from '../nodes/views.ts'

/** Places that ordinary puts need at once. */
const ordinaryLeast = majority(copiesDefault)
/** A node that went is expected back for so long: a machine has started again by then. */
const returnMs = 5 * 60_000
/** When to ask again for places that are expected. */
const againMs = 300

export type Floors = Pick<MetaConfig['placement'], 'minCopies' | 'minZones'>

/** Nodes that could each take one copy of a chunk, and the zones they stand in. */
export interface Room {
  readonly nodes: number
  readonly zones: number
}

export interface Rooms {
  /** Where a put would find places now, suspect disks included. */
  readonly now: Room
  /** The same if no disk were full. */
  readonly emptied: Room
}

/** `among`: nodes that are looked at. */
export function roomsIn(topology: Topology, among: (node: NodeView) => boolean = () => true): Rooms {
  const now = new Set<NodeView>()
  const emptied = new Set<NodeView>()
  for (const disk of topology.disks.values()) {
    const node = topology.nodes.get(disk.record.node)
    if (node === undefined || !among(node)) continue
    const takes = hasRoom(topology, disk, node)
    if (takes) now.add(node)
    if (takes || isFull(disk, node)) emptied.add(node)
  }
  return { now: roomOf(now), emptied: roomOf(emptied) }
}

/** Where a put would find places once the nodes are back that are expected. */
export function roomSoon(topology: Topology, nowMs: number): Room {
  const soon = new Set<NodeView>()
  for (const disk of topology.disks.values()) {
    const node = topology.nodes.get(disk.record.node)
    if (node === undefined) continue
    if (hasRoom(topology, disk, node) || isExpected(disk, node, nowMs)) soon.add(node)
  }
  return roomOf(soon)
}

function hasRoom(topology: Topology, disk: DiskView, node: NodeView): boolean {
  return disk.weight > 0 || (isSuspect(disk, node) && topology.roomWeight(disk, node) > 0)
}

/** It takes chunks as soon as its node, which went a moment ago, is back, or has opened it, which came a moment ago. */
function isExpected(disk: DiskView, { health, turnedMs, record }: NodeView, nowMs: number): boolean {
  if (nowMs - turnedMs >= returnMs || (record.mode !== 'active' && !record.stopped)) return false
  if (health === 'up' && disk.record.live && !disk.absent) return false
  return comesBack(disk) && disk.record.state !== 'read-only' && disk.freeForNewBytes >= limits.chunkBytesMax
}

function roomOf(nodes: ReadonlySet<NodeView>): Room {
  return { nodes: nodes.size, zones: new Set([...nodes].map(({ record }) => record.zone)).size }
}

/** It takes no chunk now, and nothing but room is lacking. */
function isFull(disk: DiskView, node: NodeView): boolean {
  if (node.health !== 'up' || node.record.mode !== 'active' || !disk.record.live) return false
  return disk.heard && !disk.absent && !disk.unlisted && (disk.record.state === 'ok' || disk.record.state === 'suspect')
}

function adviceFor(isForRoom: boolean): string {
  return isForRoom ? 'the others are full: add disks or remove objects' : 'bring nodes back or add some'
}

interface Lack {
  readonly of: keyof Room
  /** `1 zone`. */
  readonly found: string
  readonly least: number
  readonly option: string
}

/** What a chunk of so many wanted copies lacks to keep the floors; undefined when it keeps them. */
function lackOf(found: Room, wanted: number, floors: Floors): Lack | undefined {
  const check = (of: keyof Room, floor: number, option: string): Lack | undefined => {
    const least = Math.min(floor, wanted)
    if (found[of] >= least) return undefined
    return { of, found: `${found[of]} ${found[of] === 1 ? of.slice(0, -1) : of}`, least, option }
  }
  return check('nodes', floors.minCopies, '--min-copies') ?? check('zones', floors.minZones, '--min-zones')
}

/** The refusal of a chunk that lacks something of that; undefined when it does not. `emptied`: if no disk were full. */
export function belowFloors(room: Room, emptied: Room, wanted: number, floors: Floors): StoreError | undefined {
  const lack = lackOf(room, wanted, floors)
  if (lack === undefined) return undefined
  const { of, found, least, option } = lack
  const isForRoom = emptied[of] >= least
  return new StoreError(
    isForRoom ? 'NO_SPACE' : 'NO_PLACEMENT',
    `place a chunk: only ${found} can take it now, ${option} asks for ${least}: ${adviceFor(isForRoom)}`,
  )
}

/** The same refusal; where what it lacks is expected soon, it says when to ask again. */
export function withHope(refusal: StoreError, soon: Room, wanted: number, floors: Floors): StoreError {
  if (soon.nodes === 0 || lackOf(soon, wanted, floors) !== undefined) return refusal
  return new StoreError(refusal.code, refusal.message, { details: { retryAfterMs: againMs } })
}

/** What a disk says that takes nothing although it has bytes free, in brackets; empty when none does. */
function obstacleOf(disks: Iterable<DiskView>): string {
  for (const { number, record, reason } of disks)
    if (record.live && record.state === 'ok' && reason !== '') return ` (disk ${number} of ${record.node}: ${reason})`
  return ''
}

/** Why no disk at all takes a chunk. */
export function noRoom({ disks, nodes }: Pick<Topology, 'disks' | 'nodes'>): StoreError {
  let broken = 0
  let inactive = 0
  for (const disk of disks.values()) {
    const node = nodes.get(disk.record.node)
    if (node?.health !== 'up' || disk.absent) continue
    if (node.record.mode !== 'active') inactive++
    else if (disk.record.live && disk.record.state !== 'read-only') {
      const message = `place a chunk: every disk that is up is full${obstacleOf(disks.values())}; add disks or remove objects`
      return new StoreError('NO_SPACE', message)
    } else broken++
  }
  if (inactive > 0) {
    const message =
      'place a chunk: the nodes that could take it are in maintenance or leave; see status, and "holdfast node activate"'
    return new StoreError('NO_PLACEMENT', message)
  }
  if (broken > 0) {
    const message = 'place a chunk: every disk of the nodes that are up is failed or read-only; see status'
    return new StoreError('NO_PLACEMENT', message)
  }
  return new StoreError('NO_PLACEMENT', 'place a chunk: no storage node is up; start storage nodes and try again')
}

/** The finding that ordinary puts, those of three copies acknowledged by two, are refused now. */
export function putCodes(topology: Topology, floors: Floors): HealthFinding[] {
  const { now, emptied } = roomsIn(topology)
  const found = (why: string): HealthFinding[] => [
    { code: 'PUTS_REFUSED', severity: 'critical', summary: `new objects are refused: ${why}` },
  ]
  const whyOf = ({ message }: StoreError): string => message.replace(/^place a chunk: /, '')
  if (now.nodes === 0) return found(whyOf(noRoom(topology)))
  const below = belowFloors(now, emptied, copiesDefault, floors)
  if (below !== undefined) return found(`a chunk needs places, and ${whyOf(below)}`)
  if (!isTooFew(now, topology)) return []
  return found(
    `${now.nodes} node can take a chunk now, and ordinary puts need ${ordinaryLeast} at once: ${adviceFor(emptied.nodes >= ordinaryLeast)}`,
  )
}

function isTooFew({ nodes }: Room, topology: Topology): boolean {
  // Who runs a single node has asked for it, and for objects of one copy.
  const members = [...topology.nodes.values()].filter(({ record }) => record.mode !== 'decommissioned').length
  return nodes < ordinaryLeast && members >= ordinaryLeast
}

/** Why ordinary puts would be refused if one of the `active` nodes took no chunks; empty when they would not, or are refused now. */
export function refusedWithout(
  topology: Topology,
  floors: Floors,
  active: (node: NodeView) => boolean,
  without: NodeView,
): string {
  const whyWith = (among: (node: NodeView) => boolean): string => {
    const { now } = roomsIn(topology, among)
    const lack = lackOf(now, copiesDefault, floors)
    if (lack !== undefined) return `only ${lack.found} could take chunks, and ${lack.option} asks for ${lack.least}`
    return isTooFew(now, topology) ? `only ${now.nodes} node could take chunks, and they need ${ordinaryLeast}` : ''
  }
  return whyWith(active) === '' ? whyWith((node) => node !== without && active(node)) : ''
}
