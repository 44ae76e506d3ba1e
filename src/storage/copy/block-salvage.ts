/**
 * Assembles an intact replica from the good blocks of several corrupt ones. Each block comes from the first source that
 * has it intact, quarantined or not. As with any copy, the engine verifies every block against the command's root.
 */

import { emptyBytes } from '../../base/bytes.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'
import {
  type CopyOrder,
  checkSums,
  deadlineError,
  type Place,
  placesOf,
  sourceTimeoutMs,
  type WantedChunk,
} from './copy-order.ts'
import type { ChunkWriter, DiskEngine } from '../types.ts'

interface Block {
  readonly begin: holdfast.v1.GetBegin
  readonly data: Uint8Array
}

/** Limit on the ranges listed in an error. */
const rangesMax = 8

/**
 * Resolves to true when the chunk is durable, or false if no source has any of it. Rejects with CORRUPT, listing the
 * unrecoverable ranges, or with an error of this disk.
 */
export async function salvageBlocks(
  { env, engine }: { readonly env: Env; readonly engine: DiskEngine },
  order: CopyOrder,
  signal: AbortSignal,
): Promise<boolean> {
  const { chunk, length, root, replace, sources } = order
  const places = new Set(placesOf(sources))
  const gone: number[] = []
  let writer: ChunkWriter | undefined
  try {
    for (let at = 0; at < length; at += limits.blockBytes) {
      const block = await readBlock(env, order, places, at, signal)
      if (places.size === 0) return false
      if (block === undefined) gone.push(at)
      if (block === undefined || gone.length > 0) continue
      const { blockSums } = block.begin
      writer ??= await engine.beginPut({ id: chunk, length, lease: 0, blockSums, root, replace }, signal)
      writer.write(block.data)
    }
    if (gone.length > 0) {
      const what = `no copy that can be read has ${rangesOf(gone, length)} intact`
      throw new StoreError('CORRUPT', `copy chunk ${formatChunkId(chunk)}: ${what}`)
    }
    await writer?.commit()
    return true
  } finally {
    // Does nothing after a commit.
    writer?.abort()
  }
}

/** The block at `at`, if any source has it intact. Removes sources that lack the chunk or do not answer. */
export async function readBlock(
  env: Env,
  order: WantedChunk,
  places: Set<Place>,
  at: number,
  signal: AbortSignal,
): Promise<Block | undefined> {
  const length = Math.min(limits.blockBytes, order.length - at)
  for (const place of places) {
    const { disk, capability = emptyBytes } = place.source
    const request = { id: order.chunk, offset: at, length, disk, repair: true, damaged: true, capability }
    const options = { timeoutMs: sourceTimeoutMs, signal }
    try {
      const { begin, data } = await env.net.call(place.address, storageMethods.getChunk, request, options)
      if (!begin) throw new StoreError('INVALID_ARGUMENT', 'the reply from the source has no chunk header')
      checkSums(env, order, begin, at, length)
      return { begin, data }
    } catch (error) {
      if (signal.aborted) throw deadlineError(order)
      // Its other blocks may be good.
      if (asStoreError(error, 'read a block').code !== 'CORRUPT') places.delete(place)
    }
  }
  return undefined
}

/** Formats the byte ranges of the blocks at the ascending offsets `starts`. */
function rangesOf(starts: readonly number[], length: number): string {
  const ranges: { from: number; to: number }[] = []
  for (const at of starts) {
    const to = Math.min(at + limits.blockBytes, length)
    const last = ranges.at(-1)
    if (last?.to === at) last.to = to
    else ranges.push({ from: at, to })
  }
  const named = ranges.slice(0, rangesMax).map(({ from, to }) => `${from} to ${to - 1}`)
  const more = ranges.length > rangesMax ? ` and ${ranges.length - rangesMax} more ranges` : ''
  return `bytes ${named.join(', ')}${more}`
}
