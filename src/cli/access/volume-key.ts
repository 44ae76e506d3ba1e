/** The file that `user add --volumes --save` writes and `volume attach --key` reads: all that a gateway needs. */

import { join } from 'node:path'
import { checkedCredentials } from '../../config/client-security.ts'
import type { Credentials } from '../../model/access/security.ts'
import { isAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { readFlagFile } from '../flag-file.ts'
import type { ClientFile } from './client-files.ts'

const fileName = 'volumes.json'

export interface ClusterAccess {
  readonly clusterId: string
  readonly meta: readonly string[]
  /** PEM text. */
  readonly ca: string
}

export function volumeKeyFile(access: ClusterAccess, { accessKeyId, secretAccessKey }: Credentials): ClientFile {
  const text = JSON.stringify({ ...access, accessKeyId, secretAccessKey }, undefined, 2)
  return { name: fileName, content: Buffer.from(`${text}\n`), mode: 0o600 }
}

/** Throws USAGE or UNAUTHENTICATED. No message quotes the file. */
export function readVolumeKey(folder: string): ClusterAccess & Credentials {
  const advice = 'give a directory of "holdfast user add NAME --volumes --save DIR"'
  const problem = (why: string): StoreError => new StoreError('USAGE', `--key ${quote(folder)} ${why}: ${advice}`)
  let fields: Record<string, unknown>
  try {
    fields = { ...(JSON.parse(readFlagFile('the key', join(folder, fileName))) as object) }
  } catch {
    throw problem(`has no readable ${fileName}`)
  }
  const { clusterId, meta, ca, accessKeyId, secretAccessKey } = fields
  const hasAddresses = Array.isArray(meta) && meta.length > 0 && meta.every((one) => isAddress(String(one)))
  if (typeof clusterId !== 'string' || typeof ca !== 'string' || !ca.includes('-----BEGIN') || !hasAddresses)
    throw problem(`has an incomplete ${fileName}`)
  const credentials = checkedCredentials(accessKeyId, secretAccessKey, 'accessKeyId', 'secretAccessKey')
  return { clusterId, meta: meta.map(String), ca, ...credentials }
}
