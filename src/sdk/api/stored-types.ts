/** The public types of an opened object. */

import type { ObjectEntry } from './put-types.ts'

export interface StreamOptions {
  /**
   * Reuses buffers: each piece is valid only until the reader asks for the next. This avoids most garbage collection in
   * large reads. Use it when each piece is fully consumed before the next is requested.
   */
  readonly lend?: boolean | undefined
  /**
   * The cluster keeps the data of a stream, even if its object is replaced or deleted, until no piece was taken for this
   * long. Default 15 minutes.
   */
  readonly idleMs?: number | undefined
}

/** An opened object. Every byte is verified against its checksum before it is returned. */
export interface StoredObject extends ObjectEntry {
  readonly metadata: Readonly<Record<string, string>>
  /** Bytes that `stream` yields: the object's size, or the length of the range. */
  readonly length: number
  /** The bytes in order, read ahead in bounded memory. Leaving the loop stops the read. Can be called again. */
  stream(options?: StreamOptions): AsyncGenerator<Uint8Array, void, void>
  /** All bytes at once. */
  bytes(): Promise<Uint8Array>
  /** All bytes as UTF-8 text. */
  text(): Promise<string>
}
