/** Merges the layers of a region. One commit puts the result and deletes the inputs. */

import { Semaphore } from '../../../base/async/semaphore.ts'
import { concatBytes } from '../../../base/bytes.ts'
import { zeros } from '../../../core/volume/extents.ts'
import { encodeIndex, type Layout } from '../../../core/volume/format.ts'
import { layoutOf } from '../../../core/volume/memory-table.ts'
import {
  hiddenLayers,
  mergeLayersMax,
  type MergePlan,
  planMerge,
  smallLayerRun,
  wasteFactors,
} from '../../../core/volume/merge-policy.ts'
import { StoreError } from '../../../model/errors.ts'
import { allocateUninitialized } from '../../../wire/byte-pool.ts'
import { changesMax, type Fence } from '../fence.ts'
import { hasCode } from '../heads.ts'
import type { RangeReader } from '../object-port.ts'
import { type Layer, type Piece, readPieces } from './layers.ts'
import type { FrozenTable, Region } from './region.ts'
import type { LogRecord, VolumeState } from './state.ts'

/** The output that a merge gathers at once. */
const windowBytes = 8 * 1024 * 1024
const inputsAtOnce = 4
const mergesAtOnce = 2

interface Input {
  readonly layout: Layout
  readonly read: RangeReader
}

/** Yields the bytes of the merged layer. It reads each input once, from start to end. */
async function* mergedBytes({ visible, layout }: MergePlan, inputs: readonly Input[]): AsyncGenerator<Uint8Array> {
  yield encodeIndex(layout)
  let index = 0
  let offset = 0
  for (let left = layout.size - layout.dataStart; left > 0; left -= windowBytes) {
    const out = allocateUninitialized(Math.min(left, windowBytes))
    const wanted = inputs.map((input) => ({ ...input, pieces: [] as Piece[] }))
    for (let at = 0; at < out.length; ) {
      offset = Math.max(offset, visible.startAt(index))
      const position = visible.positionAt(index, offset)
      const length = position === zeros ? 0 : Math.min(visible.endAt(index) - offset, out.length - at)
      const input = wanted[visible.sourceAt(index)] as (typeof wanted)[number]
      if (length > 0) input.pieces.push({ position: input.layout.dataStart + position, length, at })
      at += length
      offset += length
      if (length === 0 || offset === visible.endAt(index)) index++
    }
    const work = async (): Promise<void> => {
      for (let input = wanted.pop(); input !== undefined; input = wanted.pop()) {
        await readPieces(input.read, input.pieces, out)
      }
    }
    await Promise.all(Array.from({ length: inputsAtOnce }, work))
    yield out
  }
}

/** A merge does not wait for nodes that are down, because spills may be waiting for the merge. */
function giveUp(error: unknown): never {
  throw hasCode(error, 'DATA_LOST') ? new StoreError(error.code, error.message, { cause: error }) : error
}

function tableInput({ table }: FrozenTable): Input {
  const data = concatBytes(table.extents.flatMap(({ bytes }) => bytes ?? []))
  const layout = { ...layoutOf(table.extents), dataStart: 0 }
  return { layout, read: (from, to) => Promise.resolve(data.subarray(from, to)) }
}

export class Merges {
  readonly #state: VolumeState
  readonly #fence: Fence
  readonly #slots = new Semaphore(mergesAtOnce)

  constructor(state: VolumeState, fence: Fence) {
    this.#state = state
    this.#fence = fence
  }

  /** True if merges have fallen so far behind that the region's next spill should wait for them. */
  isOverdue(region: Region): boolean {
    const allowedBytes = (wasteFactors.busy + 1) * Math.max(region.liveBytes, this.#state.env.tuning.spillBytes)
    return region.layers.length >= mergeLayersMax || region.storedBytes > allowedBytes
  }

  /** Merges until the region has few layers and stores at most `factor` times its live bytes. */
  compact(region: Region, factor: number): Promise<void> {
    return region.merging.run(async () => {
      for (let isDone = false; !isDone; ) isDone = !(await this.#inSlot(() => this.#step(region, factor)))
    })
  }

  async #inSlot<T>(work: () => Promise<T>): Promise<T> {
    const release = await this.#slots.acquire()
    try {
      return await work()
    } finally {
      release()
    }
  }

  /** Returns false if there was nothing to do. */
  async #step(region: Region, factor: number): Promise<boolean> {
    const { layers, storedBytes } = region
    const [oldest] = layers
    if (oldest === undefined) return false
    if (layers.length === 1 && storedBytes === 0) {
      if (this.#hasRecordsBefore(oldest.sequence)) return false
      await this.#delete(region, layers)
      return true
    }
    const isWasteful = storedBytes === 0 || storedBytes > factor * region.liveBytes
    if (isWasteful && layers.length <= mergeLayersMax && (await this.#reclaim(region, factor))) return true
    const sizes = layers.map(({ size }) => size)
    const run = smallLayerRun(sizes, this.#state.env.tuning.spillBytes / 2)
    if (run === undefined) return false
    const merged = layers.slice(run.from, run.to)
    const inputs = await this.#inputs(merged)
    await this.#commit(region, merged, inputs, planOf(inputs, run.from === 0))
    return true
  }

  /** Measures the region's live bytes, and frees space if that pays. Only committed layers count as hiding others. */
  async #reclaim(region: Region, factor: number): Promise<boolean> {
    const { layers, storedBytes, trimmedBytes } = region
    const inputs = await this.#inputs(layers)
    const plan = planOf(inputs, true)
    region.liveBytes = Math.max(0, plan.layout.size - (region.trimmedBytes - trimmedBytes))
    const hidden = hiddenLayers(plan, layers.length).map((index) => layers[index] as Layer)
    if (hidden.length > 0) await this.#delete(region, hidden)
    else if (storedBytes > factor * plan.layout.size) await this.#commit(region, layers, inputs, plan)
    else return false
    return true
  }

  /**
   * Rewrites the region together with its frozen tables, and deletes the log records that this covers. The commit shrinks the
   * volume if enough was trimmed, so a quota allows it where it refuses even the smallest new layer.
   */
  absorbFrozen(region: Region): Promise<void> {
    const absorb = async (): Promise<void> => {
      const { layers } = region
      const frozen = [...region.frozen]
      const { sequence } = frozen.at(-1) as FrozenTable
      const inputs = [...(await this.#inputs(layers)), ...frozen.map(tableInput)]
      const records = [...this.#state.log]
        .filter(({ uncovered, isCommitted }) => isCommitted && uncovered.size === 1 && uncovered.has(region))
        .filter((record) => record.sequence < sequence)
        .sort((a, b) => b.size - a.size)
        .slice(0, Math.max(0, changesMax - 1 - layers.length))
      await this.#commit(region, layers, inputs, planOf(inputs, true), { sequence, records })
    }
    return region.merging.run(() => this.#inSlot(absorb))
  }

  #inputs(layers: readonly Layer[]): Promise<Input[]> {
    const { reader } = this.#state
    this.#fence.checkNotHeld()
    return Promise.all(
      layers.map(async (layer) => ({
        layout: await reader.load(layer),
        read: (from: number, to: number) => reader.read(layer, from, to).catch(giveUp),
      })),
    )
  }

  /** An empty result is stored too. Its sequence must hide older log records for as long as there are any. */
  #commit(
    region: Region,
    layers: readonly Layer[],
    inputs: readonly Input[],
    plan: MergePlan,
    absorbed?: { readonly sequence: number; readonly records: readonly LogRecord[] },
  ): Promise<void> {
    const state = this.#state
    const sequence = absorbed?.sequence ?? (layers.at(-1) as Layer).sequence
    const output: Layer = { key: state.newKey({ region: region.number, sequence }), size: plan.layout.size, sequence }
    return this.#fence.commit({
      puts: [{ ...output, body: () => mergedBytes(plan, inputs) }],
      deletes: [...layers, ...(absorbed?.records ?? [])],
      applied: () => {
        state.replaceLayers(region, layers, output)
        if (absorbed === undefined) return
        state.spilled(region, sequence)
        for (const record of absorbed.records) state.log.delete(record)
      },
    })
  }

  #delete(region: Region, layers: readonly Layer[]): Promise<void> {
    return this.#fence.commit({ deletes: layers, applied: () => this.#state.replaceLayers(region, layers) })
  }

  #hasRecordsBefore(sequence: number): boolean {
    return [...this.#state.log].some((record) => record.sequence < sequence)
  }
}

function planOf(inputs: readonly Input[], includesOldest: boolean): MergePlan {
  const lists = inputs.map(({ layout }) => layout.extents)
  return planMerge(lists, includesOldest)
}
