/**
 * Summarises the ids on a disk as a count and a CRC per span of ids. The node and the leader each compute digests, and
 * ids are listed only for spans that differ (proto/holdfast/v1/node.proto, DigestIds).
 */

import { crc32c } from '../../base/crc32c.ts'
import { type ChunkId, leaseSpan } from '../../model/ids.ts'

export interface SpanDigest {
  /** First id of the span. */
  readonly from: ChunkId
  readonly ids: number
  readonly crc: number
}

/** Takes ids in ascending order. */
export class SpanDigester {
  readonly #id = new DataView(new ArrayBuffer(8))
  readonly #bytes = new Uint8Array(this.#id.buffer)
  #open: { readonly from: ChunkId; ids: number; crc: number } | undefined

  /** Returns the previous span's digest if `id` starts a new span. */
  add(id: ChunkId): SpanDigest | undefined {
    const from = id - (id % leaseSpan)
    const ended = this.#open?.from === from ? undefined : this.#open
    if (this.#open?.from !== from) this.#open = { from, ids: 0, crc: 0 }
    this.#id.setUint32(0, id % 2 ** 32, true)
    this.#id.setUint32(4, Math.floor(id / 2 ** 32), true)
    this.#open.ids++
    this.#open.crc = crc32c(this.#bytes, this.#open.crc)
    return ended
  }

  /** The last span; undefined when there was no id. */
  end(): SpanDigest | undefined {
    const last = this.#open
    this.#open = undefined
    return last
  }
}
