/**
 * The encrypted bodies of MinIO's admin API. Their key is derived from the caller's secret.
 *
 * An envelope has a salt of 32 bytes, the number of a suite, a nonce of 8 bytes, and fragments of up to 16 KiB, each with
 * its tag. A fragment's number completes its nonce. Its associated data marks the last one, so none can be cut off.
 */

import { type CipherGCMTypes, createCipheriv, createDecipheriv } from 'node:crypto'
import type { Derivation } from '../../ports/compute/key-derivation.ts'
import { refuse } from './errors.ts'

export const saltBytes = 32
export const nonceBytes = 8
const headerBytes = saltBytes + 1 + nonceBytes
const fragmentBytes = 16 * 1024
const tagBytes = 16

export interface Suite {
  readonly id: number
  readonly derivation: Derivation
  readonly cipher: 'aes-256-gcm' | 'chacha20-poly1305'
}

const argon2id: Derivation = { kind: 'argon2id', passes: 1, memoryKiB: 64 * 1024, lanes: 4 }
/** Every client reads this one. minio-py lacks PBKDF2. */
export const usualSuite: Suite = { id: 0, derivation: argon2id, cipher: 'aes-256-gcm' }
export const suites: readonly Suite[] = [
  usualSuite,
  { id: 1, derivation: argon2id, cipher: 'chacha20-poly1305' },
  { id: 2, derivation: { kind: 'pbkdf2-sha256', iterations: 8192 }, cipher: 'aes-256-gcm' },
]

export interface EnvelopeKey {
  readonly suite: Suite
  readonly salt: Uint8Array
  readonly key: Uint8Array
}

function unreadable(why: string): never {
  return refuse('XMinioAdminConfigBadJSON', `The encrypted body ${why}.`)
}

/** What the key is derived from. It costs nothing, so a malformed body is refused before Argon2. */
export function readHeader(envelope: Uint8Array): Omit<EnvelopeKey, 'key'> {
  if (envelope.length < headerBytes + tagBytes) unreadable('is too short')
  const suite = suites[envelope[saltBytes] ?? -1] ?? unreadable('has an unknown cipher')
  return { suite, salt: envelope.subarray(0, saltBytes) }
}

/** Calls `use` for each piece of `bytes`, of which there is at least one. */
function mapFragments(
  { suite, key }: EnvelopeKey,
  nonce: Uint8Array,
  bytes: Uint8Array,
  pieceBytes: number,
  use: (piece: Uint8Array, cipher: [CipherGCMTypes, Uint8Array, Uint8Array], associated: Uint8Array) => Uint8Array[],
): Uint8Array[] {
  const cipherOf = (number: number): [CipherGCMTypes, Uint8Array, Uint8Array] => {
    const whole = Buffer.concat([nonce], nonceBytes + 4)
    whole.writeUInt32LE(number, nonceBytes)
    // Both ciphers have the same interface.
    return [suite.cipher as CipherGCMTypes, key, whole]
  }
  const first = createCipheriv(...cipherOf(0))
  first.final()
  const binding = first.getAuthTag()
  const count = Math.max(1, Math.ceil(bytes.length / pieceBytes))
  return Array.from({ length: count }, (_, at) => {
    const associated = Buffer.concat([Uint8Array.of(at === count - 1 ? 0x80 : 0), binding])
    return use(bytes.subarray(at * pieceBytes, (at + 1) * pieceBytes), cipherOf(at + 1), associated)
  }).flat()
}

export function seal(key: EnvelopeKey, nonce: Uint8Array, content: Uint8Array): Uint8Array {
  const fragments = mapFragments(key, nonce, content, fragmentBytes, (piece, parameters, associated) => {
    const cipher = createCipheriv(...parameters).setAAD(associated)
    return [cipher.update(piece), cipher.final(), cipher.getAuthTag()]
  })
  return Buffer.concat([key.salt, Uint8Array.of(key.suite.id), nonce, ...fragments])
}

export function open(key: EnvelopeKey, envelope: Uint8Array): Uint8Array {
  const [nonce, sealed] = [envelope.subarray(saltBytes + 1, headerBytes), envelope.subarray(headerBytes)]
  const pieces = mapFragments(key, nonce, sealed, fragmentBytes + tagBytes, (piece, parameters, associated) => {
    try {
      const decipher = createDecipheriv(...parameters, { authTagLength: tagBytes }).setAAD(associated)
      decipher.setAuthTag(piece.subarray(-tagBytes))
      return [decipher.update(piece.subarray(0, -tagBytes)), decipher.final()]
    } catch {
      return unreadable('was altered, or was not encrypted with the secret that signed the request')
    }
  })
  return Buffer.concat(pieces)
}
