/** What a start does with the variables of a compose file that was written for MinIO, besides the key and the URLs. */

import type { Environment } from '../../../config/environment.ts'
import { minioEncryptionVariable, minioPasswordVariable, minioUserVariable } from '../../../config/options/server.ts'
import { parseBoolean } from '../../../config/units.ts'

const keyVariables = [minioUserVariable, minioPasswordVariable].flatMap((name) => [name, `${name}_FILE`])

export function wantsEncryption(environment: Environment): boolean {
  return parseBoolean(environment[minioEncryptionVariable] ?? '') === true
}

/** The warning that names each variable without effect. `read` are those that the start has used, or has warned of. */
export function ignoredVariables(environment: Environment, read: readonly string[], readsKey: boolean): string[] {
  const known = [
    ...read,
    ...(readsKey ? keyVariables : []),
    ...(wantsEncryption(environment) ? [minioEncryptionVariable] : []),
  ]
  const names = Object.keys(environment).filter(
    (name) => /^MINIO_\w+$/.test(name) && environment[name] && !known.includes(name),
  )
  if (names.length === 0) return []
  return [`these variables of MinIO are ignored: ${names.sort().join(', ')}. See "holdfast help minio-applications"`]
}
