/** Reads the small file that a flag names. */

import { readSmallFile } from '../config/small-file.ts'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'

export function readFlagFile(flag: string, path: string): string {
  try {
    return readSmallFile(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new StoreError('USAGE', `${flag} ${quote(path)} cannot be read (${code ?? message})`, { cause: error })
  }
}
