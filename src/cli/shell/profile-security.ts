/** Collects the security settings that `profile add` stores. A secret never comes from a flag, which `ps` would show. */

import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import {
  accessKeyVariable,
  caOfEnvironment,
  checkedCredentials,
  credentialsOfEnvironment,
  secretKeyVariable,
  type SecurityFlags,
  securityOfFlags,
  type SecuritySettings,
  sessionTokenVariable,
  withToken,
} from '../../config/client-security.ts'
import { readSmallFile } from '../../config/small-file.ts'
import { StoreError } from '../../model/errors.ts'
import type { Credentials } from '../../model/access/security.ts'
import { environmentOf, type Surroundings } from '../context.ts'
import { askSecret } from '../flag-file.ts'

export interface ProfileSecurityFlags extends SecurityFlags {
  readonly accessKey?: string
}

const pemStart = '-----BEGIN'

/** A file is stored by its absolute path, so that the profile follows a renewal. */
function storable(source: string, name: string): string {
  if (source.includes(pemStart)) return source
  try {
    if (!statSync(source).isFile() || !readSmallFile(source).includes(pemStart)) throw new Error('it is not a PEM file')
    return resolve(source)
  } catch (error) {
    throw new StoreError('USAGE', `cannot use ${source} as ${name}: ${(error as Error).message}`, { cause: error })
  }
}

export function secretOfKey(surroundings: Surroundings): Promise<string> {
  return askSecret(surroundings, 'Secret key: ')
}

async function credentialsOf(id: string, surroundings: Surroundings): Promise<Credentials> {
  const { [accessKeyVariable]: inheritedId = '', [secretKeyVariable]: inherited = '' } = environmentOf(surroundings)
  // The variable may hold the secret of another key.
  const isInherited = inherited !== '' && (inheritedId === '' || inheritedId === id)
  const secret = isInherited ? inherited : await secretOfKey(surroundings)
  const key = checkedCredentials(id, secret, '--access-key', `the secret (${secretKeyVariable} or stdin)`)
  return isInherited ? withToken(key, environmentOf(surroundings)[sessionTokenVariable], sessionTokenVariable) : key
}

/** Throws USAGE, or UNAUTHENTICATED for an incomplete key. */
export async function securityToStore(
  flags: ProfileSecurityFlags,
  surroundings: Surroundings,
): Promise<SecuritySettings> {
  const environment = environmentOf(surroundings)
  const { ca: source = caOfEnvironment(environment), certificate } = securityOfFlags(flags)
  const ca = source === undefined ? undefined : storable(source, 'the CA')
  if (certificate === undefined) {
    const id = flags.accessKey
    return {
      ca,
      credentials: id === undefined ? credentialsOfEnvironment(environment) : await credentialsOf(id, surroundings),
    }
  }
  if (flags.accessKey !== undefined) throw new StoreError('USAGE', 'give --access-key or --cert, not both')
  return {
    ca,
    certificate: { cert: storable(certificate.cert, '--cert'), key: storable(certificate.key, '--cert-key') },
  }
}
