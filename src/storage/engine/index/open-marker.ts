/**
 * The file `index-open`, which exists while the index is open (docs/formats/index.md). It counts consecutive unclean
 * shutdowns, and notes up to where the log is synced while the index buffers its own position.
 *
 * The position is written after the sync, so it may lag but is never ahead. Every release replaces this file when it
 * opens the disk. A position therefore cannot outlive a run that ignored it and cut the log before it.
 */

import { fromHex, fromUtf8, toHex, utf8 } from '../../../base/bytes.ts'
import { decodeIndexed, indexedChange } from '../../../core/chunk/index-record.ts'
import type { Position } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { Files } from '../../../ports/files.ts'

const openName = 'index-open'

export interface OpenMarker {
  /** Consecutive unclean shutdowns since the last full check. */
  readonly crashes: number
  readonly synced: Position | undefined
}

/** Records the synced position so that it survives a kill. */
export interface SyncedNote {
  /** False if the position was not recorded. */
  write(synced: Position): boolean
  close(): Promise<void>
}

function encode({ crashes, synced }: OpenMarker, sum: Sum): Uint8Array {
  return utf8(synced === undefined ? `${crashes}\n` : `${crashes}\n${toHex(indexedChange(synced, sum).value)}\n`)
}

/** What the last process left. Its own end counts as a crash if it left the file. */
export async function readOpenMarker(files: Files, sum: Sum): Promise<OpenMarker> {
  const bytes = await files.read(openName)
  if (bytes === undefined) return { crashes: 0, synced: undefined }
  const [count = '', position = ''] = (fromUtf8(bytes) ?? '').split('\n')
  const sealed = fromHex(position)
  return { crashes: 1 + (Number.parseInt(count, 10) || 0), synced: sealed && decodeIndexed(sealed, sum) }
}

/** Never rejects, because a full disk must open even without this file. */
export function writeOpenMarker(files: Files, marker: OpenMarker, sum: Sum): Promise<void> {
  return files.write(openName, encode(marker, sum)).catch(() => undefined)
}

export function removeOpenMarker(files: Files): Promise<void> {
  return files.remove(openName)
}

/** Undefined if the file cannot be opened. Call it after the last `writeOpenMarker`, which replaces the file. */
export async function openSyncedNote(files: Files, crashes: number, sum: Sum): Promise<SyncedNote | undefined> {
  const file = await files.openNote?.(openName).catch(() => undefined)
  if (file === undefined) return undefined
  return { write: (synced) => file.write(encode({ crashes, synced }, sum)), close: () => file.close() }
}
