/** Opens the saved state in a data directory. Only its owner can read the files. */

import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { savedServerOptions } from '../../config/options/server.ts'
import { ioError, writePrivate } from '../../config/private-file.ts'
import { isMissingFile, readSmallFile, UnsuitableFile } from '../../config/small-file.ts'
import { syncDirectory } from '../../drivers/fs/files.ts'
import { SavedState } from '../../server/start/saved-state.ts'

export function openSavedState(dir: string): Promise<SavedState> {
  const read = async (name: string): Promise<Uint8Array | undefined> => {
    try {
      return Buffer.from(readSmallFile(join(dir, name)))
    } catch (error) {
      if (isMissingFile(error) || error instanceof UnsuitableFile) return undefined
      throw ioError('read', join(dir, name), error)
    }
  }
  const write = async (name: string, bytes: Uint8Array): Promise<void> => {
    writePrivate(join(dir, name), Buffer.from(bytes).toString(), renameSync)
    await syncDirectory(dir)
  }
  const optionNames = savedServerOptions.map(({ name }) => name)
  return SavedState.open({ read, write }, dir, optionNames)
}
