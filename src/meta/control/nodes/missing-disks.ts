/**
 * A node that comes with an empty disk while one of its own is missing: most often the missing one is not mounted, and the
 * empty one is the directory below it. Taken for a new disk, it would fill the system's disk with copies.
 *
 * So an empty disk is refused as long as copies on the missing one are needed. They are not when every chunk that it held has its
 * copies without it: who waited for that, as one does to replace a disk, is not asked anything. The node is about to be back with
 * its other disks, so copies on those are there. Metadata keeps no paths, so the missing disk is named by its number.
 */

import type { DiskChunkRecord } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Term } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'
import type { DiskView } from './views.ts'

/** Read in a few milliseconds. */
const pageEntries = 2048
/** A node waits 10 s for the answer to its registration. What could not be looked at by then is needed. */
const lookMs = 5000

/** True when a chunk would have fewer copies than wanted with the disks `here` and without those that are away. */
function isShort(topology: Topology, here: ReadonlySet<string>, { copies, replicas }: DiskChunkRecord): boolean {
  const there = new Set(topology.counted(replicas).map(({ disk }) => disk))
  for (const { disk, state } of replicas) {
    const id = topology.disks.get(disk)?.record.id
    if (state === 'current' && id !== undefined && here.has(id)) there.add(disk)
  }
  return there.size < copies
}

/** True when copies on `missing` would be missed. */
async function isNeeded(
  term: Term,
  topology: Topology,
  missing: DiskView,
  here: ReadonlySet<string>,
): Promise<boolean> {
  const untilMs = term.nowMs() + lookMs
  for (let from = 0; ; ) {
    const page = await term.queries.diskChunks(missing.number, from, pageEntries)
    // A disk that was not given up yet is missed by nobody so far.
    if (missing.record.live && page.length > 0) return true
    if (page.some(({ record }) => isShort(topology, here, record))) return true
    const last = page.at(-1)
    if (last === undefined || page.length < pageEntries) return false
    if (term.nowMs() > untilMs) return true
    from = last.chunk + 1
  }
}

/** Throws CONDITION_FAILED when `node`, which comes with `disks`, lacks one that is needed. */
export async function checkMissing(
  term: Term,
  topology: Topology,
  node: NodeId,
  disks: readonly string[],
): Promise<void> {
  const here = new Set(disks)
  for (const number of topology.nodes.get(node)?.record.disks ?? []) {
    const view = topology.disks.get(number)
    if (view?.record.node !== node || view.record.removed || here.has(view.record.id)) continue
    if (!(await isNeeded(term, topology, view, here))) continue
    throw new StoreError(
      'CONDITION_FAILED',
      `it is empty, while disk ${number} of node ${node} is missing and its copies are needed: mount that one and start the node again; if it is gone for good, start the node once with --empty-disk accept`,
    )
  }
}
