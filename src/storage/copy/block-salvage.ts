/**
 * Makes an intact copy of a chunk of which the sources have only bad ones, out of the blocks that are good in any of these.
 *
 * One block is asked for at a time, of the first source that has it intact, in quarantine or not. The sums and the root are those of the order,
 * and the engine checks every block against them before it stores anything, as of any copy.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'
import { type CopyOrder, checkSums, late, quietMs } from './copy-order.ts'
import type { ChunkWriter, DiskEngine } from '../types.ts'

interface Place {
  readonly disk: number
  readonly address: string
}

interface Block {
  readonly begin: holdfast.v1.GetBegin
  readonly data: Uint8Array
}

/** Ranges that an error names. */
const rangesMax = 8

/**
 * Resolves when the chunk is durable; with false when no source has anything of it. Rejects with CORRUPT, which says what is good nowhere, or with
 * an error of this disk.
 */
export async function copyGoodBlocks(
  { env, engine }: { readonly env: Env; readonly engine: DiskEngine },
  order: CopyOrder,
  signal: AbortSignal,
): Promise<boolean> {
  const { chunk, length, root, replace, sources } = order
  const places = new Set(sources.flatMap(({ disk, addresses }) => addresses.map((address) => ({ disk, address }))))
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

/** The block at `at`; undefined when none of `places` has it intact. Those that have nothing of the chunk, or do not answer, are taken out. */
async function readBlock(
  env: Env,
  order: CopyOrder,
  places: Set<Place>,
  at: number,
  signal: AbortSignal,
): Promise<Block | undefined> {
  const length = Math.min(limits.blockBytes, order.length - at)
  for (const place of places) {
    const request = { id: order.chunk, offset: at, length, disk: place.disk, repair: true, damaged: true }
    const options = { timeoutMs: quietMs, signal }
    try {
      const { begin, data } = await env.net.call(place.address, storageMethods.getChunk, request, options)
      if (!begin) throw new StoreError('INVALID_ARGUMENT', 'the source does not say what its bytes are')
      checkSums(env, order, begin, at, length)
      return { begin, data }
    } catch (error) {
      if (signal.aborted) throw late(order)
      // Its other blocks may be good.
      if (asStoreError(error, 'read a block').code !== 'CORRUPT') places.delete(place)
    }
  }
  return undefined
}

/** The bytes of blocks that begin at `starts`, which rise, in words. */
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
