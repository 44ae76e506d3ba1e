/**
 * The data keys of objects with `cluster` encryption. A writer sends the key, and the leader wraps it under the master key
 * before it proposes, so the log, the state and backups never hold it in clear. It is unwrapped only for the object or
 * upload that an authorized call has opened; no call unwraps bytes that a client supplies.
 */

import { concatBytes, fromHex } from '../../base/bytes.ts'
import { dataKeyBytes, unwrapKey, wrapKey } from '../../core/object/encryption.ts'
import { StoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { checkBytes, checkOfWrapped } from '../../core/meta/keys/uses.ts'
import { type KeyRing, type RingKey, sealingKey } from '../keys/ring.ts'

type Encryption = holdfast.v1.ObjectEncryption.$Properties
type Attributes = holdfast.v1.ObjectAttributes.$Properties

function currentKey(ring: KeyRing): RingKey {
  const key = sealingKey(ring)
  if (key !== undefined) return key
  const advice = 'start all meta nodes with --master-key-file'
  throw new StoreError('USAGE', `encryption needs a master key, and this meta node has none: ${advice}`)
}

function wrap({ crypto, masterKey, check }: RingKey, dataKey: Uint8Array): Uint8Array {
  return concatBytes([fromHex(check) as Uint8Array, wrapKey(crypto, 'cluster', masterKey, dataKey)])
}

function unwrap(ring: KeyRing, wrapped: Uint8Array): Uint8Array | undefined {
  const key = ring.byCheck(checkOfWrapped(wrapped))
  return key && unwrapKey(key.crypto, 'cluster', key.masterKey, wrapped.subarray(checkBytes))
}

/** The stored form under the current key. Undefined unless an older key of the ring opens `wrapped`. */
export function rewrapDataKey(ring: KeyRing, wrapped: Uint8Array): Uint8Array | undefined {
  const current = currentKey(ring)
  const dataKey = checkOfWrapped(wrapped) === current.check ? undefined : unwrap(ring, wrapped)
  return dataKey && wrap(current, dataKey)
}

/** Replaces the data key in a request by its stored form. Does nothing for other kinds of encryption. */
export function wrapClusterKey(ring: KeyRing, encryption: Encryption | null | undefined): void {
  if (encryption?.kind !== 'cluster') return
  const key = currentKey(ring)
  if (encryption.data?.length !== dataKeyBytes) {
    throw new StoreError('INVALID_ARGUMENT', `field encryption.data is not a key of ${dataKeyBytes} bytes`)
  }
  encryption.data = wrap(key, encryption.data)
}

/** The attributes of a reply with the data key in place of its stored form. They are copied, because they share a cached record. */
export function withDataKey(ring: KeyRing, attributes: Attributes): Attributes {
  const { encryption } = attributes
  if (encryption?.kind !== 'cluster' || !encryption.data) return attributes
  const dataKey = unwrap(ring, encryption.data)
  if (dataKey === undefined) {
    // Nothing is lost if only this node lacks the key.
    currentKey(ring)
    const check = checkOfWrapped(encryption.data)
    throw new StoreError(
      'DATA_LOST',
      `the object is encrypted under the master key with check value ${check}, which was replaced: only that key can read it`,
    )
  }
  return { ...attributes, encryption: { ...encryption, data: dataKey } }
}
