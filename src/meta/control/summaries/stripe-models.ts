/**
 * Makes up one stripe for all stripes of a count. The count names only their nodes, so the model takes the best or the
 * worst disks of each node. The two are alike unless the disks of one node differ in health.
 */

import type { Stripe } from '../../../core/meta/stripes/read.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import { checkingOf } from '../repair/checking.ts'
import type { PlacementCounts, StripeCount } from './read.ts'
import { replicasOn } from './samples.ts'

/** From best to worst. */
const conditions = ['valid', 'leaving', 'checking', 'away', 'gone'] as const
type Condition = (typeof conditions)[number]

const member = {
  length: 0,
  root: new Uint8Array(0),
  copies: 1,
  references: 1,
  pinned: false,
  commitId: '',
  committedMs: 0,
  garbageMs: 0,
}

function conditionOf(topology: Topology, disk: DiskNumber): Condition {
  const replicas = replicasOn([disk])
  const [copy] = topology.counted(replicas)
  if (copy !== undefined) return copy.leaving ? 'leaving' : 'valid'
  if (checkingOf(topology, replicas).length > 0) return 'checking'
  return topology.returnable(replicas).length > 0 ? 'away' : 'gone'
}

export class StripeModels {
  readonly conditions = new Map<DiskNumber, Condition>()
  /** The disks that have members, best first. */
  readonly #byNode = new Map<NodeId, DiskNumber[]>()

  constructor(topology: Topology, { chunks }: PlacementCounts) {
    for (const { use, disks } of chunks) {
      if (use !== 'member' || disks.length !== 1) continue
      for (const disk of disks) this.conditions.set(disk, conditionOf(topology, disk))
    }
    for (const [disk] of [...this.conditions].sort(([, a], [, b]) => conditions.indexOf(a) - conditions.indexOf(b))) {
      const node = topology.nodeOf(disk)?.id ?? ''
      this.#byNode.set(node, [...(this.#byNode.get(node) ?? []), disk])
    }
  }

  /** A disk for each of the count's nodes. They include `own`, if its node is among them. */
  disksOf({ nodes }: StripeCount, takesWorst: (node: NodeId) => boolean, own?: DiskNumber): DiskNumber[] {
    const taken: DiskNumber[] = []
    for (const node of nodes) {
      const free = (this.#byNode.get(node) ?? []).filter((disk) => !taken.includes(disk))
      taken.push(free.find((disk) => disk === own) ?? free.at(takesWorst(node) ? -1 : 0) ?? 0)
    }
    return taken
  }

  /** True if all stripes of the count leave the same targets free as their model. */
  hasSameTargets({ nodes, byDisk }: StripeCount): boolean {
    return nodes.every((node) => {
      const own = (this.#byNode.get(node) ?? []).map((disk) => this.conditions.get(disk))
      if (own.length === nodes.filter((one) => one === node).length) return true
      return new Set(own).size === 1 && (!byDisk || own[0] !== 'valid')
    })
  }
}

/** The id of each member is its position. */
export function modelStripe({ k, m, byDisk }: StripeCount, disks: readonly DiskNumber[]): Stripe {
  const members = disks.map((disk, id) => ({ id, chunk: { ...member, replicas: replicasOn([disk]) } }))
  const record = { bucket: 0, manifest: '', data: [], parity: [], isUnsealing: false }
  return { id: 0, k, m, unit: byDisk ? 'disk' : 'node', record, members }
}
