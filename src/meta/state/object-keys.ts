/**
 * The data keys of objects with `cluster` encryption. A writer sends the key, and the leader wraps it under the master key
 * before it proposes, so the log, the state and backups never hold it in clear. It is unwrapped only for the object or
 * upload that an authorized call has opened; no call unwraps bytes that a client supplies.
 */

import { concatBytes, fromHex, toHex } from '../../base/bytes.ts'
import { dataKeyBytes, unwrapKey, wrapKey } from '../../core/object/encryption.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import type { holdfast } from '../../wire/messages.ts'
import { masterKeyCheck } from './secrets.ts'

type Security = Pick<NodeSecurity, 'crypto' | 'masterKey'>

type Encryption = holdfast.v1.ObjectEncryption.$Properties
type Attributes = holdfast.v1.ObjectAttributes.$Properties

/** A wrapped key starts with the check value of its master key. */
const checkBytes = 8

function masterKeyOf(security: Security | undefined): { crypto: Security['crypto']; masterKey: Uint8Array } {
  if (security?.masterKey !== undefined) return { crypto: security.crypto, masterKey: security.masterKey }
  const advice = 'start all meta nodes with --master-key-file'
  throw new StoreError('USAGE', `encryption needs a master key, and this meta node has none: ${advice}`)
}

/** Replaces the data key in a request by its stored form. Does nothing for other kinds of encryption. */
export function wrapClusterKey(security: Security | undefined, encryption: Encryption | null | undefined): void {
  if (encryption?.kind !== 'cluster') return
  const { crypto, masterKey } = masterKeyOf(security)
  if (encryption.data?.length !== dataKeyBytes) {
    throw new StoreError('INVALID_ARGUMENT', `field encryption.data is not a key of ${dataKeyBytes} bytes`)
  }
  const check = fromHex(masterKeyCheck(crypto, masterKey)) as Uint8Array
  encryption.data = concatBytes([check, wrapKey(crypto, 'cluster', masterKey, encryption.data)])
}

/** The attributes of a reply with the data key in place of its stored form. They are copied, because they share a cached record. */
export function withDataKey(security: Security | undefined, attributes: Attributes): Attributes {
  const { encryption } = attributes
  if (encryption?.kind !== 'cluster' || !encryption.data) return attributes
  const { crypto, masterKey } = masterKeyOf(security)
  const dataKey = unwrapKey(crypto, 'cluster', masterKey, encryption.data.subarray(checkBytes))
  if (dataKey === undefined) {
    const check = toHex(encryption.data.subarray(0, checkBytes))
    throw new StoreError(
      'DATA_LOST',
      `the object is encrypted under the master key with check value ${check}, which was replaced: only that key can read it`,
    )
  }
  return { ...attributes, encryption: { ...encryption, data: dataKey } }
}
