/**
 * The stored form of a job's secret. The leader encrypts it under the master key before it proposes the command, so the
 * log, the state and backups never hold it in clear.
 */

import { concatBytes, emptyBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { JobSecret, JobSettings } from '../../core/meta/jobs/schema.ts'
import { StoreError } from '../../model/errors.ts'
import type { JobName } from '../../model/replication/jobs.ts'
import type { Env } from '../../ports/env.ts'
import { masterKeyCheck } from '../state/secrets.ts'

/** A simulated node may have no security, and then cannot store secrets. */
export type SecretEnv = Pick<Env, 'security'> & Partial<Pick<Env, 'entropy'>>

const nonceBytes = 12
const keyInfo = 'holdfast job secrets'
const details = { reason: 'no-master-key' } as const

export const unreadableSecret: string =
  "its credentials are encrypted under a master key that the leader does not have: start the meta nodes with that key's " +
  '--master-key-file, or remove it and add it again'

/** The job's name is the associated data, so that an encrypted secret cannot be moved to another job. */
function boundTo({ kind, name }: JobName): Uint8Array {
  return utf8(`${kind}/${name}`)
}

/** An empty secret needs no master key. */
export function encryptSecret({ security, entropy }: SecretEnv, name: JobName, secret: string): JobSecret {
  if (secret === '') return { sealed: emptyBytes, masterKeyCheck: '' }
  if (security?.masterKey === undefined || entropy === undefined) {
    const advice = 'start all meta nodes with --master-key-file'
    throw new StoreError('USAGE', `storing credentials needs a master key, and the leader has none: ${advice}`, {
      details,
    })
  }
  const { crypto, masterKey } = security
  const nonce = entropy.bytes(nonceBytes)
  const encrypted = crypto.encrypt(crypto.deriveKey(masterKey, keyInfo), nonce, utf8(secret), boundTo(name))
  return { sealed: concatBytes([nonce, encrypted]), masterKeyCheck: masterKeyCheck(crypto, masterKey) }
}

/** Empty if the job has no secret. Undefined if this node's master key cannot decrypt it. */
export function decryptSecret({ security }: SecretEnv, { of: kind, name, secret }: JobSettings): string | undefined {
  if (secret.sealed.length === 0) return ''
  if (security?.masterKey === undefined) return undefined
  const { crypto, masterKey } = security
  const [nonce, encrypted] = [secret.sealed.subarray(0, nonceBytes), secret.sealed.subarray(nonceBytes)]
  const plain = crypto.decrypt(crypto.deriveKey(masterKey, keyInfo), nonce, encrypted, boundTo({ kind, name }))
  return plain && fromUtf8(plain)
}
