/** Counts a chunk's replicas towards its write concern, by the rule of model/disks/counted-replicas.ts. */

import { type CountedReplicas, countInSpan, type MemberCounts } from '../../model/disks/counted-replicas.ts'
import { type DiskLocation, spanOf } from './spread.ts'

export type WriteLocation = Omit<DiskLocation, 'zone'>

export function countReplicas(all: readonly WriteLocation[], members: MemberCounts): CountedReplicas {
  const { alone } = members
  const replicas = alone === undefined ? all : all.filter(({ machine }) => machine === alone.machine)
  const span = { machine: spanOf(replicas, 'machine'), node: spanOf(replicas, 'node'), disk: spanOf(replicas, 'disk') }
  const counted = countInSpan(span, members)
  return alone !== undefined && counted.count > alone.acks ? { count: alone.acks, unit: 'disk' } : counted
}
