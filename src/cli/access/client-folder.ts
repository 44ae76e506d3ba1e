/**
 * The directory of `user add --save`: all that an S3 client needs. It works wherever it is copied.
 *
 * Invariant: the directory is new and private, so no file is replaced and no other user reads the key.
 */

import { lchownSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { shellWord } from '../../base/shell-word.ts'
import { ioError } from '../../config/private-file.ts'
import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { type CommonOptions, environmentOf, type Surroundings } from '../context.ts'
import { readFlagFile } from '../flag-file.ts'
import { trustFiles, trustScript } from './trust-files.ts'

export interface ClientFolder {
  readonly endpoint: string
  /** Throws IO. */
  write(key: Credentials): void
  /** Removes the directory, unless it has its key. */
  close(): void
}

/** Call it before the key is made, so that a bad path leaves no user behind. */
export async function createClientFolder(
  path: string,
  options: CommonOptions,
  surroundings: Surroundings,
): Promise<ClientFolder> {
  const { HOLDFAST_META, HOLDFAST_PROFILE, SUDO_UID, SUDO_GID } = environmentOf(surroundings)
  if (options.meta || options.profile || HOLDFAST_META || HOLDFAST_PROFILE || !surroundings.clientVariables) {
    const advice = 'run it on a server, without --meta, --profile or their variables'
    throw new StoreError('USAGE', `--save takes the endpoint from the data directory: ${advice}`)
  }
  const variables = await surroundings.clientVariables(options)
  const { AWS_CA_BUNDLE: caFile, AWS_ENDPOINT_URL = '', AWS_REGION = '' } = variables
  const ca = caFile && readFlagFile('the CA', caFile)
  try {
    mkdirSync(path, { mode: 0o700 })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw ioError('create', path, error)
    throw new StoreError('ALREADY_EXISTS', `--save ${quote(path)} already exists: name a new directory`)
  }
  let isWritten = false
  const write = ({ accessKeyId, secretAccessKey }: Credentials): void => {
    const key = { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey }
    const values = { AWS_ENDPOINT_URL, ...key, AWS_REGION, AWS_DEFAULT_REGION: AWS_REGION }
    const exports = Object.entries(values).map(([name, value]) => `export ${name}=${shellWord(value)}`)
    const env = `${[...exports, ...(ca ? [trustScript] : []), 'unset AWS_SESSION_TOKEN'].join('\n')}\n`
    const files = { env, ...(ca && trustFiles(ca)) }
    try {
      for (const [name, text] of Object.entries(files))
        writeFileSync(join(path, name), text, { mode: name === 'env' ? 0o600 : 0o644, flag: 'wx', flush: true })
      // The caller of sudo must be able to copy it.
      if (process.geteuid?.() === 0 && SUDO_UID && SUDO_GID)
        for (const name of [...Object.keys(files), '']) lchownSync(join(path, name), Number(SUDO_UID), Number(SUDO_GID))
    } catch (error) {
      throw ioError('write', path, error)
    }
    isWritten = true
  }
  const close = (): void => {
    if (!isWritten) rmSync(path, { recursive: true, force: true })
  }
  return { endpoint: AWS_ENDPOINT_URL, write, close }
}
