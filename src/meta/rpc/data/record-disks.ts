/**
 * The disk lookup for reads on a follower, from committed records alone. A node counts as up until the leader declares
 * it down, and a client that cannot reach it tries the next replica.
 */

import type { StoredReplicaState } from '../../../core/meta/schema/records.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { ReplicaState } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { MetaPoints } from '../../state/queries.ts'
import type { DiskLookup } from './reads.ts'
import { shownReplicaState } from '../../control/nodes/views.ts'

export function recordDisks(points: MetaPoints): DiskLookup {
  const addressOf = (number: DiskNumber): holdfast.v1.DiskAddress.$Properties[] => {
    const disk = points.disk(number)
    const node = disk === undefined ? undefined : points.node(disk.node)
    if (disk === undefined || node === undefined) return []
    const { addresses, zone, health } = node
    const { generation } = disk
    return [{ disk: number, node: disk.node, addresses: [...addresses], zone, health, generation }]
  }
  return {
    diskAddresses: (numbers) => numbers.flatMap(addressOf),
    replicaState: (number: DiskNumber, stored: StoredReplicaState): ReplicaState =>
      shownReplicaState(points.disk(number), stored),
    // Only heartbeats carry this.
    restartRepairs: () => false,
  }
}
