/**
 * The format of encrypted objects (docs/formats/encryption.md). Each block is AES-256-GCM with a header that states its
 * position, so a reader can start at any block and still detects changed, reordered and missing blocks.
 *
 * Invariant: no key and nonce are used twice. Each put has a random salt, from which its block key is derived.
 */

import { concatBytes, equalBytes, getU32, putU32, utf8 } from '../../base/bytes.ts'
import { assert } from '../../base/assert.ts'
import { StoreError } from '../../model/errors.ts'
import type { EncryptionKind } from '../../model/objects/attributes.ts'
import { blockHeaderBytes, blockOverheadBytes, plainBlockBytes } from './encrypted-size.ts'

export const dataKeyBytes = 32
export const saltBytes = 16
const format = 1
const lastFlag = 1
const saltAt = blockHeaderBytes - saltBytes
const nonceBytes = 12

/** The primitives that the format needs, as the Crypto port has them. */
export interface Cipher {
  hmac(key: Uint8Array, data: Uint8Array): Uint8Array
  deriveKey(key: Uint8Array, purpose: string): Uint8Array
  encrypt(key: Uint8Array, nonce: Uint8Array, plain: Uint8Array, associated: Uint8Array): Uint8Array
  decrypt(key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array, associated: Uint8Array): Uint8Array | undefined
}

function nonceOf(header: Uint8Array): Uint8Array {
  return header.subarray(0, nonceBytes)
}

/** Encrypts the blocks of one put, or of one put of a part, in order. */
export class BlockEncryptor {
  readonly #cipher: Cipher
  readonly #key: Uint8Array
  readonly #salt: Uint8Array
  readonly #part: number
  #index = 0

  /** `part` is 0 for a single put. `salt` must be fresh random bytes. */
  constructor(cipher: Cipher, dataKey: Uint8Array, part: number, salt: Uint8Array) {
    assert(salt.length === saltBytes && part >= 0 && part <= 0xffff, 'salt and part fit the header')
    this.#cipher = cipher
    this.#key = cipher.hmac(dataKey, salt)
    this.#salt = salt
    this.#part = part
  }

  /** Returns the header and the rest of the stored block. */
  encrypt(plain: Uint8Array, isLast: boolean): readonly [Uint8Array, Uint8Array] {
    const isShort = plain.length > 0 && plain.length < plainBlockBytes
    assert(plain.length === plainBlockBytes || (isLast && isShort), 'only the last block is short')
    const header = new Uint8Array(blockHeaderBytes)
    header.set([format, isLast ? lastFlag : 0, this.#part >>> 8, this.#part & 0xff])
    putU32(header, 4, this.#index++)
    header.set(this.#salt, saltAt)
    return [header, this.#cipher.encrypt(this.#key, nonceOf(header), plain, header)]
  }
}

interface Position {
  readonly isLast: boolean
  readonly part: number
  readonly index: number
}

/** Decrypts consecutive blocks of one object. */
export class BlockDecryptor {
  readonly #cipher: Cipher
  readonly #dataKey: Uint8Array
  readonly #size: number
  #derived: { readonly salt: Uint8Array; readonly key: Uint8Array } | undefined
  #previous: Position | undefined
  /** Offset in the plain text of the next block. */
  at: number

  /** `size` is the object's plain size. */
  constructor(cipher: Cipher, dataKey: Uint8Array, size: number, at: number) {
    this.#cipher = cipher
    this.#dataKey = dataKey
    this.#size = size
    this.at = at
  }

  /** Throws CORRUPT for a block that was changed or is out of place. */
  decrypt(block: Uint8Array): Uint8Array {
    if (block.length <= blockOverheadBytes) throw this.#corrupt('is too short')
    const header = block.subarray(0, blockHeaderBytes)
    const salt = header.subarray(saltAt)
    const known = this.#derived !== undefined && equalBytes(this.#derived.salt, salt) ? this.#derived : undefined
    // The salt is copied, because the caller may reuse the block's memory.
    this.#derived = known ?? { salt: Uint8Array.from(salt), key: this.#cipher.hmac(this.#dataKey, salt) }
    const plain = this.#cipher.decrypt(this.#derived.key, nonceOf(header), block.subarray(blockHeaderBytes), header)
    if (plain === undefined || header[0] !== format) throw this.#corrupt('fails its authentication')
    const position = { isLast: header[1] === lastFlag, part: getU32(header, 0) & 0xffff, index: getU32(header, 4) }
    if (!this.#follows(position, known !== undefined)) throw this.#corrupt('is out of place')
    if (!this.#fitsSize(position, this.at + plain.length)) throw this.#corrupt("does not fit the object's size")
    this.#previous = position
    this.at += plain.length
    return plain
  }

  #follows({ part, index }: Position, isSamePut: boolean): boolean {
    const previous = this.#previous
    // The offset of a part is not known when it is encrypted.
    if (previous === undefined)
      return part > 0 ? index * plainBlockBytes <= this.at : index * plainBlockBytes === this.at
    if (previous.isLast) return part > previous.part && index === 0
    return isSamePut && part === previous.part && index === previous.index + 1
  }

  #fitsSize({ isLast, part }: Position, end: number): boolean {
    return end === this.#size ? isLast : end < this.#size && (part > 0 || !isLast)
  }

  #corrupt(problem: string): StoreError {
    return new StoreError('CORRUPT', `the encrypted block at byte ${this.at} ${problem}: the stored data was changed`)
  }
}

/**
 * Encrypts a data key. The nonce is derived from the data key, which is random, so that a repeated commit gives the same
 * command.
 */
export function wrapKey(cipher: Cipher, kind: EncryptionKind, outerKey: Uint8Array, dataKey: Uint8Array): Uint8Array {
  const nonce = cipher.hmac(cipher.deriveKey(outerKey, 'holdfast object key nonce'), dataKey).subarray(0, nonceBytes)
  return concatBytes([nonce, cipher.encrypt(wrappingKey(cipher, outerKey), nonce, dataKey, utf8(kind))])
}

/** Undefined if `outerKey` is not the key that wrapped it. */
export function unwrapKey(
  cipher: Cipher,
  kind: EncryptionKind,
  outerKey: Uint8Array,
  wrapped: Uint8Array,
): Uint8Array | undefined {
  if (wrapped.length <= nonceBytes) return undefined
  const nonce = wrapped.subarray(0, nonceBytes)
  return cipher.decrypt(wrappingKey(cipher, outerKey), nonce, wrapped.subarray(nonceBytes), utf8(kind))
}

function wrappingKey(cipher: Cipher, outerKey: Uint8Array): Uint8Array {
  return cipher.deriveKey(outerKey, 'holdfast object keys')
}
