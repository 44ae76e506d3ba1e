/** Raw DEFLATE (RFC 1951). */
export interface Compressor {
  compress(bytes: Uint8Array): Promise<Uint8Array>
  /** Rejects with CORRUPT if the input is malformed or gives more than `bytesMax`. */
  expand(bytes: Uint8Array, bytesMax: number): Promise<Uint8Array>
}
