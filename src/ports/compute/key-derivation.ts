/** Derives a key of 32 bytes from a password, off the main thread. */

export type Derivation =
  | { readonly kind: 'argon2id'; readonly passes: number; readonly memoryKiB: number; readonly lanes: number }
  | { readonly kind: 'pbkdf2-sha256'; readonly iterations: number }

/** Rejects with OVERLOADED if too many calls wait. */
export type DeriveKey = (
  how: Derivation,
  password: string,
  salt: Uint8Array,
  signal: AbortSignal,
) => Promise<Uint8Array>
