/** XXH64, the only hash of the data path. It detects accidental corruption, not tampering. */
export interface Hasher {
  /** XXH64 with seed 0 of `bytes`, written as 8 little-endian bytes into `out` at `at`. */
  sumInto(bytes: Uint8Array, out: Uint8Array, at: number): void
}
