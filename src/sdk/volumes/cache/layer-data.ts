/**
 * Reads the data of layers for requests. A small request fetches only its pages if it can verify them. Other small pieces
 * move whole blocks, which are then cached. Layers are immutable, so no write makes a cached block stale.
 */

import { type Sum, sumBytes } from '../../../core/chunk/sums.ts'
import { type Layout, type PageSums, pageSumsEnd } from '../../../core/volume/format.ts'
import { pagesPerBlock } from '../../../core/volume/page-sums.ts'
import { pieceMemory } from '../../../wire/byte-pool.ts'
import { copyPieces, type Layer, type LayerReader, type Piece, readPieces } from '../engine/layers.ts'
import type { VolumeTuning } from '../engine/tuning.ts'
import type { CachedRead, ReadCache } from './read-cache.ts'

export interface CacheEnv {
  readonly tuning: VolumeTuning
  readonly sum: Sum
  /** Blocks and read-ahead. */
  readonly dataCache: ReadCache
  readonly sumCache: ReadCache
}

/** What a request needs of one layer. There is at least one piece, and they are sorted by position. */
export interface LayerPieces {
  readonly layer: Layer
  readonly layout: Layout
  readonly pieces: readonly Piece[]
}

export class LayerData {
  readonly #env: CacheEnv
  readonly #reader: LayerReader
  readonly #blockBytes: number

  constructor(env: CacheEnv, reader: LayerReader) {
    this.#env = env
    this.#reader = reader
    this.#blockBytes = pagesPerBlock * env.tuning.pageBytes
  }

  /**
   * Returns `length` bytes with the pieces in their places. The other bytes are zeros if `hasHoles`, and arbitrary
   * otherwise. The last user of the result may return it to `pieceMemory`.
   */
  gather(sources: readonly LayerPieces[], length: number, hasHoles: boolean): Promise<Uint8Array> {
    const isSmall = length < this.#blockBytes
    const base = hasHoles ? undefined : sources.find((source) => canBeBase(source, length))
    const filled = base && this.#readBase(base, length, isSmall)
    if (filled !== undefined && sources.length === 1) return filled
    const out = filled ?? Promise.resolve(pieceMemory.take(length).fill(0, 0, hasHoles ? length : 0))
    const others = sources.filter((source) => filled === undefined || source !== base)
    const copies = others.map((source) => this.#copy(source, out, isSmall && source !== base))
    return Promise.all([out, ...copies]).then(([bytes]) => bytes)
  }

  /** Undefined if the range should come from cached blocks. */
  #readBase(source: LayerPieces, length: number, isSmall: boolean): Promise<Uint8Array> | undefined {
    const { position, at } = source.pieces[0] as Piece
    const from = position - at
    return isSmall ? this.#readPages(source, from, from + length) : this.#reader.read(source.layer, from, from + length)
  }

  async #copy(source: LayerPieces, out: Promise<Uint8Array>, triesPages: boolean): Promise<void> {
    const { layer, pieces } = source
    const blockBytes = this.#blockBytes
    const last = pieces.at(-1) as Piece
    const [from, to] = [(pieces[0] as Piece).position, last.position + last.length]
    if (to - from > 2 * blockBytes) return readPieces((start, end) => this.#reader.read(layer, start, end), pieces, out)
    const pages = triesPages ? this.#readPages(source, from, to) : undefined
    if (pages !== undefined) return copyPieces(await pages, from, pieces, await out)
    const copies: Promise<void>[] = []
    for (let start = from - (from % blockBytes); start < to; start += blockBytes) {
      copies.push(this.#block(layer, start).use(async (bytes) => copyPieces(bytes, start, pieces, await out)))
    }
    await Promise.all(copies)
  }

  #block(layer: Layer, start: number): CachedRead {
    const { dataCache } = this.#env
    const blocks = (layer.blocks ??= new Map<number, CachedRead>())
    let block = blocks.get(start)
    if (block === undefined) {
      const end = Math.min(layer.size, start + this.#blockBytes)
      block = dataCache.add(end - start, this.#reader.read(layer, start, end), () => blocks.delete(start))
      blocks.set(start, block)
    } else dataCache.touch(block)
    return block
  }

  /** Undefined if the range starts in a cached block, or the page checksums are not in memory. */
  #readPages(source: LayerPieces, from: number, to: number): Promise<Uint8Array> | undefined {
    const { layer } = source
    const { pageSums, dataStart, size } = source.layout
    if (pageSums === undefined || layer.blocks?.has(from - (from % this.#blockBytes)) === true) return undefined
    const sums = this.#sums(source, pageSums)
    if (sums === undefined) return undefined
    const { pageBytes } = pageSums
    const first = Math.floor((from - dataStart) / pageBytes)
    const after = Math.ceil((to - dataStart) / pageBytes)
    // A copy, because the cache may reuse its buffer during the read.
    const expected = new Uint8Array(sums.subarray(sumBytes * first, sumBytes * after))
    const start = dataStart + first * pageBytes
    const end = Math.min(size, dataStart + after * pageBytes)
    const pages = this.#reader.read(layer, start, end, { pageBytes, sums: expected })
    return end - start === to - from ? pages : pages.then((bytes) => bytes.subarray(from - start, to - start))
  }

  /** No request waits for the checksums. They load in the background. */
  #sums({ layer, layout }: LayerPieces, pageSums: PageSums): Uint8Array | undefined {
    const { sumCache, tuning } = this.#env
    layer.smallReads = (layer.smallReads ?? 0) + 1
    if (layer.sums !== undefined) sumCache.touch(layer.sums)
    else if (layer.smallReads >= tuning.readsBeforeSums && sumCache.mayPrefetch) {
      const [from, to] = [pageSums.position, pageSumsEnd(pageSums, layout.size - layout.dataStart)]
      layer.sums = sumCache.add(to - from, this.#reader.read(layer, from, to), () => {
        layer.sums = undefined
        layer.smallReads = 0
      })
    }
    return layer.sums?.bytes
  }
}

/** True if one range of the layer has most of the request in the right places. Its buffer then becomes the result. */
function canBeBase({ layout, pieces }: LayerPieces, length: number): boolean {
  const first = pieces[0] as Piece
  const from = first.position - first.at
  if (from < layout.dataStart || from + length > layout.size) return false
  return pieces.every(({ position, at }) => position - at === from) && 2 * lengthOf(pieces) > length
}

export function lengthOf(pieces: readonly Piece[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0)
}
