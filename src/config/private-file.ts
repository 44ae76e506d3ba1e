/** Writes a small file that only its owner can read. Invariant: the file appears complete or not at all. */

import { mkdirSync, type renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { StoreError } from '../model/errors.ts'

export function ioError(action: string, path: string, error: unknown): StoreError {
  const message = `cannot ${action} ${path}: ${(error as Error).message}`
  return new StoreError('IO', message, { cause: error, outcome: 'definite' })
}

/** `publish` gives the finished file its name: renameSync replaces an existing file, and linkSync fails on one. */
export function writePrivate(path: string, text: string, publish: typeof renameSync): void {
  const temporary = `${path}.part-${process.pid}`
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    try {
      rmSync(temporary, { force: true })
      writeFileSync(temporary, text, { mode: 0o600, flag: 'wx', flush: true })
      publish(temporary, path)
    } finally {
      rmSync(temporary, { force: true })
    }
  } catch (error) {
    throw ioError('write', path, error)
  }
}
