/**
 * Computes a chunk's redundancy, for repair, status counts and `chunk why` alike.
 *
 * A replica pending deletion never justifies a trim or delete (gc/pending-deletion.ts). But if no other is left, it is
 * still read and copied, so the chunk is at its last replica and not lost.
 */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { classify, type CountedCopy, type RepairNeed } from '../../../core/repair/class.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { ChunkFacts } from './chunk-facts.ts'
import { isSingleZone } from './single-zone.ts'
import type { Topology } from '../nodes/topology.ts'
import { isUnavailable } from '../nodes/views.ts'

export interface Redundancy {
  readonly need: RepairNeed
  readonly counted: readonly CountedCopy[]
  /** Disks with replicas pending deletion. Empty unless the chunk has no valid replica. */
  readonly spared: readonly DiskNumber[]
}

export function redundancyOf(topology: Topology, { wanted, replicas, moving }: ChunkFacts): Redundancy {
  const counted = topology.counted(replicas, moving)
  const spared = counted.length > 0 ? [] : pendingDeletionOn(topology, replicas)
  const need = classify(wanted, counted, topology.zones, spared.length > 0)
  return { need: need === 'none' && isSingleZone(topology, wanted, counted) ? 'misplaced' : need, counted, spared }
}

/**
 * Available disks with a replica pending deletion. Skips disks with corruption, since corrupt replicas get that state
 * too.
 */
function pendingDeletionOn(
  { disks, nodes, disksWithCorruption }: Topology,
  replicas: readonly ReplicaRecord[],
): DiskNumber[] {
  return replicas.flatMap(({ disk, state }) => {
    const record = state === 'deleting' ? disks.get(disk)?.record : undefined
    return record?.reconciled === true &&
      !disksWithCorruption.has(disk) &&
      !isUnavailable(record, nodes.get(record.node))
      ? [disk]
      : []
  })
}
