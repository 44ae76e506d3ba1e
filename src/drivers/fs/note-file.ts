/**
 * Overwrites a small file in the page cache. Even that can wait for a hung drive, so the thread pool does it.
 * Every put waits for these writes, and the callback API costs less than that of `FileHandle`.
 */

import { write } from 'node:fs'
import type { NoteFile } from '../../ports/files.ts'
import { openWithFinalizer } from './open-file.ts'

export async function openNoteFile(path: string): Promise<NoteFile> {
  const handle = await openWithFinalizer(path, 'r+')
  const { fd } = handle
  let writes = 0
  let closed: Promise<void> | undefined
  let onIdle: (() => void) | undefined
  const writeAll = (bytes: Uint8Array, offset: number, done: (error: Error | null) => void): void => {
    if (closed !== undefined) return done(new Error(`write ${path}: the file is closed`))
    write(fd, bytes, 0, bytes.length, offset, (error, count) => {
      if (error === null && count < bytes.length) writeAll(bytes.subarray(count), offset + count, done)
      else done(error)
      if (--writes === 0) onIdle?.()
    })
    writes++
  }
  const close = async (): Promise<void> => {
    // A queued write would otherwise reach the next file that gets this descriptor.
    if (writes > 0) await new Promise<void>((resolve) => (onIdle = resolve))
    await handle.close()
  }
  return {
    write: (bytes) => new Promise((resolve) => writeAll(bytes, 0, (error) => resolve(error === null))),
    writeAt: (bytes, offset) =>
      new Promise((resolve, reject) =>
        writeAll(bytes, offset, (error) => (error === null ? resolve() : reject(error))),
      ),
    close: () => (closed ??= close()),
  }
}
