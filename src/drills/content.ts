/**
 * Derives object content from a seed. A drill can thus verify every byte without keeping the data or trusting a
 * checksum.
 */

/** The expected content of an object. Undefined means that it must not exist. */
export type Expected = { readonly seed: number; readonly length: number } | undefined

/** Uses xorshift, so the bytes neither repeat nor compress. */
export function contentOf(seed: number, length: number): Uint8Array {
  const words = new Uint32Array(Math.ceil(length / 4))
  let at = Math.imul(seed, 2_654_435_761) >>> 0 || 1
  for (let i = 0; i < words.length; i++) {
    at ^= at << 13
    at ^= at >>> 17
    at ^= at << 5
    words[i] = at
  }
  return new Uint8Array(words.buffer, 0, length)
}
