/**
 * How long a rebuild waits for a machine that has several members of the stripe.
 *
 * Each reboot of such a machine takes all spare members of every stripe. A rebuild would read all the other disks, and
 * its result would be deleted again minutes later.
 */

import { spanOf } from '../../../../core/placement/spread.ts'
import { fitsIn, hostLevelOf } from '../../../../core/erasure/layout.ts'
import type { ReplicaRecord } from '../../../../core/meta/schema/records.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { NodeView } from '../../nodes/views.ts'
import type { LeaderContext } from '../../runtime/leader-context.ts'
import type { StripeFacts } from '../chunk-facts.ts'

/** The delay of work that only a missing machine makes necessary. One hour by default. */
export function outageWaitMs({ config }: LeaderContext): number {
  return 12 * config.repair.waitDegradedMs
}

interface Outage {
  /** The machine's node that went down last. Undefined while the disks report. */
  readonly node: NodeView | undefined
  readonly waitMs: number
}

/**
 * For a missing member. Undefined unless one machine that may return had all the missing members. That includes a member
 * on a failed disk, because the machine may be off for the disk's replacement.
 */
export function outageOf(context: LeaderContext, topology: Topology, stripe: StripeFacts): Outage | undefined {
  const level = hostLevelOf(topology.members.nodes, stripe.unit)
  const hosts = topology.members.count[level]
  if (hosts === 1 || hosts >= stripe.k + stripe.m) return undefined
  const hostOf = ({ disk }: ReplicaRecord): string | undefined => topology.locationOf(disk)?.[level]
  const missing = stripe.members.filter((own) => topology.counted(own).length === 0)
  const away = missing
    .flat()
    .filter((replica) => missing.every((own) => own.some((other) => hostOf(other) === hostOf(replica))))
  const running = topology.members.nodes.filter((one) => topology.nodes.get(one.node)?.health !== 'down')
  const isOff = (replica: ReplicaRecord): boolean => !running.some((one) => one[level] === hostOf(replica))
  const node = away
    .filter((replica) => isOff(replica) || topology.returnable([replica]).length > 0)
    .flatMap(({ disk }) => topology.nodeOf(disk) ?? [])
    .sort((a, b) => b.record.sinceMs - a.record.sinceMs)
    .find((one) => one.health === 'down' && ['active', 'maintenance'].includes(one.record.mode))
  const isReturning = topology.returnable(away).some((disk) => topology.disks.get(disk)?.check?.holdsRepair === true)
  if (node === undefined && !isReturning) return undefined
  const hasPlace = spanOf(running, level) > 1 && fitsIn(running, stripe)
  return { node, waitMs: hasPlace ? context.config.repair.waitDegradedMs : outageWaitMs(context) }
}
