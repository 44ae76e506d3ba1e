/**
 * What the copies of a chunk are worth together: decided here for whoever repairs, counts or explains.
 *
 * A copy that was given up counts for nothing that is trimmed or deleted (meta/control/gc/pending-deletion.ts), and is a copy all the same while no other is left:
 * it is read and copied from. So a chunk that has one is at its last copy, and not lost.
 */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { classify, type CountedCopy, type RepairNeed } from '../../../core/repair/class.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { ChunkFacts } from './chunk-facts.ts'
import { isSingleZone } from './single-zone.ts'
import type { Topology } from '../nodes/topology.ts'
import { isAway } from '../nodes/views.ts'

export interface Worth {
  readonly need: RepairNeed
  readonly counted: readonly CountedCopy[]
  /** Disks with copies that were given up and are all that is left; none while another counts. */
  readonly spared: readonly DiskNumber[]
}

export function worthOf(topology: Topology, { wanted, replicas, moving }: ChunkFacts): Worth {
  const counted = topology.counted(replicas, moving)
  const spared = counted.length > 0 ? [] : givenUpOn(topology, replicas)
  const need = classify(wanted, counted, topology.zones, spared.length > 0)
  return { need: need === 'none' && isSingleZone(topology, wanted, counted) ? 'misplaced' : need, counted, spared }
}

/** Disks that still have a copy that was given up, and was good then as far as is known: bad ones are given up like surplus ones. */
function givenUpOn({ disks, nodes, rotten }: Topology, replicas: readonly ReplicaRecord[]): DiskNumber[] {
  return replicas.flatMap(({ disk, state }) => {
    const record = state === 'deleting' ? disks.get(disk)?.record : undefined
    return record?.reconciled === true && !rotten.has(disk) && !isAway(record, nodes.get(record.node)) ? [disk] : []
  })
}
