/** Places chunks while disks may be full: asks for space first, and tells the writer whether waiting helps. */

import { countReplicas } from '../../../core/placement/write-concern.ts'
import { isStoreError } from '../../../model/errors.ts'
import { copiesDefault, limits } from '../../../model/limits.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Topology } from '../nodes/topology.ts'
import { type DiskView, isWritable, type NodeView } from '../nodes/views.ts'
import { expectsRoom, hasRoom, lacksRoomForFloors, quorumOf, replicasAmong } from '../placement/write-capacity.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { chooseStripe, placeStripes } from '../placement/place-stripes.ts'
import type { SpacePressure } from './pressure.ts'
import { writeDomainsOf } from '../placement/place-chunks.ts'

type Request = holdfast.v1.PlaceRequest.$Properties
type Reply = holdfast.v1.PlaceReply.$Properties

interface Placer {
  readonly context: LeaderContext
  readonly topology: Topology
  readonly leases: { readonly openCount: number }
  readonly pressure: SpacePressure
  place(request: Request): Reply
}

export async function placeOrWait(leader: Placer, request: Request): Promise<Reply> {
  const { topology, pressure } = leader
  const disks = [...topology.disks.values()]
  const have = request.have ?? []
  const wanted = have.length + topology.limited(Math.max(1, request.copies ?? 0))
  if (!disks.some(({ isShort }) => isShort)) return { ...leader.place(request), roomBytes: roomOf(leader, request) }
  const replicasWith = (takes: (disk: DiskView, node: NodeView) => boolean): number => {
    const locations = disks.flatMap((disk) => {
      const node = topology.nodeOf(disk.number)
      const counts = have.includes(disk.number) || (node !== undefined && takes(disk, node))
      return (counts ? topology.locationOf(disk.number) : undefined) ?? []
    })
    return Math.min(wanted, countReplicas(locations, topology.writeMembers).count)
  }
  const isOpen = (disk: DiskView, node: NodeView): boolean =>
    request.exclude?.includes(disk.number) !== true && hasRoom(topology, disk, node)
  const withRoom = replicasWith((disk, node) => hasRoom(topology, disk, node))
  const isRefused = (): boolean => lacksRoomForFloors(topology, wanted, leader.context.config.placement)
  const isBlocked = request.waitsForSpace === true && request.isBlocked === true
  if (isRefused() || withRoom < replicasWith(isWritable)) {
    await pressure.demand(isBlocked)
    // Only a demand counts the room that backups yield, so the leader cannot tell earlier whether waiting helps.
    const lacksMajority = (): boolean =>
      replicasWith((disk, node) => hasRoom(topology, disk, node) || expectsRoom(disk, node)) <
      quorumOf(topology, wanted)
    // An older client does not say when it is blocked.
    if (!isBlocked && (isRefused() || (request.waitsForSpace !== true && lacksMajority()))) await pressure.demand(true)
  }
  const soon = replicasWith((disk, node) => isOpen(disk, node) || expectsRoom(disk, node))
  const space = { isShortOfSpace: true, roomBytes: roomOf(leader, request) }
  try {
    const reply = leader.place(request)
    const reclaiming = soon - replicasWith(isOpen)
    const full = (reply.full ?? 0) + reclaiming
    // An older client waits for nodes that are away.
    const away = (reply.away ?? 0) + (request.waitsForSpace === true ? 0 : reclaiming)
    return { ...reply, ...space, reclaiming, full, away }
  } catch (error) {
    const isTransient = isStoreError(error) && error.details.retryAfterMs !== undefined
    if (request.waitsForSpace !== true || !isTransient || !disks.some((disk) => disk.expectsRoom)) throw error
    const full = replicasWith(isWritable) - have.length
    return {
      ...space,
      placements: [],
      domains: writeDomainsOf(topology, have),
      reclaiming: Math.max(0, soon - have.length),
      full,
    }
  }
}

/**
 * Replicas take twice the room of a stripe. So a writer waits for a stripe's room, unless disks with ample space can take
 * its replicas. A claim that yields only to a put that lacks replicas does not yield to a stripe alone.
 */
export async function placeStripesOrWait(
  leader: Placer,
  request: holdfast.v1.PlaceRequest,
  stripe: holdfast.v1.StripeScheme,
): Promise<Reply> {
  const { context, topology, pressure } = leader
  const { data: k, parity: m } = stripe
  const writable = (): DiskView[] =>
    [...topology.disks.values()].filter((disk) => isWritable(disk, topology.nodeOf(disk.number)))
  const place = (): Reply => ({
    ...placeStripes(context, topology, request, stripe),
    isShortOfSpace: [...topology.disks.values()].some(({ isShort }) => isShort),
    roomBytes: shareOf(leader, (k + m) / k),
  })
  const reply = place()
  if (reply.isShortOfSpace !== true || (reply.placements?.length ?? 0) > 0) return reply
  const fitsOn = (takes: (disk: DiskView) => boolean): boolean => {
    const disks = writable().filter((disk) => disk.healthy && takes(disk))
    const places = disks.flatMap(({ number }) => topology.locationOf(number) ?? [])
    return chooseStripe(context, topology, request, { k, m }, places).length > 0
  }
  const isOpen = ({ number, weight }: DiskView): boolean => weight > 0 && !request.exclude.includes(number)
  const ample = writable().filter(({ isShort }) => !isShort)
  if (replicasAmong(topology, ample) >= request.copies || !fitsOn((disk) => isOpen(disk) || disk.isShort)) return reply
  await pressure.demandForStripe()
  const needed = quorumOf(topology, Math.max(1, request.copies))
  const replicasWait = await awaitsRoom(topology, pressure, needed)
  const reclaiming = Number(fitsOn((disk) => isOpen(disk) || disk.expectsRoom))
  return { ...place(), reclaiming, full: Number(replicasWait) }
}

/** True if full disks would cost a chunk one of `wanted` replicas now, and waiting would help. */
export async function awaitsRoom(
  topology: Topology,
  pressure: Pick<SpacePressure, 'demand'>,
  wanted: number,
): Promise<boolean> {
  const replicasWith = (takes: (disk: DiskView, node: NodeView) => boolean): number => {
    const disks = [...topology.disks.values()].filter((disk) => {
      const node = topology.nodeOf(disk.number)
      return node !== undefined && takes(disk, node)
    })
    return Math.min(wanted, replicasAmong(topology, disks))
  }
  const isOpen = (disk: DiskView, node: NodeView): boolean => hasRoom(topology, disk, node)
  if (replicasWith(isOpen) >= replicasWith(isWritable)) return false
  await pressure.demand(false)
  return replicasWith(isOpen) < replicasWith((disk, node) => isOpen(disk, node) || expectsRoom(disk, node))
}

function roomOf(leader: Placer, { copies, have, exclude }: Request): number {
  // A request for a replacement does not name the chunk's replication factor.
  const replicas = Math.max(copies || 1, have?.length || exclude?.length ? copiesDefault : 1)
  return shareOf(leader, leader.topology.limited(replicas))
}

/** One writer's share of the bytes that fit once the reclamation in progress has ended, if each takes `cost`. At least 1. */
function shareOf({ topology, leases }: Placer, cost: number): number {
  let bytes = 0
  for (const disk of topology.disks.values()) {
    if (!isWritable(disk, topology.nodeOf(disk.number))) continue
    const sharedBytes = disk.freeForNewBytes + disk.comingBytes - limits.chunkBytesMax
    bytes += Math.max(0, disk.compactableBytes + sharedBytes / topology.filesystems.groupOf(disk).length)
  }
  return Math.max(1, Math.round(bytes / cost / Math.max(1, leases.openCount)))
}
