/**
 * Overwrites a small file in the page cache. `writeAt` does that from the main thread, because a trip to the thread pool
 * costs far more than the write. The filesystem's journal can still block such a write, so a slow one suspends them.
 */

import { writeSync } from 'node:fs'
import { open } from 'node:fs/promises'
import type { NoteFile } from '../../ports/files.ts'

/** A write that takes longer probably waited for the disk. */
const slowMs = 1
/** The suspension is this many times as long as the slow write, which limits the blocked share of the time. */
const suspensionFactor = 50

export async function openNoteFile(path: string, nowMs = (): number => performance.now()): Promise<NoteFile> {
  const handle = await open(path, 'r+')
  let suspendedUntilMs = 0
  const writeNow = (bytes: Uint8Array, offset: number): boolean => {
    const startMs = nowMs()
    if (startMs < suspendedUntilMs) return false
    try {
      return writeSync(handle.fd, bytes, 0, bytes.length, offset) === bytes.length
    } catch {
      // The write in the thread pool reports a bad or full disk.
      return false
    } finally {
      const tookMs = nowMs() - startMs
      if (tookMs > slowMs) suspendedUntilMs = startMs + suspensionFactor * tookMs
    }
  }
  return {
    write: (bytes) =>
      handle.write(bytes, 0, bytes.length, 0).then(
        ({ bytesWritten }) => bytesWritten === bytes.length,
        () => false,
      ),
    writeAt: async (bytes, offset) => {
      let at = writeNow(bytes, offset) ? bytes.length : 0
      while (at < bytes.length) at += (await handle.write(bytes, at, bytes.length - at, offset + at)).bytesWritten
    },
    close: () => {
      suspendedUntilMs = Number.POSITIVE_INFINITY
      return handle.close()
    },
  }
}
