/**
 * Chooses the disks for a client's new chunks. Answers in batches from memory, so that no put waits for Raft.
 *
 * Invariants:
 * - Every disk of a placement counts towards the write concern, unless --min-copies or --min-zones asks for more. So
 *   while one of three machines is down, a chunk gets two replicas, and repair decides about the third.
 * - Suspect disks are used only if a chunk would otherwise get too few replicas. Repair can wait, so it never uses them.
 * - If disks are lacking, the reply says whether more are expected soon.
 */

import { PlacementTable } from '../../../core/placement/placement.ts'
import { type DiskLocation, spanOf } from '../../../core/placement/spread.ts'
import { countReplicas } from '../../../core/placement/write-concern.ts'
import type { MemberCounts } from '../../../model/disks/counted-replicas.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { membersForReplacement } from './older-writers.ts'
import { belowFloors, noRoom, capacitiesIn, expectedCapacity, withRetryHint } from './write-capacity.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import { isLeaving, isSuspect, isWritable } from '../nodes/views.ts'

/** Throws INVALID_ARGUMENT, NO_SPACE or NO_PLACEMENT. */
export function placeChunks(
  context: LeaderContext,
  topology: Topology,
  request: holdfast.v1.PlaceRequest.$Properties,
): holdfast.v1.PlaceReply.$Properties {
  const chunks = Math.max(1, safeCounter(request.chunks ?? 0, 'chunks', 256))
  const copies = topology.limited(Math.max(1, safeCounter(request.copies ?? 0, 'copies', limits.replicasMax)))
  const chunkBytes = safeCounter(request.chunkBytes ?? 0, 'chunk_bytes', limits.chunkBytesMax)
  const exclude = request.exclude ?? []
  const have = request.have ?? []
  const kept = have.filter((disk) => request.slow?.includes(disk) !== true)
  const count = topology.writeMembers
  const isOlderReplacement = request.knowsMachines !== true && have.length > 0
  const members = isOlderReplacement ? membersForReplacement(count, locate(topology, have)) : count
  let suspects: PlacementTable | undefined
  const wanted = {
    copies,
    exclude,
    have,
    kept,
    members,
    suspects: () => (suspects ??= lastResortDisks(topology, request.freesSpace === true)),
  }
  const used = new Set<DiskNumber>()
  const placements: { disks: DiskNumber[] }[] = []
  for (let i = 0; i < chunks; i++) {
    const disks = chooseDisks(context, topology, wanted)
    if (disks.length === 0 && exclude.length === 0) {
      throw withRetryHint(
        noRoom(topology),
        expectedCapacity(topology, context.nowMs()),
        copies + have.length,
        context.config.placement,
      )
    }
    // A client that gets no replacement disk decides by its own write concern.
    if (disks.length > 0) checkFloors(context, topology, [...have, ...disks], copies + have.length)
    for (const disk of disks) {
      used.add(disk)
      topology.placed(disk, chunkBytes)
    }
    placements.push({ disks })
  }
  const isShort = placements.some(({ disks }) => countReplicas(locate(topology, disks), count).count < copies)
  const others = isShort ? othersOf(context, topology) : { full: 0, away: 0 }
  const { minZones } = context.config.placement
  const zonesUp = topology.placement.openZones
  const zonesAway = Math.max(0, topology.memberZones - zonesUp)
  const domains = writeDomainsOf(topology, [...have, ...used])
  return { placements, disks: topology.addresses(used), minZones, zonesUp, zonesAway, domains, ...others }
}

export type DiskChooser = (copies: number, exclude: readonly DiskNumber[]) => DiskNumber[]

/** Chooses as for new chunks, but accepts fewer disks than --min-copies and --min-zones ask for. */
export function diskChooser(context: LeaderContext, topology: Topology): DiskChooser {
  let table: PlacementTable | undefined
  const suspects = (): PlacementTable => (table ??= lastResortDisks(topology, false))
  const members = topology.writeMembers
  return (copies, exclude) => chooseDisks(context, topology, { copies, exclude, have: [], kept: [], members, suspects })
}

/** What a client needs to count the acknowledgements of these disks. */
export function writeDomainsOf(topology: Topology, disks: readonly DiskNumber[]): holdfast.v1.WriteDomains.$Properties {
  const count = topology.writeMembers
  const byNode = new Map(locate(topology, disks).map(({ node, machine }) => [node, { node, machine }]))
  return {
    machines: count.machine,
    nodes: count.node,
    locations: [...byNode.values()],
    replicaLimit: topology.replicaLimit,
    ...(topology.pair.hasWitness && { hasWitness: true }),
    ...(count.alone && { aloneMachine: count.alone.machine, aloneAcks: count.alone.acks }),
  }
}

function locate(topology: Topology, disks: readonly DiskNumber[]): DiskLocation[] {
  return disks.map((disk) => topology.locationOf(disk)).filter((one) => one !== undefined)
}

/** How many more replicas would count if no disk were full, and once the expected nodes are back. */
function othersOf(context: LeaderContext, topology: Topology): { full: number; away: number } {
  const { now, emptied } = capacitiesIn(topology)
  const soon = expectedCapacity(topology, context.nowMs())
  return { full: emptied.replicas.count - now.replicas.count, away: soon.replicas.count - now.replicas.count }
}

/** The nodes and zones of the disks, if those are fewer than --min-copies or --min-zones requires. */
function spanBelowFloors(
  context: LeaderContext,
  topology: Topology,
  disks: readonly DiskNumber[],
  wanted: number,
): { nodes: number; zones: number } | undefined {
  const located = locate(topology, disks)
  const [nodes, zones] = [spanOf(located, 'node'), spanOf(located, 'zone')]
  const { minCopies, minZones } = context.config.placement
  return nodes >= Math.min(minCopies, wanted) && zones >= Math.min(minZones, wanted) ? undefined : { nodes, zones }
}

/** Throws NO_SPACE or NO_PLACEMENT if the placement violates --min-copies or --min-zones. */
function checkFloors(context: LeaderContext, topology: Topology, disks: readonly DiskNumber[], wanted: number): void {
  const span = spanBelowFloors(context, topology, disks, wanted)
  const floors = context.config.placement
  const below = span && belowFloors(span, capacitiesIn(topology).emptied, wanted, floors)
  if (below !== undefined) throw withRetryHint(below, expectedCapacity(topology, context.nowMs()), wanted, floors)
}

interface Wanted {
  readonly copies: number
  readonly exclude: readonly DiskNumber[]
  readonly have: readonly DiskNumber[]
  /** `have` without the slow disks, which the client may give up. */
  readonly kept: readonly DiskNumber[]
  readonly members: MemberCounts
  readonly suspects: () => PlacementTable
}

function chooseDisks(context: LeaderContext, topology: Topology, wanted: Wanted): DiskNumber[] {
  const { copies, exclude, have, kept, members } = wanted
  const unit = (): number => context.env.entropy.unit()
  const disks: DiskNumber[] = []
  const countWith = (...more: DiskNumber[]): number =>
    countReplicas(locate(topology, [...kept, ...disks, ...more]), members).count
  const drawOne = (avoided: readonly DiskNumber[]): DiskNumber | undefined => {
    const choice = { copies: 1, exclude: avoided, have: [...have, ...disks], wanted: limits.replicasMax }
    return topology.placement.choose(choice, unit)[0] ?? wanted.suspects().choose(choice, unit)[0]
  }
  const drawn = topology.placement.choose({ copies, exclude, have }, unit)
  if (countWith(...drawn) === kept.length + copies) return drawn
  for (const disk of drawn) if (countWith(disk) > countWith()) disks.push(disk)
  while (disks.length < copies) {
    const count = countWith()
    const uncounted = [...topology.disks.keys()].filter((disk) => countWith(disk) === count)
    const isBelowFloors = spanBelowFloors(context, topology, [...have, ...disks], have.length + copies) !== undefined
    const disk = drawOne([...exclude, ...uncounted]) ?? (isBelowFloors ? drawOne(exclude) : undefined)
    if (disk === undefined) break
    disks.push(disk)
  }
  return disks
}

/** A table in which only the suspect disks have weight and, for a write that frees space, the full ones. */
function lastResortDisks(topology: Topology, freesSpace: boolean): PlacementTable {
  const table = new PlacementTable()
  for (const disk of topology.disks.values()) {
    const node = topology.nodes.get(disk.record.node)
    const location = topology.locationOf(disk.number)
    if (node === undefined || location === undefined) continue
    const takesFreeing = freesSpace && isWritable(disk, node)
    const weight = Math.max(isSuspect(disk, node) ? topology.roomWeight(disk, node) : 0, takesFreeing ? 1 : 0)
    table.set({ ...location, weight, isLeaving: isLeaving(disk, node) })
  }
  return table
}
