/** The arithmetic of erasure coding, over GF(256) with the polynomial 0x11d. */
export interface ErasureKernel {
  /**
   * Adds `factors[i] * sources[i]` to `target`, byte by byte, for every source. A source that is shorter than the
   * target counts as padded with zeros. The bytes of a longer one beyond the target's end are ignored.
   */
  addProducts(target: Uint8Array, sources: readonly Uint8Array[], factors: ArrayLike<number>): void
}
