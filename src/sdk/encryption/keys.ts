/**
 * The data keys of encrypted objects. A customer key wraps the data key here and never leaves the client. For `cluster`,
 * the data key travels to and from meta nodes, which store it wrapped (meta/state/object-keys.ts).
 */

import { dataKeyBytes, unwrapKey, wrapKey } from '../../core/object/encryption.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { kmsToWire } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Encryption, KmsKey } from '../api/object-types.ts'
import { checkCustomerKey } from '../attributes/check.ts'
import { encryptionKindOf } from '../attributes/from-wire.ts'
import type { WireEncryption } from '../attributes/to-wire.ts'

type KeyEnv = Pick<Env, 'crypto' | 'entropy'>
type Stored = holdfast.v1.ObjectEncryption | null | undefined

/** `default`: the writer named none, and the bucket demands encryption. Meta then adds the bucket's KMS key. */
export type ChosenEncryption = Encryption | 'default'

/** A data key, and whose key wraps it. */
export interface Secret {
  readonly encryption: ChosenEncryption
  readonly dataKey: Uint8Array
}

export function cryptoOf({ crypto }: Pick<Env, 'crypto'>): Crypto {
  if (crypto === undefined) throw new StoreError('USAGE', 'this client has no cryptography for encryption or MD5')
  return crypto
}

export function newDataKey({ entropy }: KeyEnv): Uint8Array {
  return entropy.bytes(dataKeyBytes)
}

export function clusterEncryption(kms: KmsKey | undefined): Encryption {
  return kms === undefined ? 'cluster' : { kms }
}

export function namesKmsKey(encryption: Encryption | undefined): boolean {
  return typeof encryption === 'object' && 'kms' in encryption
}

/** What a put, a copy or a new upload tells meta about its encryption. */
export function wireEncryption(
  env: KeyEnv,
  encryption: ChosenEncryption,
  dataKey: Uint8Array,
  plainSize = 0,
): WireEncryption {
  if (encryption === 'cluster') return { kind: 'cluster', plainSize, data: dataKey }
  if (encryption === 'default') return { kind: 'cluster', plainSize, data: dataKey, isDefault: true }
  if ('kms' in encryption) return { kind: 'cluster', plainSize, data: dataKey, kms: kmsToWire(encryption.kms) }
  return { kind: 'customer', plainSize, data: wrapKey(cryptoOf(env), 'customer', encryption.customerKey, dataKey) }
}

/** The data key of an opened object or upload; undefined if it is not encrypted. `name` is for messages. */
export function dataKeyOf(
  env: KeyEnv,
  stored: Stored,
  customerKey: Uint8Array | undefined,
  name: string,
): Uint8Array | undefined {
  const kind = encryptionKindOf(stored)
  if (customerKey === undefined) {
    if (kind !== 'customer') return stored?.data
    throw new StoreError('INVALID_ARGUMENT', `${name} is encrypted with a customer key: give that key`, {
      details: { reason: 'key-required' },
    })
  }
  checkCustomerKey(customerKey)
  if (!stored || kind !== 'customer') {
    throw new StoreError('INVALID_ARGUMENT', `${name} is not encrypted with a customer key: give none`)
  }
  const dataKey = unwrapKey(cryptoOf(env), kind, customerKey, stored.data)
  if (dataKey !== undefined) return dataKey
  throw new StoreError('PERMISSION_DENIED', `${name} is encrypted with another customer key`, {
    details: { reason: 'wrong-key' },
  })
}
