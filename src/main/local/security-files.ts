/**
 * The certificates and keys in the directory of `holdfast up`. Clients load this file, so the code that creates them is
 * in secure.ts.
 */

import { existsSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { checkedCredentials, type StoredSecurity } from '../../config/client-security.ts'
import { isMissingFile, readSmallFile } from '../../config/small-file.ts'
import { StoreError } from '../../model/errors.ts'
import type { Credentials } from '../../model/access/security.ts'
import type { ClusterSecurity } from './cluster-file.ts'

export interface SecurityFiles {
  /** The directory of the CA and the nodes' certificates, in the layout of `holdfast cert`. */
  readonly certificates: string
  readonly masterKey: string
  readonly adminKey: string
  readonly s3Key: string
  /** The chain and the key of `holdfast cert install`. They share a file, so that they change together. */
  readonly installedCertificate: string
}

export interface AdminKey extends Credentials {
  /** The id of the cluster that has accepted the key. Undefined until then. */
  readonly clusterId?: string | undefined
}

export function securityFiles(dir: string): SecurityFiles {
  const directory = resolve(dir, 'security')
  return {
    certificates: join(directory, 'certs'),
    masterKey: join(directory, 'master.key'),
    adminKey: join(directory, 'admin-key.json'),
    s3Key: join(directory, 's3-key.json'),
    installedCertificate: join(directory, 'installed-certificate'),
  }
}

/** The directory whose `securityFiles` hold this certificate. Empty if it is elsewhere. */
export function dataDirectoryOf(certificate: string): string {
  const dir = resolve(certificate, '../../..')
  return securityFiles(dir).certificates === dirname(certificate) ? dir : ''
}

/** Undefined if there is no such file. Throws UNAUTHENTICATED. */
export function readAdminKey(path: string, user = 'admin'): AdminKey | undefined {
  try {
    const { accessKeyId, secretAccessKey, clusterId } = JSON.parse(readSmallFile(path)) as Record<string, unknown>
    const credentials = checkedCredentials(accessKeyId, secretAccessKey, 'accessKeyId', 'secretAccessKey')
    return typeof clusterId === 'string' ? { ...credentials, clusterId } : credentials
  } catch (error) {
    if (isMissingFile(error)) return undefined
    // The message of a syntax error quotes the file.
    const why = error instanceof SyntaxError ? 'it is not JSON' : (error as Error).message
    const advice =
      (error as NodeJS.ErrnoException).code === 'EIO'
        ? 'check its drive'
        : 'use another key, or delete the file and restart "holdfast up" or the server'
    throw new StoreError('UNAUTHENTICATED', `cannot read the ${user} key ${path} (${why}): ${advice}`)
  }
}

/** The settings for clients of the secure cluster in `dir`. */
export function directorySecurity(dir: string, security: ClusterSecurity): StoredSecurity {
  const files = securityFiles(dir)
  const ca = join(files.certificates, basename(security.ca))
  return {
    // The path in cluster.json is out of date if the directory was moved.
    ca: existsSync(ca) ? ca : security.ca,
    identity: () => {
      const key = readAdminKey(files.adminKey)
      if (key === undefined) return {}
      return { credentials: { accessKeyId: key.accessKeyId, secretAccessKey: key.secretAccessKey } }
    },
  }
}
