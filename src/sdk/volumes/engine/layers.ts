/** Reads layers. A layer's index is loaded on first use, and stays in a cache that all volumes of a client share. */

import { Semaphore } from '../../../base/async/semaphore.ts'
import { emptyBytes } from '../../../base/bytes.ts'
import { decodeIndex, indexBytesOf, type Layout } from '../../../core/volume/format.ts'
import { limits } from '../../../model/limits.ts'
import { pieceMemory } from '../../../wire/byte-pool.ts'
import type { PageCheck } from '../../../core/volume/page-check.ts'
import type { CachedRead } from '../cache/read-cache.ts'
import type { DataObject, ObjectPort, RangeReader } from '../object-port.ts'

/** Pieces that lie closer than a checksum block are read together, because the block is transferred anyway. */
const gapBytesMax = limits.blockBytes
/** Limits what a read of sparse pieces transfers at once. */
const rangeBytesMax = 4 * 1024 * 1024
const rangesAtOnce = 4
const loadsAtOnce = 16
/** The memory of an opened object and its chunk locations. */
const openedBytes = 8 * 1024

/** An immutable object with the writes of one region up to `sequence`, above the layers before it. */
export interface Layer extends DataObject {
  readonly sequence: number
  /** The range around its extents, once the index was read. It outlasts an eviction. */
  span?: { readonly start: number; readonly end: number } | undefined
  /** The other fields belong to the caches. */
  layout?: Layout | undefined
  loading?: Promise<Layout> | undefined
  reader?: Promise<RangeReader> | undefined
  /** By their position. */
  blocks?: Map<number, CachedRead>
  sums?: CachedRead | undefined
  smallReads?: number
  isUsed?: boolean
  isRetired?: boolean
}

/** `length` bytes at `position` of an object, wanted at `at` of a buffer. */
export interface Piece {
  readonly position: number
  readonly length: number
  readonly at: number
}

/** Evicts by second chance, because reordering a list would cost more than the lookup that a read makes in each layer. */
export class IndexCache {
  readonly #bytesMax: number
  readonly #layers = new Map<Layer, number>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  add(layer: Layer, layout: Layout): void {
    if (layer.isRetired === true || this.#layers.has(layer)) return
    const bytes = openedBytes + layout.extents.memoryBytes
    layer.layout = layout
    this.#layers.set(layer, bytes)
    this.#bytes += bytes
    for (const [oldest, itsBytes] of this.#layers) {
      if (this.#bytes <= this.#bytesMax) return
      if (oldest.isUsed === true) {
        oldest.isUsed = false
        this.#layers.delete(oldest)
        this.#layers.set(oldest, itsBytes)
      } else this.#evict(oldest)
    }
  }

  /** The layer was deleted, or its volume closed. */
  retire(layer: Layer): void {
    layer.isRetired = true
    layer.sums?.drop()
    for (const block of layer.blocks?.values() ?? []) block.drop()
    this.#evict(layer)
  }

  #evict(layer: Layer): void {
    this.#bytes -= this.#layers.get(layer) ?? 0
    this.#layers.delete(layer)
    layer.layout = undefined
    layer.reader = undefined
  }
}

export class LayerReader {
  readonly #objects: ObjectPort
  readonly #cache: IndexCache
  readonly #signal: AbortSignal
  readonly #loads = new Semaphore(loadsAtOnce)

  constructor(objects: ObjectPort, cache: IndexCache, signal: AbortSignal) {
    this.#objects = objects
    this.#cache = cache
    this.#signal = signal
  }

  load(layer: Layer): Promise<Layout> {
    if (layer.layout !== undefined) return Promise.resolve(layer.layout)
    return (layer.loading ??= this.#load(layer).finally(() => {
      layer.loading = undefined
    }))
  }

  async #load(layer: Layer): Promise<Layout> {
    const { key, size } = layer
    const release = await this.#loads.acquire()
    try {
      let bytes = size === 0 ? emptyBytes : await this.read(layer, 0, Math.min(size, limits.blockBytes))
      const indexBytes = indexBytesOf(key, bytes, size)
      if (indexBytes > bytes.length) bytes = await this.read(layer, 0, indexBytes)
      const layout = decodeIndex(key, bytes, size)
      const { extents } = layout
      if (extents.count > 0) layer.span = { start: extents.startAt(0), end: extents.endAt(extents.count - 1) }
      this.#cache.add(layer, layout)
      return layout
    } finally {
      release()
    }
  }

  async read(layer: Layer, from: number, to: number, pageCheck?: PageCheck): Promise<Uint8Array> {
    const reader = layer.reader ?? this.#objects.open(layer.key, this.#signal)
    // Only a cached layer keeps its reader, so that the cache bounds their memory too.
    if (layer.layout !== undefined) layer.reader = reader
    try {
      return await (await reader)(from, to, pageCheck)
    } catch (error) {
      layer.reader = undefined
      throw error
    }
  }
}

/** Copies what `bytes` hold of the pieces. They are the bytes of an object from position `start` on. */
export function copyPieces(bytes: Uint8Array, start: number, pieces: readonly Piece[], out: Uint8Array): void {
  for (const { position, length, at } of pieces) {
    const from = Math.max(position, start)
    const to = Math.min(position + length, start + bytes.length)
    if (from < to) out.set(bytes.subarray(from - start, to - start), at + from - position)
  }
}

/** Copies pieces of one object into `out`. The pieces are sorted by position. */
export async function readPieces(
  read: RangeReader,
  pieces: readonly Piece[],
  out: Uint8Array | Promise<Uint8Array>,
): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    while (next < pieces.length) {
      const first = next
      const from = (pieces[first] as Piece).position
      let to = from
      for (let piece = pieces[next]; piece !== undefined; piece = pieces[++next]) {
        if (next > first && (piece.position - to > gapBytesMax || to - from >= rangeBytesMax)) break
        to = piece.position + piece.length
      }
      const group = pieces.slice(first, next)
      const bytes = await read(from, to)
      copyPieces(bytes, from, group, await out)
      pieceMemory.giveBack(bytes)
    }
  }
  await Promise.all(Array.from({ length: Math.min(rangesAtOnce, pieces.length) }, work))
}
