/** Checks that the replicas of a write are on enough machines and nodes for its concern (docs/RULES.md, rule 10). */

import { countReplicas } from '../../../core/placement/write-concern.ts'
import { copiesNeeded, showCounted } from '../../../model/disks/counted-replicas.ts'
import { StoreError } from '../../../model/errors.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { Topology } from '../../control/nodes/topology.ts'
import type { WritePolicy } from './commit-zones.ts'

/** The error for a chunk with these valid replicas, if any. A chunk on too few disks is left to `apply`. */
export function machineRefusal(
  topology: Topology,
  replicas: readonly { readonly disk: DiskNumber }[],
  { copies, concern }: WritePolicy,
): StoreError | undefined {
  const needed = copiesNeeded(concern, copies)
  const least = copiesNeeded(concern, copies, topology.pair.writing?.acks)
  if (needed === 1 || replicas.length < least) return undefined
  const members = topology.members.count
  const located = replicas.map(({ disk }) => topology.locationOf(disk)).filter((one) => one !== undefined)
  const counted = countReplicas(located, members)
  if (counted.count >= needed) return undefined
  if (concern === 'quorum' && countReplicas(located, topology.writeMembers).count >= least) return undefined
  const { unit } = counted
  return new StoreError(
    'FENCED',
    `a chunk has replicas on ${showCounted(counted)}, but write concern ${concern} needs ${Math.min(needed, members[unit])}: ` +
      `write it to another ${unit} and commit again`,
  )
}
