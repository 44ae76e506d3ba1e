/** Connects the disk scan and the erasure coding controller to the other controllers of a term. */

import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { Erasure } from '../erasure/erasure.ts'
import type { ErasureParts } from '../erasure/parts.ts'
import type { Deletes } from '../gc/deletes.ts'
import type { Reconcile } from '../reconcile/reconcile.ts'
import { DiskScan } from '../repair/disk-scan.ts'
import type { Repair } from '../repair/repair.ts'
import type { LeaderContext } from './leader-context.ts'
import type { ReplicaChanges } from './replica-changes.ts'

/** Once the repair queue is less full than this, disks whose chunks did not fit are scanned again. */
const rescanFill = 0.5

interface Controllers extends Pick<ErasureParts, 'topology' | 'sessions' | 'verifier' | 'repair' | 'trim'> {
  readonly context: LeaderContext
  readonly reconcile: Reconcile
}

/** `deleting` is called for each replica that is pending deletion. */
export function diskScanOf(
  context: LeaderContext,
  repair: Repair,
  deleting: (disk: DiskNumber, chunk: ChunkId) => void,
): DiskScan {
  const { queue } = repair
  return new DiskScan(context, {
    reading: () => repair.trackRead(),
    visit: (disk, chunk, record, overtaken, isRoutine) => {
      const own = record.replicas.find((replica) => replica.disk === disk)
      // Safe on a stale entry: `deleting` is final and is rechecked before the delete. Nothing else may find it.
      if (own?.state === 'deleting') deleting(disk, chunk)
      // The change handler deals with a stale entry. Using it here would undo the newer result.
      if (!overtaken) repair.scanned(chunk, record, isRoutine)
    },
    sliceDone: () => repair.schedule(),
    overflowed: () => {
      const { overflowed } = queue
      queue.overflowed = false
      return overflowed
    },
    room: () => queue.fill < rescanFill,
  })
}

export function erasureOf(
  { context, topology, sessions, verifier, repair, trim, reconcile }: Controllers,
  changes: ReplicaChanges,
  deletes: Deletes,
  scanned: () => boolean,
): Erasure {
  return new Erasure(context, {
    topology,
    sessions,
    verifier,
    repair,
    trim,
    changes,
    scanned,
    beingDeleted: (disk, chunk) => deletes.pending(disk, chunk),
    doubt: (disk, chunk) => reconcile.strays.doubt(disk, chunk),
  })
}
