/**
 * Makes clients of versions 0.2 and 0.3 wait for the right acknowledgements. They count disks and zones, but no machines.
 * The commit refuses too few machines in any case. This file keeps their puts from running into that refusal.
 *
 * With three or more machines, they get disks on different machines, so that counting disks is enough. With two, a
 * placement has two replicas on one machine. The reply then presents the machines as zones, and requires both.
 * The same goes for the nodes of a single machine.
 *
 * They know no replica limit either. While it is 1, they get their disk twice (model/disks/replica-limit.ts).
 */

import { spanOf } from '../../../core/placement/spread.ts'
import type { WriteLocation } from '../../../core/placement/write-concern.ts'
import type { MemberCounts } from '../../../model/disks/counted-replicas.ts'
import { copiesDefault } from '../../../model/limits.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Topology } from '../nodes/topology.ts'
import { diskAliasOffset } from '../../../model/disks/replica-limit.ts'

type PlaceReply = holdfast.v1.PlaceReply.$Properties

/** Writes that began with real zones have ended by then. They would fail if two zones were required earlier. */
const transitionMs = 5_000

/**
 * The counts by which to choose a replacement disk for such a client. It does not say which disk of `have` is slow, and
 * cancels that one when the replacement answers. So the replacement must not share a domain, unless `have` already does.
 */
export function membersForReplacement(members: MemberCounts, have: readonly WriteLocation[]): MemberCounts {
  const countOf = (level: 'machine' | 'node'): number =>
    members[level] >= copiesDefault && spanOf(have, level) === have.length ? Number.POSITIVE_INFINITY : members[level]
  return { machine: countOf('machine'), node: countOf('node') }
}

/** One disk is in one zone, so the reply requires no other. */
function withAliases(reply: PlaceReply): PlaceReply {
  const placements = reply.placements?.map(({ disks }) => ({
    disks: (disks ?? []).flatMap((disk) => [disk, disk + diskAliasOffset]),
  }))
  const disks = reply.disks?.flatMap((one) => [one, { ...one, disk: (one.disk ?? 0) + diskAliasOffset }])
  return { ...reply, placements: placements ?? [], disks: disks ?? [], minZones: 1, zonesUp: 1 }
}

export class OlderWriters {
  /** When such a client may last have got real zones, from this leader or the one before. */
  #realZonesMs: number

  constructor(nowMs: number) {
    this.#realZonesMs = nowMs
  }

  /** `copies`: the replicas that the client has requested. */
  adapt(reply: PlaceReply, copies: number, topology: Topology, nowMs: number): PlaceReply {
    if (copies > 1 && topology.limited(copies) === 1) {
      this.#realZonesMs = nowMs
      return withAliases(reply)
    }
    const { count } = topology.members
    const level = count.machine > 1 ? 'machine' : 'node'
    if (count[level] !== 2 || count.disk === 2 || (reply.minZones ?? 1) > 1) {
      this.#realZonesMs = nowMs
      return reply
    }
    const disks = (reply.disks ?? []).map((one) => ({
      ...one,
      zone: topology.locationOf(one.disk ?? 0)?.[level] ?? '',
    }))
    return { ...reply, disks, zonesUp: 2, zonesAway: 0, minZones: nowMs - this.#realZonesMs < transitionMs ? 1 : 2 }
  }
}
