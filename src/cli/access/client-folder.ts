/**
 * The directory of `user add --save`: all that an S3 client or `volume attach` needs. It works wherever it is copied.
 *
 * Invariant: the directory is new, so no file is replaced. No other user reads the key, but every user reads the CA.
 */

import { chmodSync, lchownSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ioError } from '../../config/private-file.ts'
import { systemCas } from '../../config/system-cas.ts'
import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { type CommonOptions, environmentOf, type Surroundings } from '../context.ts'
import { readFlagFile } from '../flag-file.ts'
import { clientFiles, clientFolderMode } from './client-files.ts'
import { volumeKeyFile } from './volume-key.ts'

export interface ClientFolder {
  readonly endpoint: string
  /** With --volumes, the addresses of the meta nodes. */
  readonly meta: readonly string[] | undefined
  /** Throws IO. */
  write(user: string, key: Credentials): void
  /** Removes the directory, unless it has its key. */
  close(): void
}

/** Call it before the key is made, so that a bad path leaves no user behind. */
export async function createClientFolder(
  path: string,
  options: CommonOptions & { readonly volumes?: boolean },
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
  const access = options.volumes ? await surroundings.clusterAccess?.(options) : undefined
  try {
    mkdirSync(path, { mode: 0o700 })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw ioError('create', path, error)
    throw new StoreError('ALREADY_EXISTS', `--save ${quote(path)} already exists: name a new directory`)
  }
  let isWritten = false
  const write = (user: string, key: Credentials): void => {
    const files = clientFiles({ user, endpoint: AWS_ENDPOINT_URL, region: AWS_REGION, key, ca, publicCas: systemCas() })
    if (access !== undefined) files.push(volumeKeyFile(access, key))
    try {
      for (const { name, content, mode } of files) {
        writeFileSync(join(path, name), content, { mode, flag: 'wx', flush: true })
      }
      // A strict umask would hide the CA from a service's user. A filesystem without modes may refuse to change them.
      if ((statSync(join(path, 'env')).mode & 0o177) === 0) {
        for (const { name, mode } of files) chmodSync(join(path, name), mode)
        chmodSync(path, clientFolderMode)
      }
      // The caller of sudo must be able to copy it.
      if (process.geteuid?.() === 0 && SUDO_UID && SUDO_GID)
        for (const name of [...files.map((file) => file.name), ''])
          lchownSync(join(path, name), Number(SUDO_UID), Number(SUDO_GID))
    } catch (error) {
      throw ioError('write', path, error)
    }
    isWritten = true
  }
  const close = (): void => {
    if (!isWritten) rmSync(path, { recursive: true, force: true })
  }
  return { endpoint: AWS_ENDPOINT_URL, meta: access?.meta, write, close }
}
