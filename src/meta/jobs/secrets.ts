/**
 * The stored form of a job's secret. The leader encrypts it under the master key before it proposes the command, so the
 * log, the state and backups never hold it in clear.
 */

import { emptyBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { JobSecret, JobSettings } from '../../core/meta/jobs/schema.ts'
import { StoreError } from '../../model/errors.ts'
import type { JobName } from '../../model/replication/jobs.ts'
import type { Env } from '../../ports/env.ts'
import { type KeyRing, sealingKey } from '../keys/ring.ts'
import { nonceBytes, seal, unseal } from '../keys/seal.ts'

/** A simulated node may have no security, and then cannot store secrets. */
export type SecretEnv = Pick<Env, 'security'> & Partial<Pick<Env, 'entropy'>>

const details = { reason: 'no-master-key' } as const

export const unreadableSecret: string =
  "its credentials are encrypted under a master key that the leader does not have: start the meta nodes with that key's " +
  '--master-key-file, or remove it and add it again'

/** An empty secret needs no master key. */
export function encryptSecret(
  ring: KeyRing,
  { entropy }: SecretEnv,
  { kind, name }: JobName,
  secret: string,
): JobSecret {
  if (secret === '') return { sealed: emptyBytes, masterKeyCheck: '' }
  const key = sealingKey(ring)
  if (key === undefined || entropy === undefined) {
    const advice = 'start all meta nodes with --master-key-file'
    throw new StoreError('USAGE', `storing credentials needs a master key, and the leader has none: ${advice}`, {
      details,
    })
  }
  const sealed = seal(key, 'job', `${kind}/${name}`, entropy.bytes(nonceBytes), utf8(secret))
  return { sealed, masterKeyCheck: key.check }
}

/** Empty if the job has no secret. Undefined if no key of the ring can decrypt it. */
export function decryptSecret(ring: KeyRing, { of: kind, name, secret }: JobSettings): string | undefined {
  if (secret.sealed.length === 0) return ''
  const key = ring.byCheck(secret.masterKeyCheck)
  const plain = key && unseal(key, 'job', `${kind}/${name}`, secret.sealed)
  return plain && fromUtf8(plain)
}
