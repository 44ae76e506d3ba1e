/**
 * Builds the state of one index from a backup and the entries after it.
 *
 * Unlike a restore, this does not stop at a digest that differs from the journal's. The journal has the digests of the state
 * that is being checked. The caller must therefore choose the journals by their history.
 */

import { BackupReader } from '../../core/meta/schema/backup-format.ts'
import { readApplied, StateView } from '../../core/meta/view.ts'
import type { Entry } from '../../core/raft/types.ts'
import { applyToView, type JournalSource } from '../../meta/journal/replay.ts'
import { isStoreError, type StoreError } from '../../model/errors.ts'
import type { Kv } from '../../ports/kv.ts'
import type { BackupDisk, StoredBackup } from '../backups/disk.ts'

/** Called after each few milliseconds of work. It may wait, and it rejects to end the work. */
export type Pause = () => Promise<void>

export const noPause: Pause = async () => undefined

const groupEntries = 256

/** The pieces of the state's image in the bytes of a backup. Throws CORRUPT at damage. */
export async function* piecesIn(
  bytes: AsyncIterable<Uint8Array>,
  sumInto: BackupDisk['sumInto'],
  pause: Pause = noPause,
): AsyncGenerator<Uint8Array> {
  const reader = new BackupReader(sumInto)
  for await (const some of bytes) {
    for (const part of reader.push(some)) {
      if (part.kind !== 'piece') continue
      yield part.piece
      await pause()
    }
  }
  reader.finish()
}

export function piecesOf({ disk, name }: StoredBackup, pause: Pause = noPause): AsyncGenerator<Uint8Array> {
  return piecesIn(disk.io.read(name), disk.sumInto, pause)
}

/** Applies those entries that follow the state, up to `lastIndex`. Nothing is synced. */
export async function applyUpTo(kv: Kv, entries: readonly Entry[], lastIndex: number, pause: Pause): Promise<void> {
  const { index } = readApplied(kv)
  const wanted = entries.filter((entry) => entry.index > index && entry.index <= lastIndex)
  for (let at = 0; at < wanted.length; at += groupEntries) {
    const view = new StateView(kv, readApplied(kv))
    applyToView(view, wanted.slice(at, at + groupEntries))
    await kv.batch(view.finish(), { sync: false })
    await pause()
  }
}

/** Unlike damage, such an error may pass, as when a disk returns. */
export function isUnreadable(error: unknown): error is StoreError {
  return isStoreError(error) && ['IO', 'NOT_FOUND', 'DISK_FAILED'].includes(error.code)
}

/** A failure of the consumer does not pass through here. */
async function* readableEntries(
  journal: JournalSource,
  index: number,
  onUnreadable: (error: Error) => void,
): AsyncGenerator<readonly Entry[]> {
  try {
    for await (const { entries } of journal.batches(index)) yield entries
  } catch (error) {
    if (isUnreadable(error)) onUnreadable(error)
    else if (!isStoreError(error) || error.code !== 'CORRUPT') throw error
  }
}

/**
 * Takes the state to `lastIndex`, or as far as the journals are intact. Where one is damaged, another takes over. Rejects if a
 * journal that could not be read goes further.
 */
export async function replayUpTo(
  kv: Kv,
  journals: readonly JournalSource[],
  lastIndex: number,
  pause: Pause = noPause,
): Promise<void> {
  const reached = (): number => readApplied(kv).index
  const unreadable = new Map<JournalSource, Error>()
  for (let before = -1; reached() > before;) {
    before = reached()
    for (const journal of journals) {
      if (reached() >= lastIndex) return
      if (journal.startIndex > reached() || journal.end.index <= reached()) continue
      for await (const entries of readableEntries(journal, reached(), (error) => unreadable.set(journal, error))) {
        await applyUpTo(kv, entries, lastIndex, pause)
        if (reached() >= lastIndex) return
      }
    }
  }
  for (const [{ end }, error] of unreadable) if (end.index > reached()) throw error
}
