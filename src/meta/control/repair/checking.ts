/** The replicas that are being checked (../reconcile/disk-checks.ts). They may delay a copy, but justify nothing else. */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { CountedCopy } from '../../../core/repair/class.ts'
import type { Topology } from '../nodes/topology.ts'

/** True if a replica is on a disk that is expected back. One that is pending deletion can serve as the last. */
export function isAwaited({ disks }: Topology, replicas: readonly ReplicaRecord[]): boolean {
  return replicas.some(
    ({ disk, state }) => (state === 'current' || state === 'deleting') && disks.get(disk)?.check !== undefined,
  )
}

/** The replicas that repair does not replace until their check ends. */
export function checkingOf(topology: Topology, replicas: readonly ReplicaRecord[]): CountedCopy[] {
  const copies: CountedCopy[] = []
  for (const { disk, state } of replicas) {
    if (state !== 'current' || topology.disks.get(disk)?.check?.holdsRepair !== true) continue
    const location = topology.locationOf(disk)
    if (location !== undefined) copies.push({ healthy: true, leaving: false, ...location })
  }
  return copies
}
