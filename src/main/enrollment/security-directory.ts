/** The SecurityDirectory port, on the filesystem. */

import { existsSync, readdirSync, rmdirSync, rmSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { isMissingFile, readSmallFile } from '../../config/small-file.ts'
import { StoreError } from '../../model/errors.ts'
import type { SecurityDirectory } from '../../server/enrollment/ports.ts'
import { writeFile } from '../certs/directory.ts'

/** The directories down to `directory` that do not exist, the deepest first. */
function missingDirectories(directory: string): string[] {
  return existsSync(directory) ? [] : [directory, ...missingDirectories(dirname(directory))]
}

function ifThere<T>(path: string, read: (path: string) => T): T | undefined {
  try {
    return read(path)
  } catch (cause) {
    if (isMissingFile(cause)) return undefined
    const { code } = cause as NodeJS.ErrnoException
    if (code === undefined || code === 'EIO') throw new StoreError('CORRUPT', `${path} is damaged`, { cause })
    const message = `cannot read ${path} (${code}): check its owner and its permissions`
    throw new StoreError('IO', message, { cause, outcome: 'definite' })
  }
}

/** `dir` is the data directory. */
export function securityDirectory(dir: string): SecurityDirectory {
  const path = resolve(dir, 'security')
  const created: string[] = []
  return {
    path,
    list: () => ifThere(path, (at) => readdirSync(at)) ?? [],
    read: (name) => ifThere(join(path, name), readSmallFile),
    write: (name, text) => {
      created.push(...missingDirectories(path))
      return writeFile(join(path, name), text, true)
    },
    remove: (name) => {
      rmSync(join(path, name), { force: true })
      try {
        for (const directory of created.splice(0)) rmdirSync(directory)
      } catch {
        // It holds other files.
      }
    },
  }
}
