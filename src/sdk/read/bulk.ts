/** Reads many chunks by id, with one call to meta for each page of them. */

import { Semaphore } from '../../base/async/semaphore.ts'
import { equalBytes } from '../../base/bytes.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import { throwIfAborted, within } from '../call/scope.ts'
import type { BulkReads, WantedChunk } from './bulk-types.ts'
import { readChunk, type ReadDeps } from './chunk-read.ts'
import { type ChunksReply, locateAll } from './chunk-source.ts'
import type { LocatedChunk } from './read-failures.ts'

/** All of a client's bulk reads share these bytes, so that the disks' queues stay short for other clients. */
const flightBytesMax = 2 * limits.chunkBytesMax
/** Allows 128 reads at once. */
const weightMin = flightBytesMax / 128
/** The caller tries again later, so that a dead node does not hold up each of its chunks for long. */
const retryMsMax = 5000

async function locate({ env, meta }: ReadDeps, ids: number[], signal: AbortSignal): Promise<Map<number, LocatedChunk>> {
  const fetch = (limit: AbortSignal): Promise<ChunksReply> => meta.call('locateChunks', { ids }, { signal: limit })
  const located = locateAll(env.clock, await fetch(signal), fetch, async (members, limit) => {
    const reply = await meta.call('locateChunks', { ids: [...members], stripes: true }, { signal: limit })
    return reply.stripes
  })
  return new Map(located.map((chunk) => [chunk.id, chunk]))
}

export function createBulkReads(shared: ReadDeps): BulkReads {
  const { env, meta } = shared
  const flight = new Semaphore(flightBytesMax)
  const retrying = { ...shared, isBackground: true, retryMs: Math.min(shared.retryMs, retryMsMax) }
  const once = { ...retrying, retryMs: 0 }

  function read(chunk: LocatedChunk, into: Uint8Array, signal: AbortSignal): Promise<void> {
    let at = 0
    const place = (piece: Uint8Array): void => {
      into.set(piece, at)
      at += piece.length
      pieceMemory.giveBack(piece)
    }
    const deps = chunk.candidates.some(({ state }) => state === 'current') ? retrying : once
    return readChunk(deps, chunk, 0, chunk.length, place, signal)
  }

  async function readMany(chunks: readonly WantedChunk[], signal: AbortSignal): Promise<Map<number, StoreError>> {
    const failures = new Map<number, StoreError>()
    const deleted = new StoreError('CHANGED', 'the chunk was deleted')
    const reads: Promise<void>[] = []
    try {
      for (let at = 0; at < chunks.length; at += limits.pageChunksMax) {
        const page = chunks.slice(at, at + limits.pageChunksMax)
        const ids = page.map(({ id }) => id)
        const located = await locate(shared, ids, signal)
        for (const { id, root, into } of page) {
          const chunk = located.get(id)
          if (chunk?.length !== into.length || !equalBytes(chunk.root, root)) {
            failures.set(id, deleted)
            continue
          }
          const release = await flight.acquire(Math.min(flightBytesMax, Math.max(weightMin, chunk.length)))
          const failed = (error: unknown): void => {
            release()
            failures.set(id, asStoreError(error, 'read a chunk'))
          }
          reads.push(read(chunk, into, signal).then(release, failed))
        }
      }
    } finally {
      // The caller may reuse its buffers.
      await Promise.all(reads)
    }
    throwIfAborted(signal)
    return failures
  }

  return {
    readMany: (chunks, options = {}) => within(env.clock, options, 'read chunks', (signal) => readMany(chunks, signal)),
    claim: (id, step, options = {}) =>
      within(env.clock, options, 'claim data for an archive', async (signal) => {
        await meta.call('claimBackup', { id, step }, { signal })
      }),
  }
}
