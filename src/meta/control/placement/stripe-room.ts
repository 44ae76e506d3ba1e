/**
 * Checks that the cluster keeps room for its stripes: k + m nodes, with at most m members in a zone. The buckets'
 * totals list the schemes in use, so no stripe is read.
 */

import type { MemberCopy, StripeCopies } from '../../../core/erasure/stripe-health.ts'
import type { BucketErasureRecord } from '../../../core/meta/stripes/schema.ts'
import { formatScheme, type Scheme } from '../../../model/erasure/scheme.ts'
import type { NodeId, ZoneId } from '../../../model/ids.ts'
import type { Mode } from '../../../model/states.ts'
import type { Topology } from '../nodes/topology.ts'
import type { NodeView } from '../nodes/views.ts'

/**
 * Why a policy or a sealed stripe would no longer fit without the node, with advice. Empty if all would. A node that
 * is down offers no room now, so it can always be replaced.
 */
export function erasureRefusedWithout(
  topology: Topology,
  modes: ReadonlyMap<NodeId, Mode>,
  buckets: readonly { readonly record: BucketErasureRecord }[],
  node: NodeView,
): string {
  if (node.health === 'down') return ''
  const stays = ({ id, health }: NodeView): boolean =>
    modes.get(id) === 'maintenance' || (modes.get(id) === 'active' && health !== 'down')
  const zones = [...topology.nodes.values()].flatMap((other) =>
    other !== node && stays(other) ? [other.record.zone] : [],
  )
  for (const { record } of buckets) {
    for (const scheme of [...record.policy, ...record.schemes]) {
      const problem = problemWith(scheme, zones, node.record.zone)
      if (problem === '') continue
      const unseal = record.policy.length > 0 ? `run "holdfast erasure off ${record.name}" and wait` : 'wait'
      return `bucket ${record.name} uses erasure coding ${formatScheme(scheme)}, ${problem}, or ${unseal} until its data is replicated again`
    }
  }
  return ''
}

/** `zones`: the zone of each node that stays. `leaving`: the zone of the one that goes. */
function problemWith(scheme: Scheme, zones: readonly ZoneId[], leaving: ZoneId): string {
  const width = scheme.k + scheme.m
  if (zones.length < width) return `which needs ${width} nodes, but ${zones.length} would be left: add a node`
  if (survivesZone(scheme, zones) || !survivesZone(scheme, [...zones, leaving])) return ''
  return `and some zone would hold more than ${scheme.m} members of a stripe: add a node in zone ${leaving}`
}

function survivesZone({ k, m }: Scheme, zones: readonly ZoneId[]): boolean {
  const room = [...new Set(zones)].map((zone) => Math.min(m, zones.filter((one) => one === zone).length))
  return room.reduce((sum, members) => sum + members, 0) >= k + m
}

/** True when the member at `position` may move to `target`: a node without another member, in a zone that has room. */
export function canMoveTo(
  m: number,
  copies: StripeCopies,
  position: number,
  target: Pick<MemberCopy, 'node' | 'zone'>,
): boolean {
  if (
    copies
      .toSpliced(position, 1)
      .flat()
      .some(({ node }) => node === target.node)
  )
    return false
  const inZone = copies.flatMap((own, i) => (own.some(({ zone }) => zone === target.zone) ? [i] : []))
  return inZone.includes(position) || inZone.length < m
}
