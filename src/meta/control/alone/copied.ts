/**
 * Tells when a period of writing alone may end: once the records show that its machine has nothing that repair still has
 * to copy to another one. The repair queue alone cannot tell, because it lacks the chunks whose disks are all down.
 */

import { spanOf } from '../../../core/placement/spread.ts'
import type { Topology } from '../nodes/topology.ts'
import { isUnavailable } from '../nodes/views.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'
import { noTargetReasons, type Repair } from '../repair/repair.ts'
import { copiesOf } from '../repair/stripes/spread.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { readCounts } from '../summaries/read.ts'
import { disksOn, isStripeOnlyThere, onlyThere } from './only-there.ts'

export interface CopyParts {
  readonly context: LeaderContext
  readonly topology: Topology
  readonly repair: Repair
}

function isConfined(topology: Topology, { wanted, replicas, stripe }: ChunkFacts, machine: string): boolean {
  if (stripe === undefined) {
    const counted = topology.counted(replicas)
    return wanted > 1 && spanOf(counted, 'machine') === 1 && counted[0]?.machine === machine
  }
  const members = copiesOf(topology, stripe)
  const there = members.filter((copies) => copies.some((copy) => copy.machine === machine)).length
  const elsewhere = members.filter((copies) => copies.some((copy) => copy.machine !== machine)).length
  return isStripeOnlyThere(stripe.k, { there, elsewhere })
}

/** Stripes and kept chunks may never get a target, and then do not hold the period open. */
function isCopying({ topology, repair: { queue } }: CopyParts, machine: string): boolean {
  const waiting = queue.groups.filter(({ facts, state }) => {
    const isStuck = state === 'no-better-zone' || noTargetReasons.some((reason) => reason === state)
    return !isStuck || (facts.stripe === undefined && facts.keptMs === undefined)
  })
  const running = queue.runningCopies().map(({ item }) => item)
  return [...waiting, ...running].some(({ facts }) => isConfined(topology, facts, machine))
}

/** `isScanned`: true while all under-replicated chunks are known. */
export async function isCopied(parts: CopyParts, machine: string, isScanned: boolean): Promise<boolean> {
  const { context, topology } = parts
  const disks = disksOn(topology, machine)
  if (disks.length === 0) return true
  if (!isScanned || isCopying(parts, machine)) return false
  // Without a second machine, the queue has no such chunk. That also spares the read at each heartbeat.
  if (topology.members.count.machine < 2) return false
  const isQueueComplete = disks.every(({ number, record }) => !isUnavailable(record, topology.nodeOf(number)))
  const counts = await readCounts(context)
  if (counts === undefined) return isQueueComplete
  const { live, kept, stripes } = onlyThere(topology, counts, machine)
  return live === 0 && (isQueueComplete || kept + stripes === 0)
}
