/** Streams the output of a merge from its inputs. */

import { zeros } from '../../../core/volume/extents.ts'
import type { Layout } from '../../../core/volume/format.ts'
import type { MergePlan } from '../../../core/volume/merge-policy.ts'
import { IndexEncoder } from '../../../core/volume/page-sums.ts'
import { StoreError } from '../../../model/errors.ts'
import { allocateUninitialized } from '../../../wire/byte-pool.ts'
import { hasCode } from '../heads.ts'
import type { RangeReader } from '../object-port.ts'
import { type Layer, type LayerReader, type Piece, readPieces } from './layers.ts'
import type { EngineEnv } from './state.ts'

/** The output that a merge gathers at once. */
const windowBytes = 8 * 1024 * 1024
const inputsAtOnce = 4

export interface Input {
  readonly layout: Layout
  readonly read: RangeReader
}

/**
 * Yields the bytes of the merged layer. Page checksums come before their data, so the data is held until they are
 * computed. If the client has no memory for that, it reads the inputs twice.
 */
export async function* mergedBytes(
  { sum, mergeMemory }: EngineEnv,
  plan: MergePlan,
  inputs: readonly Input[],
): AsyncGenerator<Uint8Array> {
  const { pageSums, size } = plan.layout
  const index = new IndexEncoder(plan.layout, sum)
  const held: Uint8Array[] | undefined = pageSums !== undefined && mergeMemory.tryTake(size) ? [] : undefined
  try {
    if (pageSums !== undefined) {
      for await (const bytes of mergedData(plan, inputs)) {
        index.add(bytes)
        held?.push(bytes)
      }
    }
    yield index.finish()
    if (held === undefined) yield* mergedData(plan, inputs)
    else while (held.length > 0) yield held.shift() as Uint8Array
  } finally {
    if (held !== undefined) mergeMemory.release(size)
  }
}

/** Reads each input once, from start to end. */
async function* mergedData({ visible, layout }: MergePlan, inputs: readonly Input[]): AsyncGenerator<Uint8Array> {
  let index = 0
  let offset = 0
  for (let left = layout.size - layout.dataStart; left > 0; left -= windowBytes) {
    const out = allocateUninitialized(Math.min(left, windowBytes))
    const wanted = inputs.map((input) => ({ ...input, pieces: [] as Piece[] }))
    for (let at = 0; at < out.length;) {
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

export async function inputOf(reader: LayerReader, layer: Layer): Promise<Input> {
  return { layout: await reader.load(layer), read: (from, to) => reader.read(layer, from, to).catch(giveUp) }
}
