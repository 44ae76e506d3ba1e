/**
 * The page checksums of a layer. With them a small read verifies its own pages instead of a whole block. They are part
 * of the layer, so they are themselves verified against its manifest.
 */

import { type Sum, sumBytes } from '../chunk/sums.ts'
import { encodeIndex, type Layout, pageSumsAt, pageSumsEnd } from './format.ts'

export const pageSumsVersion = 4
/** With pages of 4 KiB, a block is the unit that the SDK verifies. */
export const pagesPerBlock = 16
/** From this size on, the data starts at a block boundary, so that an aligned read moves no extra block. */
const alignFromBlocks = 128

/** Makes room for page checksums before the data, unless the data is less than a block. */
export function withPageSums(layout: Layout, pageBytes: number): Layout {
  const dataBytes = layout.size - layout.dataStart
  const blockBytes = pagesPerBlock * pageBytes
  if (dataBytes < blockBytes) return layout
  const pageSums = { pageBytes, position: pageSumsAt(layout.extents.count) }
  const alignBytes = dataBytes < alignFromBlocks * blockBytes ? pageBytes : blockBytes
  const dataStart = Math.ceil(pageSumsEnd(pageSums, dataBytes) / alignBytes) * alignBytes
  return { extents: layout.extents, dataStart, size: dataStart + dataBytes, pageSums }
}

/** Builds the bytes before the data. It must be given all data in order, in pieces of any length. */
export class IndexEncoder {
  readonly #sum: Sum
  readonly #index: Uint8Array
  /** Gathers a page that spans pieces. It is empty if the layout has no page checksums. */
  readonly #page: Uint8Array
  #gathered = 0
  #at: number

  constructor(layout: Layout, sum: Sum) {
    this.#sum = sum
    this.#index = encodeIndex(layout)
    this.#page = new Uint8Array(layout.pageSums?.pageBytes ?? 0)
    this.#at = layout.pageSums?.position ?? 0
  }

  add(bytes: Uint8Array): void {
    const pageBytes = this.#page.length
    for (let from = 0; pageBytes > 0 && from < bytes.length;) {
      const part = bytes.subarray(from, from + pageBytes - this.#gathered)
      from += part.length
      if (part.length === pageBytes) this.#addPage(part)
      else {
        this.#page.set(part, this.#gathered)
        this.#gathered += part.length
        if (this.#gathered === pageBytes) this.#addPage(this.#page)
      }
    }
  }

  finish(): Uint8Array {
    if (this.#gathered > 0) this.#addPage(this.#page.subarray(0, this.#gathered))
    return this.#index
  }

  #addPage(page: Uint8Array): void {
    this.#sum(page, this.#index, this.#at)
    this.#at += sumBytes
    this.#gathered = 0
  }
}
