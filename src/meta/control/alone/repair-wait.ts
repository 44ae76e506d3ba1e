/**
 * Repair while one of two servers writes alone. Three replicas lie 2+1, so each reboot leaves half of the chunks with
 * one. Copying those would grow the survivor by a third, and the copies would be deleted again minutes later.
 */

import type { CountedCopy } from '../../../core/repair/class.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack, type NodeView } from '../nodes/views.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'

/** True if the chunk lacks replicas only because the other machine is away. Corrupt replicas and suspect disks do not wait. */
export function lacksOnlyOtherMachine(
  topology: Topology,
  { replicas, stripe }: ChunkFacts,
  counted: readonly CountedCopy[],
): boolean {
  const survivor = topology.pair.writing?.machine
  if (survivor === undefined || stripe !== undefined) return false
  const own = replicas.filter(({ disk, state }) => state !== 'deleting' && topology.nodeOf(disk)?.machine === survivor)
  return own.length > 0 && own.every(({ disk }) => counted.some((copy) => copy.disk === disk && copy.healthy))
}

/** The nodes of the other machine that are expected back with a disk. */
export function awaitedNodes({ pair, nodes, disks }: Topology): NodeView[] {
  return [...nodes.values()].filter(({ machine, health, record }) => {
    const isAway = record.mode === 'maintenance' || (record.mode === 'active' && health !== 'up')
    const hasDisk = record.disks.flatMap((number) => disks.get(number) ?? []).some(comesBack)
    return machine !== pair.writing?.machine && isAway && hasDisk
  })
}
