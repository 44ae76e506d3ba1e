/**
 * The file `index-open`, which exists while the index is open (docs/formats/index.md). It counts consecutive unclean
 * shutdowns, and notes up to where the log is synced while the index buffers its own position.
 *
 * The position is written after the sync, so it may lag but is never ahead. Every release replaces this file when it
 * opens the disk. A position therefore cannot outlive a run that ignored it and cut the log before it.
 */

import { equalBytes, fromHex, fromUtf8, getU64, putU64, toHex, utf8 } from '../../../base/bytes.ts'
import type { Position } from '../../../core/chunk/position.ts'
import { type Sum, sumBytes, sumOf } from '../../../core/chunk/sums.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Files } from '../../../ports/files.ts'

const openName = 'index-open'
/** A process that still stores chunks after this long is not in a crash loop. */
const stableMs = 5 * 60_000
const positionBytes = 16
const hexDigits = '0123456789abcdef'

export interface OpenMarker {
  /** Consecutive unclean shutdowns since the last full check. */
  readonly crashes: number
  readonly synced: Position | undefined
}

/** Records the synced position so that it survives a kill. */
export interface SyncedNote {
  /** False if the position was not recorded. One call at a time. */
  write(synced: Position): Promise<boolean>
  close(): Promise<void>
}

/** The file's content with a position. Its buffers are reused, because every put waits for this. */
function encoderOf(crashes: number, sum: Sum): (synced: Position) => Uint8Array {
  const sealed = new Uint8Array(positionBytes + sumBytes)
  const position = sealed.subarray(0, positionBytes)
  const text = utf8(`${crashes}\n${toHex(sealed)}\n`)
  const start = text.length - 1 - 2 * sealed.length
  return ({ extent, offset }) => {
    putU64(position, 0, extent)
    putU64(position, 8, offset)
    sum(position, sealed, positionBytes)
    for (let i = 0; i < sealed.length; i++) {
      const byte = sealed[i] as number
      text[start + 2 * i] = hexDigits.charCodeAt(byte >> 4)
      text[start + 2 * i + 1] = hexDigits.charCodeAt(byte & 15)
    }
    return text
  }
}

function decodePosition(line: string, sum: Sum): Position | undefined {
  const sealed = fromHex(line)
  if (sealed?.length !== positionBytes + sumBytes) return undefined
  const isIntact = equalBytes(sumOf(sum, [sealed.subarray(0, positionBytes)]), sealed.subarray(positionBytes))
  return isIntact ? { extent: getU64(sealed, 0), offset: getU64(sealed, 8) } : undefined
}

/** What the last process left. Its own end counts as a crash if it left the file. */
export async function readOpenMarker(files: Files, sum: Sum): Promise<OpenMarker> {
  const bytes = await files.read(openName)
  if (bytes === undefined) return { crashes: 0, synced: undefined }
  const [count = '', position = ''] = (fromUtf8(bytes) ?? '').split('\n')
  return { crashes: 1 + (Number.parseInt(count, 10) || 0), synced: decodePosition(position, sum) }
}

/** Never rejects, because a full disk must open even without this file. */
export function writeOpenMarker(files: Files, { crashes, synced }: OpenMarker, sum: Sum): Promise<void> {
  const bytes = synced === undefined ? utf8(`${crashes}\n`) : encoderOf(crashes, sum)(synced)
  return files.write(openName, bytes).catch(() => undefined)
}

export function removeOpenMarker(files: Files): Promise<void> {
  return files.remove(openName)
}

/** Undefined if the file cannot be opened. Call it after the last `writeOpenMarker`, which replaces the file. */
export async function openSyncedNote(
  { files, clock }: { readonly files: Files; readonly clock: Clock },
  crashes: number,
  sum: Sum,
): Promise<SyncedNote | undefined> {
  const file = await files.openNote?.(openName).catch(() => undefined)
  if (file === undefined) return undefined
  const [early, late] = [encoderOf(crashes, sum), encoderOf(0, sum)]
  const stableFromMs = clock.monotonicMs() + stableMs
  const encode = (synced: Position): Uint8Array => (clock.monotonicMs() < stableFromMs ? early : late)(synced)
  return { write: (synced) => file.write(encode(synced)), close: () => file.close() }
}
