/**
 * Reads the secrets of a node: the master key and the metrics token. They are not options, so that no flag takes one
 * and no configuration object holds one. No error repeats a secret.
 */

import { StoreError } from '../model/errors.ts'
import { isMissingFile, readSmallFile, UnsuitableFile } from './small-file.ts'

export const masterKeyVariable = 'HOLDFAST_MASTER_KEY'
export const masterKeyBytes = 32
const tokenLengthMin = 16

function decodeMasterKey(text: string): Uint8Array | undefined {
  if (/^[0-9a-f]{64}$/i.test(text)) return Buffer.from(text, 'hex')
  return /^[\w+/-]{43}=?$/.test(text) ? Buffer.from(text, 'base64') : undefined
}

/** Throws USAGE. */
export function readSecret(kind: string, path: string): string {
  try {
    return readSmallFile(path).trim()
  } catch (error) {
    if (isMissingFile(error) && /^[\w+=-]{32,}$|^[\w+/]{43}=$/.test(path)) {
      throw new StoreError('USAGE', `the ${kind} file does not exist: give the path of a file, not the ${kind} itself`)
    }
    const { code, message } = error as NodeJS.ErrnoException
    const reason = error instanceof UnsuitableFile ? message : isMissingFile(error) ? 'it does not exist' : code
    throw new StoreError('USAGE', `cannot read the ${kind} file ${JSON.stringify(path)}: ${reason}`, { cause: error })
  }
}

/** The key in `file`, or else the one in HOLDFAST_MASTER_KEY. Undefined if neither is given. Throws USAGE. */
export function readMasterKey(
  file: string | undefined,
  environment: Readonly<Record<string, string | undefined>>,
): Uint8Array | undefined {
  const text = file === undefined ? (environment[masterKeyVariable] ?? '').trim() : readSecret('master key', file)
  if (file === undefined && text === '') return undefined
  const key = decodeMasterKey(text)
  if (key !== undefined) return key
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
