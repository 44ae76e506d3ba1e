/** Overwrites a small file in the page cache. Even that can wait for a hung drive, so the thread pool does it. */

import { open } from 'node:fs/promises'
import type { NoteFile } from '../../ports/files.ts'

export async function openNoteFile(path: string): Promise<NoteFile> {
  const handle = await open(path, 'r+')
  return {
    write: (bytes) =>
      handle.write(bytes, 0, bytes.length, 0).then(
        ({ bytesWritten }) => bytesWritten === bytes.length,
        () => false,
      ),
    writeAt: async (bytes, offset) => {
      let at = 0
      while (at < bytes.length) at += (await handle.write(bytes, at, bytes.length - at, offset + at)).bytesWritten
    },
    close: () => handle.close(),
  }
}
