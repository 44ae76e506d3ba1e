/**
 * Checks that the cluster keeps room for its stripes: k + m nodes, with at most m members in a zone or on a
 * machine. The buckets' totals list the schemes in use, so no stripe is read.
 */

import { machinesSurvived, stripeLayout } from '../../../core/erasure/layout.ts'
import type { NodeLocation } from '../../../core/placement/spread.ts'
import type { StripeCopies } from '../../../core/erasure/stripe-health.ts'
import type { BucketErasureRecord } from '../../../core/meta/stripes/schema.ts'
import { formatScheme, type Scheme } from '../../../model/erasure/scheme.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Mode } from '../../../model/states.ts'
import type { Topology } from '../nodes/topology.ts'
import { locationOfNode, type NodeView } from '../nodes/views.ts'
import { tally } from '../repair/stripes/spread.ts'

/**
 * Why a policy or a sealed stripe would no longer fit without the nodes, with advice. Empty if all would. A node that
 * is down offers no room now, so it can always be replaced.
 */
export function erasureRefusedWithout(
  topology: Topology,
  modes: ReadonlyMap<NodeId, Mode>,
  buckets: readonly { readonly record: BucketErasureRecord }[],
  nodes: readonly NodeView[],
): string {
  const leaving = nodes.filter(({ health }) => health !== 'down').map(locationOfNode)
  if (leaving.length === 0) return ''
  const stays = ({ id, health }: NodeView): boolean =>
    modes.get(id) === 'maintenance' || (modes.get(id) === 'active' && health !== 'down')
  const staying = [...topology.nodes.values()]
    .filter((other) => !nodes.includes(other) && stays(other))
    .map(locationOfNode)
  for (const { record } of buckets) {
    for (const scheme of [...record.policy, ...record.schemes]) {
      const problem = problemWith(scheme, staying, leaving)
      if (problem === '') continue
      const unseal = record.policy.length > 0 ? `run "holdfast erasure off ${record.name}" and wait` : 'wait'
      return `bucket ${record.name} uses erasure coding ${formatScheme(scheme)}, ${problem}, or ${unseal} until its data is replicated again`
    }
  }
  return ''
}

function problemWith({ k, m }: Scheme, staying: readonly NodeLocation[], leaving: readonly NodeLocation[]): string {
  const width = k + m
  if (staying.length < width) return `which needs ${width} nodes, but ${staying.length} would be left: add a node`
  const all = [...staying, ...leaving]
  const zone = stripeLayout(all, width, { zone: m, machine: width }).length === width ? m : width
  const before = stripeLayout(all, width, { zone, machine: width })
  const after = stripeLayout(staying, width, { zone, machine: width })
  if (after.length < width)
    return `and some zone would hold more than ${m} members of a stripe: add a node in zone ${leaving[0]?.zone}`
  if (machinesSurvived(after, m) >= machinesSurvived(before, m)) return ''
  return `and its stripes would survive fewer machine failures: add a node on ${leaving[0]?.machine} or on a new machine`
}

/** True when the member at `position` may move to `target`: a free node on no fuller machine, in a zone that has room. */
export function canMoveTo(m: number, copies: StripeCopies, position: number, target: NodeLocation): boolean {
  const onMachine = tally(copies.toSpliced(position, 1), 'machine')
  if ((onMachine.get(target.machine) ?? 0) > (onMachine.get(copies[position]?.[0]?.machine ?? '') ?? 0)) return false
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
