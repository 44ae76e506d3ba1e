/**
 * Rejects an empty disk while another disk of the node is missing. The usual cause is an unmounted disk: accepting its
 * empty mount point would fill the system disk with replicas.
 *
 * The disk is accepted once every chunk of the missing disk is fully replicated without it, as after a planned
 * replacement. Replicas on the node's other disks count. Metadata has no paths, so the error gives the disk number.
 */

import type { DiskChunkRecord } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'
import type { DiskView } from './views.ts'

/** Read in a few milliseconds. */
const pageEntries = 2048
/** A node waits 10 s for its registration. If the check takes longer than this, the disk counts as needed. */
const checkMs = 5000

/** True when a chunk is under-replicated, counting its available replicas and those on the disks `here`. */
function isUnderReplicated(
  topology: Topology,
  here: ReadonlySet<string>,
  { copies, replicas, keptMs }: DiskChunkRecord,
): boolean {
  const there = new Set(topology.counted(replicas).map(({ disk }) => disk))
  for (const { disk, state } of replicas) {
    const id = topology.disks.get(disk)?.record.id
    if (state === 'current' && id !== undefined && here.has(id)) there.add(disk)
  }
  return there.size < (keptMs === undefined ? copies : 1)
}

/** True when replicas on `missing` are still needed. */
async function isNeeded(
  context: LeaderContext,
  topology: Topology,
  missing: DiskView,
  here: ReadonlySet<string>,
): Promise<boolean> {
  const untilMs = context.nowMs() + checkMs
  for (let from = 0; ;) {
    const page = await context.queries.diskChunks(missing.number, from, pageEntries)
    // The disk is not fenced yet, so its replicas have not been repaired.
    if (missing.record.live && page.length > 0) return true
    if (page.some(({ record }) => isUnderReplicated(topology, here, record))) return true
    const last = page.at(-1)
    if (last === undefined || page.length < pageEntries) return false
    if (context.nowMs() > untilMs) return true
    from = last.chunk + 1
  }
}

/** Throws CONDITION_FAILED if `node` registers with `disks` and a needed disk is missing. */
export async function checkMissing(
  context: LeaderContext,
  topology: Topology,
  node: NodeId,
  disks: readonly string[],
): Promise<void> {
  const here = new Set(disks)
  for (const number of topology.nodes.get(node)?.record.disks ?? []) {
    const view = topology.disks.get(number)
    if (view?.record.node !== node || view.record.removed || here.has(view.record.id)) continue
    if (!(await isNeeded(context, topology, view, here))) continue
    throw new StoreError(
      'CONDITION_FAILED',
      `it is empty, but disk ${number} of node ${node} is missing and its replicas are still needed: mount that disk and restart the node; if it is permanently lost, start the node or its server once with --empty-disk accept`,
    )
  }
}
