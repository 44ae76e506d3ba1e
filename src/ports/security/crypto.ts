/** An incremental hash. `digest` ends it. */
export interface Hash {
  update(data: Uint8Array): unknown
  digest(): Uint8Array
}

/** Cryptographic primitives. All are synchronous and deterministic: the caller takes nonces from `Entropy`. */
export interface Crypto {
  sha256(data: Uint8Array): Uint8Array
  /** Only for the ETags that S3 clients expect. */
  md5(): Hash
  /** HMAC-SHA-256. */
  hmac(key: Uint8Array, data: Uint8Array): Uint8Array
  /** Derives a 32-byte key for one purpose with HKDF-SHA-256. */
  deriveKey(key: Uint8Array, purpose: string): Uint8Array
  /** Compares in constant time. Only the lengths may leak. */
  equal(a: Uint8Array, b: Uint8Array): boolean
  /** AES-256-GCM with a 12-byte nonce. Returns the cipher text followed by the 16-byte tag. */
  encrypt(key: Uint8Array, nonce: Uint8Array, plain: Uint8Array, associated: Uint8Array): Uint8Array
  /** Undefined if the key is wrong or any input was changed. */
  decrypt(key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array, associated: Uint8Array): Uint8Array | undefined
}
