/**
 * Reads the secrets of a node: the master key and the metrics token. They are not options, so that no flag takes one
 * and no configuration object holds one. No error repeats a secret.
 */

import { readdirSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { decodeMasterKeys, masterKeyBytes } from '../model/access/key-ring.ts'
import { StoreError } from '../model/errors.ts'
import { isMissingFile, readSmallFile, UnsuitableFile } from './small-file.ts'

export const masterKeyVariable = 'HOLDFAST_MASTER_KEY'
const tokenLengthMin = 16

export function looksLikeSecret(path: string): boolean {
  return /^[\w+=-]{32,}$|^[\w+/]{43}=$/.test(path)
}

/** Throws USAGE. */
export function readSecret(kind: string, path: string): string {
  try {
    return readSmallFile(path).trim()
  } catch (error) {
    if (isMissingFile(error) && looksLikeSecret(path)) {
      throw new StoreError('USAGE', `the ${kind} file does not exist: give the path of a file, not the ${kind} itself`)
    }
    const { code, message } = error as NodeJS.ErrnoException
    const reason = error instanceof UnsuitableFile ? message : isMissingFile(error) ? 'it does not exist' : code
    throw new StoreError('USAGE', `cannot read the ${kind} file ${JSON.stringify(path)}: ${reason}`, { cause: error })
  }
}

type Variables = Readonly<Record<string, string | undefined>>

/** The first of `readListedKeys`. */
export function readMasterKey(file: string | undefined, environment: Variables): Uint8Array | undefined {
  return readListedKeys(file, environment)[0]
}

/** `readListedKeys`, and then the keys that rotations have left beside the file, as FILE.CHECK. */
export function readMasterKeys(file: string | undefined, environment: Variables): Uint8Array[] {
  const listed = readListedKeys(file, environment)
  if (file === undefined) return listed
  const suffixes = orNone(() => readdirSync(dirname(file)))
    .filter((name) => name.startsWith(basename(file)))
    .map((name) => name.slice(basename(file).length))
    .filter((suffix) => /^\.[0-9a-f]{16}$/.test(suffix))
  return [...listed, ...suffixes.flatMap((suffix) => orNone(() => readListedKeys(file + suffix, {})))]
}

/** A damaged old key must not stop a node. If that key is needed, a later error names it. */
function orNone<T>(read: () => T[]): T[] {
  try {
    return read()
  } catch {
    return []
  }
}

/** The keys in `file`, or else in HOLDFAST_MASTER_KEY, one on each line. Empty if neither is given. Throws USAGE. */
export function readListedKeys(file: string | undefined, environment: Variables): Uint8Array[] {
  const text = file === undefined ? (environment[masterKeyVariable] ?? '').trim() : readSecret('master key', file)
  if (file === undefined && text === '') return []
  const keys = decodeMasterKeys(text)
  if (keys !== undefined) return keys.map((key) => Buffer.from(key))
  const source = file === undefined ? masterKeyVariable : JSON.stringify(file)
  const format = `${masterKeyBytes} bytes in hex or base64, such as the master.key of "holdfast cert init"`
  throw new StoreError('USAGE', `the master key in ${source} is malformed: it must be ${format}`)
}

/** Throws USAGE. */
export function readMetricsToken(file: string): string {
  const token = readSecret('metrics token', file)
  if (token.length >= tokenLengthMin && token.length <= 1024 && /^[!-~]+$/.test(token)) return token
  const format = `${tokenLengthMin} to 1024 ASCII characters without spaces, such as the output of "openssl rand -hex 32"`
  throw new StoreError('USAGE', `the metrics token in ${JSON.stringify(file)} is malformed: it must be ${format}`)
}
