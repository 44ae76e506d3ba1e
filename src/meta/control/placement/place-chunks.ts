/**
 * Chooses the disks for a client's new chunks. Answers in batches from memory, so that no put waits for Raft.
 *
 * Invariant: suspect disks are used only if a chunk would otherwise get too few replicas. Repair can wait, so it never
 * uses them. If disks are lacking, the reply says whether more are expected soon.
 */

import { PlacementTable } from '../../../core/placement/placement.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { belowFloors, noRoom, capacitiesIn, expectedCapacity, withRetryHint } from './write-capacity.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import { isSuspect } from '../nodes/views.ts'

/** Throws INVALID_ARGUMENT, NO_SPACE or NO_PLACEMENT. */
export function placeChunks(
  context: LeaderContext,
  topology: Topology,
  request: holdfast.v1.PlaceRequest.$Properties,
): holdfast.v1.PlaceReply.$Properties {
  const chunks = Math.max(1, safeCounter(request.chunks ?? 0, 'chunks', 256))
  const copies = Math.max(1, safeCounter(request.copies ?? 0, 'copies', limits.replicasMax))
  const chunkBytes = safeCounter(request.chunkBytes ?? 0, 'chunk_bytes', limits.chunkBytesMax)
  const exclude = request.exclude ?? []
  const have = request.have ?? []
  const used = new Set<DiskNumber>()
  const placements: { disks: DiskNumber[] }[] = []
  for (let i = 0; i < chunks; i++) {
    const disks = chooseDisks(context, topology, { copies, exclude, have })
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
  const isShort = placements.some(({ disks }) => disks.length < copies)
  const others = isShort ? othersOf(context, topology) : { full: 0, away: 0 }
  const { minZones } = context.config.placement
  const zonesUp = topology.placement.openZones
  const zonesAway = Math.max(0, topology.memberZones - zonesUp)
  return { placements, disks: topology.addresses(used), minZones, zonesUp, zonesAway, ...others }
}

/** Counts the nodes that accept no chunks now: full ones, and ones expected back soon. */
function othersOf(context: LeaderContext, topology: Topology): { full: number; away: number } {
  const { now, emptied } = capacitiesIn(topology)
  return { full: emptied.nodes - now.nodes, away: expectedCapacity(topology, context.nowMs()).nodes - now.nodes }
}

/** Throws NO_SPACE or NO_PLACEMENT if the placement violates --min-copies or --min-zones. */
function checkFloors(context: LeaderContext, topology: Topology, disks: readonly DiskNumber[], wanted: number): void {
  const zones = new Set(disks.map((disk) => topology.nodeOf(disk)?.record.zone)).size
  const { minCopies, minZones } = context.config.placement
  if (disks.length >= Math.min(minCopies, wanted) && zones >= Math.min(minZones, wanted)) return
  const floors = context.config.placement
  const below = belowFloors({ nodes: disks.length, zones }, capacitiesIn(topology).emptied, wanted, floors)
  if (below !== undefined) throw withRetryHint(below, expectedCapacity(topology, context.nowMs()), wanted, floors)
}

interface Wanted {
  readonly copies: number
  readonly exclude: readonly DiskNumber[]
  readonly have: readonly DiskNumber[]
}

function chooseDisks(context: LeaderContext, topology: Topology, { copies, exclude, have }: Wanted): DiskNumber[] {
  const unit = (): number => context.env.entropy.unit()
  const disks = topology.placement.choose({ copies, exclude, have }, unit)
  if (disks.length === copies) return disks
  const table = new PlacementTable()
  let suspects = 0
  for (const disk of topology.disks.values()) {
    const node = topology.nodes.get(disk.record.node)
    if (node === undefined) continue
    const weight = isSuspect(disk, node) ? topology.roomWeight(disk, node) : 0
    if (weight > 0) suspects++
    table.set({ disk: disk.number, node: node.id, zone: node.record.zone, weight })
  }
  if (suspects === 0) return disks
  return [...disks, ...table.choose({ copies: copies - disks.length, exclude, have: [...have, ...disks] }, unit)]
}
