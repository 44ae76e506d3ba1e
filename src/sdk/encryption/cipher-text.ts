/** Puts whose bodies are encrypted already, so that an import needs no customer key. */

import { encryptedLength } from '../../core/object/encrypted-size.ts'
import { kmsToWire } from '../../wire/attributes.ts'
import type { ImportedObject } from '../api/replication/replica-types.ts'
import type { WireEncryption } from '../attributes/to-wire.ts'

/** A symbol, so that the options of a caller cannot set it. */
export const cipherField: unique symbol = Symbol('cipher text')

export interface CipherPut {
  readonly size?: number | undefined
  readonly [cipherField]?: WireEncryption | undefined
}

/** To be spread into a put of `plainSize` bytes. */
export function cipherPut({ cipherText, version: { kms } }: ImportedObject, plainSize: number): CipherPut | undefined {
  if (cipherText === undefined) return undefined
  const { kind, data } = cipherText
  return {
    size: encryptedLength(plainSize),
    [cipherField]: { kind, data, plainSize, ...(kms && { kms: kmsToWire(kms) }) },
  }
}

export function cipherOf(put: CipherPut): WireEncryption | undefined {
  return put[cipherField]
}
