/**
 * Decides how many kept bytes undo must give up for the bytes that are written to a filesystem (docs/RULES.md, undo
 * rule 3). Only writes count, so a wrong delete on a full cluster loses nothing by itself.
 */

export interface FilesystemUse {
  readonly capacityBytes: number
  /** With other programs' files. */
  readonly usedBytes: number
  /** Replicas, including those of deleted data. */
  readonly storedBytes: number
  /** Replicas that only undo or expiring snapshots keep. */
  readonly undoBytes: number
  /** Available for new chunks. */
  readonly freeBytes: number
  /** It lacks the room that the grace period gives way to. */
  readonly isShort: boolean
  /** Above 0, writers are about to wait for room. */
  readonly lackingBytes: number
}

export interface UndoDebt {
  /** Owed by versions that are not recent. Negative if more was freed here for the sake of another filesystem. */
  readonly bytes: number
  /** Owed by all kept data, because the filesystem is nearly full. */
  readonly urgentBytes: number
  /** Up to this many stored bytes, a write only takes the place of freed data, as after a merge of a volume. */
  readonly storedBytesMax: number
}

const filledShare = 0.7
/** Undo may always take this share of the free space. Otherwise a host that other programs have filled would have none. */
const allowedShare = 0.1

export function isFilled({ isShort, usedBytes, capacityBytes }: FilesystemUse): boolean {
  return isShort || usedBytes > filledShare * capacityBytes
}

export function debtAfter(before: UndoDebt | undefined, use: FilesystemUse, writtenBytes: number): UndoDebt {
  const excessBytes = use.undoBytes - allowedShare * use.freeBytes
  if (before === undefined || !isFilled(use) || excessBytes <= 0)
    return { bytes: 0, urgentBytes: 0, storedBytesMax: use.storedBytes }
  if (!use.isShort && use.storedBytes <= before.storedBytesMax) return { ...before, bytes: 0, urgentBytes: 0 }
  // Twice as much brings the room back, so that writers need not wait for each chunk.
  const owed = (use.isShort ? 2 : 1) * writtenBytes
  if (use.lackingBytes > 0) return { ...before, urgentBytes: Math.min(use.lackingBytes, before.urgentBytes + owed) }
  return { ...before, bytes: Math.min(use.undoBytes, before.bytes + owed), urgentBytes: 0 }
}

export interface BucketBytes {
  readonly live: number
  readonly kept: number
}

interface BucketChange {
  readonly bucket: number
  readonly before: BucketBytes
  readonly now: BucketBytes
}

/**
 * The bucket that has written the most only to remove it again. A delete alone adds nothing to live and kept bytes together,
 * and a put alone adds no kept bytes. `isRepeated`: it has done so more than twice over, which no single mistake explains.
 */
export function causeOfPressure(changes: readonly BucketChange[]): { bucket: number; isRepeated: boolean } | undefined {
  let cause: { bucket: number; isRepeated: boolean } | undefined
  let most = 0
  for (const { bucket, before, now } of changes) {
    const kept = now.kept - before.kept
    const churn = Math.min(kept, kept + now.live - before.live)
    if (churn <= most) continue
    most = churn
    cause = { bucket, isRepeated: churn > 2 * Math.max(before.live, now.live) }
  }
  return cause
}
