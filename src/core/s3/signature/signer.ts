/** The computations of SigV4 and SigV2, over hash functions that the caller supplies. */

import { utf8 } from '../../../base/bytes.ts'
import { type QueryPair, uriEncode } from '../request/uri.ts'

/** `latin1` for text that holds one byte in each character. */
export type TextEncoding = 'latin1' | 'utf8'

export interface RunningHash {
  update(data: Uint8Array): RunningHash
  update(data: string, encoding: TextEncoding): RunningHash
  digest(): Uint8Array
  digest(encoding: 'hex' | 'base64'): string
}

/** The part of node:crypto that signatures need. */
export interface Hashing {
  createHash(algorithm: 'sha256'): RunningHash
  /** Reads text as UTF-8. It needs no object that the garbage collector must finalize. */
  hash?(algorithm: 'sha256', data: string | Uint8Array, encoding?: 'hex' | 'binary'): string
  createHmac(algorithm: 'sha256' | 'sha1', key: Uint8Array | string): RunningHash
  timingSafeEqual(a: Uint8Array, b: Uint8Array): boolean
}

export const v4Algorithm = 'AWS4-HMAC-SHA256'
export const emptySha256 = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'
/** As many as a gateway caches access keys. */
const keysMax = 32_768
/** The client chooses the region in the scope. */
const nameLengthMax = 256
const blockBytes = 64
const hashBytes = 32
/** Enough for the string to sign of a request or a chunk. */
const shortTextBytes = 512
const encoder = new TextEncoder()

export class Signer {
  readonly hashing: Hashing
  /** By scope and secret. Deriving a key takes four HMACs, and a client uses it for a day. */
  readonly #keys = new Map<string, Uint8Array>()
  /** The inputs of an HMAC's two hashes: the padded key, and then the text or the first hash. */
  readonly #inner = new Uint8Array(blockBytes + shortTextBytes)
  readonly #outer = new Uint8Array(blockBytes + hashBytes)
  readonly #text = this.#inner.subarray(blockBytes)
  #paddedKey: Uint8Array | undefined

  constructor(hashing: Hashing) {
    this.hashing = hashing
  }

  /** `scope` is `DATE/REGION/s3/aws4_request`. */
  key(secret: string, scope: string): Uint8Array {
    const name = `${scope}/${secret}`
    const known = this.#keys.get(name)
    if (known !== undefined) return known
    let key = utf8(`AWS4${secret}`)
    for (const part of scope.split('/')) key = this.hashing.createHmac('sha256', key).update(part, 'utf8').digest()
    if (this.#keys.size >= keysMax) this.#keys.clear()
    if (name.length <= nameLengthMax) this.#keys.set(name, key)
    return key
  }

  sha256(text: string, encoding: TextEncoding = 'latin1'): string {
    const isUtf8 = encoding === 'utf8' || !/[\u0080-\uffff]/.test(text)
    if (isUtf8 && this.hashing.hash !== undefined) return this.hashing.hash('sha256', text)
    return this.hashing.createHash('sha256').update(text, encoding).digest('hex')
  }

  /** RFC 2104, with a result of `key`. Two one-shot hashes cost less than creating and collecting an Hmac object. */
  signV4(key: Uint8Array, text: string): string {
    const { hashing } = this
    const { read, written } = encoder.encodeInto(text, this.#text)
    if (hashing.hash === undefined || read < text.length) {
      return hashing.createHmac('sha256', key).update(text, 'utf8').digest('hex')
    }
    if (key !== this.#paddedKey) this.#pad(key)
    const first = hashing.hash('sha256', this.#inner.subarray(0, blockBytes + written), 'binary')
    for (let at = 0; at < hashBytes; at++) this.#outer[blockBytes + at] = first.charCodeAt(at)
    return hashing.hash('sha256', this.#outer)
  }

  #pad(key: Uint8Array): void {
    this.#paddedKey = key
    for (let at = 0; at < blockBytes; at++) {
      const byte = at < key.length ? (key[at] as number) : 0
      this.#inner[at] = byte ^ 0x36
      this.#outer[at] = byte ^ 0x5c
    }
  }

  signV2(secret: string, text: string, encoding: TextEncoding): string {
    return this.hashing.createHmac('sha1', secret).update(text, encoding).digest('base64')
  }

  /** Compares in constant time. */
  matches(expected: string, given: string): boolean {
    const [a, b] = [utf8(expected), utf8(given)]
    return a.length === b.length && this.hashing.timingSafeEqual(a, b)
  }
}

function compare(a: string, b: string): number {
  return a < b ? -1 : Number(a > b)
}

export function canonicalQuery(pairs: readonly QueryPair[], sortsValues = true): string {
  if (pairs.length === 0) return ''
  return pairs
    .map(([name, value]): QueryPair => [uriEncode(name), uriEncode(value)])
    .sort((a, b) => compare(a[0], b[0]) || (sortsValues ? compare(a[1], b[1]) : 0))
    .map(([name, value]) => `${name}=${value}`)
    .join('&')
}

/** The encodings to try. Node and Python clients send a header as Latin-1, but sign it as UTF-8. */
export function encodingsOf(text: string): readonly TextEncoding[] {
  return /[\u0080-\u00ff]/.test(text) ? ['latin1', 'utf8'] : ['latin1']
}
