/**
 * The chunk-level API, for systems that keep their own manifests. `put` commits a pin so that the chunk is not
 * collected as an orphan, and `rm` drops it. Writes and reads work as for objects.
 */

import { pieceMemory, allocateUninitialized } from '../wire/byte-pool.ts'
import { toHex } from '../base/bytes.ts'
import { blockSumsOf, chunkRoot } from '../core/chunk/sums.ts'
import { spanOfRange } from '../core/object/range.ts'
import { asStoreError, StoreError } from '../model/errors.ts'
import { formatChunkId, parseChunkId } from '../model/ids.ts'
import { limits } from '../model/limits.ts'
import { type holdfast, v1 } from '../wire/messages.ts'
import { createBulkReads } from './read/bulk.ts'
import { readChunk } from './read/chunk-read.ts'
import { ChunkWrite } from './write/replicas/chunk-write.ts'
import { present } from './call/required-fields.ts'
import { chunkOf, explainedOf } from './entries.ts'
import type { ObjectDeps } from './objects.ts'
import { checkedWrite, checkText } from './call/validate.ts'
import { targetsOf } from './write/placements.ts'
import { type ChunksReply, locateAll } from './read/chunk-source.ts'
import { changedIfGone, locatedBytes, type LocatedChunk } from './read/read-failures.ts'
import { TtlCache } from './meta/ttl-cache.ts'
import { withSignal } from './call/scope.ts'
import type { Call } from './call/trace.ts'
import { restartIfFenced } from './write/upload.ts'
import { stripeOf } from './admin/stripes.ts'
import type { CallLimits, ChunkDetails, ChunkExplained, ChunkPutOptions, Chunks, GetOptions } from './api/types.ts'
import { retryFenced, storedBy } from './write/fenced.ts'
import { createRefill } from './refill/refill.ts'

/** Caches the locations of at least 16,000 chunks. Asking meta costs nearly as much as reading a small chunk. */
const knownBytesMax = 32 * 1024 * 1024

/** Parses a chunk id. Throws INVALID_ARGUMENT. */
export function chunkIdOf(text: string): number {
  checkText(text, 'the chunk id')
  const id = parseChunkId(text)
  if (id === undefined) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `chunk id ${JSON.stringify(text.slice(0, 40))} is not valid: give up to 16 hex digits`,
    )
  }
  return id
}

async function putChunk(deps: ObjectDeps, bytes: Uint8Array, options: ChunkPutOptions): Promise<string> {
  if (!((bytes as unknown) instanceof Uint8Array)) {
    throw new StoreError('INVALID_ARGUMENT', 'a chunk is stored from bytes: give a Uint8Array')
  }
  if (bytes.length < 1 || bytes.length > limits.chunkBytesMax) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `a chunk has 1 to ${limits.chunkBytesMax} bytes, not ${bytes.length}: use put for larger data`,
    )
  }
  const write = checkedWrite(options)
  const { env } = deps.upload
  return deps.traces.within(env.clock, options, 'chunk put', {}, (call) =>
    restartIfFenced(env, () => storeChunk(deps, bytes, write, call)),
  )
}

async function storeChunk(
  deps: ObjectDeps,
  bytes: Uint8Array,
  { copies, concern }: ReturnType<typeof checkedWrite>,
  { signal, trace }: Call,
): Promise<string> {
  const { env, meta } = deps.upload
  const sumInto = env.hasher.sumInto.bind(env.hasher)
  const blockSums = blockSumsOf(sumInto, bytes)
  const root = chunkRoot(sumInto, bytes.length, blockSums)
  const lease = await deps.upload.leases.open(signal, 1)
  let failed = true
  try {
    await deps.upload.budget.take(bytes.length, signal)
    let write: ChunkWrite
    try {
      const targets = await deps.upload.placements.take(copies, concern, signal)
      const id = lease.take()
      const chunk = { id, lease: lease.lease, bytes, root, blockSums, trace, capabilities: lease.capabilities }
      write = new ChunkWrite(deps.upload, chunk, { targets, copies, concern, signal })
      await write.met
      await withSignal(write.settled, signal)
    } finally {
      deps.upload.budget.release(bytes.length)
    }
    const request = { commitId: toHex(env.entropy.bytes(16)), lease: lease.lease, copies, write: concern }
    await retryFenced(deps.upload, signal, storedBy(deps.upload, [write]), () =>
      meta.call('commitChunks', { ...request, chunks: [write.ref()] }, { signal, trace }),
    )
    failed = false
    return formatChunkId(write.fields.id)
  } finally {
    if (failed) deps.upload.placements.forget()
    lease.close(failed)
  }
}

function chunksReplyOf({ chunk, disks, ruined }: holdfast.v1.StatChunkReply): ChunksReply {
  return { chunks: [present(chunk, 'chunk')], disks, ruined }
}

export function createChunks(deps: ObjectDeps): Chunks {
  const { env, meta } = deps.upload

  /** Recent chunk locations. Chunks are immutable, so a stale location cannot return wrong data. */
  const known = new TtlCache<number, LocatedChunk>(env.clock, () => locatedBytes, knownBytesMax)

  async function read(chunk: LocatedChunk, range: GetOptions['range'], { signal, trace }: Call): Promise<Uint8Array> {
    const span = spanOfRange(chunk.length, range)
    const out = allocateUninitialized(span.end - span.start)
    let at = 0
    const place = (piece: Uint8Array): void => {
      out.set(piece, at)
      at += piece.length
      pieceMemory.giveBack(piece)
    }
    await readChunk({ ...deps.download, trace }, chunk, span.start, span.end, place, signal)
    return out
  }

  async function get(text: string, options: GetOptions = {}): Promise<Uint8Array> {
    const id = chunkIdOf(text)
    return deps.traces.within(env.clock, options, 'chunk get', { chunk: text }, async (call) => {
      const before = known.get(id)
      if (before !== undefined) {
        try {
          return await read(before, options.range, call)
        } catch (error) {
          known.delete(id)
          if (call.signal.aborted || asStoreError(error, 'chunk get').code === 'INVALID_ARGUMENT') throw error
        }
      }
      const reply = chunksReplyOf(await meta.call('statChunk', { id, knowsStripes: true }, call))
      const statAgain = (signal: AbortSignal): Promise<holdfast.v1.StatChunkReply> =>
        meta.call('statChunk', { id, knowsStripes: true }, { signal }).catch(changedIfGone)
      const chunk = locateAll(
        env.clock,
        reply,
        async (signal) => chunksReplyOf(await statAgain(signal)),
        async (_ids, signal) => {
          const { stripe } = await statAgain(signal)
          return stripe ? [stripe] : []
        },
      )[0] as LocatedChunk
      known.set(id, chunk)
      return read(chunk, options.range, call)
    })
  }

  async function stat(text: string, options: CallLimits = {}): Promise<ChunkDetails> {
    const id = chunkIdOf(text)
    return deps.traces.within(env.clock, options, 'chunk stat', { chunk: text }, async (call) => {
      const reply = await meta.call('statChunk', { id, knowsStripes: true }, call).catch(async (error: unknown) => {
        if (asStoreError(error, 'chunk stat').details.reason !== 'read-denied') throw error
        // WhyChunk has the same facts, without the capability to read the bytes.
        return present((await meta.call('whyChunk', { id }, call)).stat, 'stat')
      })
      const entry = chunkOf(present(reply.chunk, 'chunk'), targetsOf(reply.disks))
      const { copies, references, pinned, stripe } = reply
      return { ...entry, copies, references, pinned, ...(stripe && { stripeDetails: stripeOf(stripe) }) }
    })
  }

  async function why(text: string, options: CallLimits = {}): Promise<ChunkExplained> {
    const id = chunkIdOf(text)
    return deps.traces.within(env.clock, options, 'chunk why', { chunk: text }, async (call) =>
      explainedOf(await meta.call('whyChunk', { id }, call)),
    )
  }

  async function rm(text: string, options: CallLimits = {}): Promise<void> {
    const id = chunkIdOf(text)
    known.delete(id)
    await deps.traces.within(env.clock, options, 'chunk rm', { chunk: text }, (call) =>
      meta.call(
        'unpinChunk',
        { id },
        { ...call, afterUnknown: (error) => (error.code === 'NOT_FOUND' ? new v1.Empty() : undefined) },
      ),
    )
  }

  return {
    put: (bytes, options = {}) => putChunk(deps, bytes, options),
    refill: createRefill(deps),
    get,
    stat,
    why,
    rm,
    ...createBulkReads(deps.download),
  }
}
