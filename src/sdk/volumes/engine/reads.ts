/** Reads a volume: first the memory tables, then the layers from the newest. What none of them holds is zeros. */

import { cover, type Gaps, zeros } from '../../../core/volume/extents.ts'
import { partOf, type TableExtent } from '../../../core/volume/memory-table.ts'
import { StoreError } from '../../../model/errors.ts'
import type { VolumeExtent } from '../../api/volume-types.ts'
import { throwIfAborted } from '../../call/scope.ts'
import { LayerData, type LayerPieces, lengthOf } from '../cache/layer-data.ts'
import type { Fence } from '../fence.ts'
import { hasCode } from '../heads.ts'
import type { Layer, Piece } from './layers.ts'
import type { VolumeState } from './state.ts'

/** Bounds the work of one call of `extents`. */
const mappedRegionsMax = 4
const firstWindowBytes = 1024 * 1024

/** Where the data of a range is. */
interface Sources {
  readonly memory: TableExtent[]
  readonly layers: LayerPieces[]
}

/** One attempt of a read, and the layers that it depends on. */
type Attempt<T> = (used: Layer[]) => Promise<T>

export class Reads {
  readonly #state: VolumeState
  readonly #data: LayerData
  /** A snapshot has none. */
  readonly #fence: Fence | undefined

  constructor(state: VolumeState, fence: Fence | undefined) {
    this.#state = state
    this.#data = new LayerData(state.env, state.reader)
    this.#fence = fence
  }

  read(start: number, end: number): Promise<Uint8Array> {
    const { readAhead } = this.#state
    return this.#despiteMerges((used) => readAhead.read(start, end, (from, to) => this.#fetch(from, to, used)))
  }

  async #fetch(start: number, end: number, used: Layer[]): Promise<Uint8Array> {
    const { memory, layers } = await this.#locate(start, end, used)
    let holeBytes = end - start
    for (const extent of memory) holeBytes -= extent.end - extent.start
    for (const { pieces } of layers) holeBytes -= lengthOf(pieces)
    const out = await this.#data.gather(layers, end - start, holeBytes > 0)
    for (const { start: from, bytes } of memory) out.set(bytes as Uint8Array, from - start)
    return out
  }

  /** Maps growing windows until data and a hole meet. QEMU uses one extent of each call, so more would be wasted. */
  async extents(start: number, wantedEnd: number): Promise<VolumeExtent[]> {
    let end = start
    let regions = 0
    this.#state.split(start, wantedEnd, (number, _, to) => {
      if (this.#state.regions.get(number)?.isEmpty === false) regions++
      if (regions <= mappedRegionsMax) end = to
    })
    const extents: VolumeExtent[] = []
    let offset = start
    const add = (to: number, isData: boolean): void => {
      if (to === offset) return
      const from = extents.at(-1)?.isData === isData ? (extents.pop() as VolumeExtent).offset : offset
      extents.push({ offset: from, length: to - from, isData })
      offset = to
    }
    for (let bytes = firstWindowBytes; offset < end && extents.length < 2; bytes *= 2) {
      const to = Math.min(end, offset + bytes)
      for (const range of await this.#dataRanges(offset, to)) {
        add(range.start, false)
        add(range.end, true)
      }
      add(to, false)
    }
    return extents
  }

  async #dataRanges(start: number, end: number): Promise<{ start: number; end: number }[]> {
    const { memory, layers } = await this.#despiteMerges((used) => this.#locate(start, end, used))
    const stored = layers.flatMap(({ pieces }) =>
      pieces.map(({ at, length }) => ({ start: start + at, end: start + at + length })),
    )
    return [...memory, ...stored].sort((a, b) => a.start - b.start)
  }

  /** Starts again on the new layers if a merge has deleted one that the attempt used. */
  async #despiteMerges<T>(attempt: Attempt<T>): Promise<T> {
    for (;;) {
      if (this.#fence?.isConfirmed === false) await this.#fence.confirm()
      throwIfAborted(this.#state.signal)
      const used: Layer[] = []
      try {
        return await attempt(used)
      } catch (error) {
        // The merge may be committed and not yet applied in memory.
        await this.#fence?.confirm()
        throwIfAborted(this.#state.signal)
        if (used.some((layer) => layer.isRetired === true)) continue
        if (!hasCode(error, 'NOT_FOUND') && !hasCode(error, 'CHANGED')) throw error
        const why = 'one of its objects is missing, so it was deleted or is damaged'
        throw new StoreError('DATA_LOST', `read volume ${this.#state.name}: ${why}`, { cause: error })
      }
    }
  }

  async #locate(start: number, end: number, used: Layer[]): Promise<Sources> {
    const sources: Sources = { memory: [], layers: [] }
    const stacks: { gaps: Gaps; layers: readonly Layer[] }[] = []
    // Tables and lists of layers are taken at one instant, because a spill moves data from one to the other.
    this.#state.split(start, end, (number, regionFrom, regionTo) => {
      const region = this.#state.regions.get(number)
      if (region === undefined) return
      let gaps: Gaps = [regionFrom, regionTo]
      for (const table of region.tables) {
        gaps = cover(table, gaps, (index, from, to) => {
          const extent = table.extents[index] as TableExtent
          table.slabs.isShared = true
          if (extent.bytes !== undefined) sources.memory.push(partOf(extent, from, to))
        })
      }
      const mayHold = ({ span }: Layer): boolean => span === undefined || (span.start < end && span.end > start)
      stacks.push({ gaps, layers: region.layers.filter(mayHold) })
    })
    for (const stack of stacks) {
      let { gaps } = stack
      for (let depth = stack.layers.length - 1; depth >= 0 && gaps.length > 0; depth--) {
        const layer = stack.layers[depth] as Layer
        used.push(layer)
        layer.isUsed = true
        if (layer.layout === undefined) this.#prefetch(stack.layers.slice(0, depth))
        const layout = layer.layout ?? (await this.#state.reader.load(layer))
        const { extents, dataStart } = layout
        const pieces: Piece[] = []
        gaps = cover(extents, gaps, (index, from, to) => {
          const position = extents.positionAt(index, from)
          if (position !== zeros) pieces.push({ position: dataStart + position, length: to - from, at: from - start })
        })
        if (pieces.length > 0) sources.layers.push({ layer, layout, pieces })
      }
    }
    return sources
  }

  /** Loads the next indexes together instead of one by one. A failure matters only to a read that needs that layer. */
  #prefetch(older: readonly Layer[]): void {
    for (const layer of older.slice(-15)) this.#state.reader.load(layer).catch(() => undefined)
  }
}
