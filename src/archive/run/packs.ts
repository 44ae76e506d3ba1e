/** Reads chunks and sends them in packs. What the cluster cannot supply is copied from an earlier point. */

import { encode } from '../../base/schema.ts'
import { type PageChunk, pageRecord } from '../../core/meta/schema/records.ts'
import type { StoreError } from '../../model/errors.ts'
import { isUntrusted } from '../../sdk/transport/capabilities.ts'
import { allocateUninitialized } from '../../wire/byte-pool.ts'
import { readAhead } from '../store/read-ahead.ts'
import type { ArchiveWriter, Batches, Point } from '../types.ts'
import { inBatches, type SentPack } from './tables.ts'
import type { RunOptions } from './types.ts'

/** A pack is in memory twice, and encrypting it blocks the event loop, which `--single` shares with S3. */
const packBytesMax = 16 * 2 ** 20
/** A pack is sent at the speed of the link. With a low rate it is smaller, so that it fills the link only briefly. */
const packSecondsMax = 10
const packChunksMax = 4096
const packsAtOnce = 3
const namedChunksMax = 250_000

/** The chunks that one pass could not read. */
export class Shortfall {
  count = 0
  /** Deleted since the image was taken. */
  deleted = 0
  /** Those that may become readable again. */
  unavailable = 0
  /** A storage node and the archiver did not accept each other. */
  refusal: StoreError | undefined
  /** Not all of them if there are very many. */
  readonly ids: number[] = []

  add(id: number, error: StoreError): void {
    if (this.count++ < namedChunksMax) this.ids.push(id)
    if (error.code === 'CHANGED') this.deleted++
    else if (isUntrusted(error)) this.refusal = error
    else if (error.code !== 'DATA_LOST' || error.details.reason === 'replicas-away') this.unavailable++
  }
}

interface Planned {
  readonly chunks: PageChunk[]
  bytes: number
}

async function* planPacks(chunks: Batches<PageChunk>, rate: number): AsyncGenerator<Planned> {
  const bytesMax = Math.min(packBytesMax, rate * packSecondsMax || Infinity)
  let pack: Planned = { chunks: [], bytes: 0 }
  for await (const batch of chunks) {
    for (const chunk of batch) {
      if ((pack.bytes > 0 && pack.bytes + chunk.length > bytesMax) || pack.chunks.length === packChunksMax) {
        yield pack
        pack = { chunks: [], bytes: 0 }
      }
      pack.chunks.push(chunk)
      pack.bytes += chunk.length
    }
  }
  if (pack.chunks.length > 0) yield pack
}

interface Pass {
  readonly writer: ArchiveWriter
  /** Newest first. */
  readonly earlier: readonly Point[]
  readonly shortfall: Shortfall
}

async function sendPack(
  { store, archive, signal }: RunOptions,
  { writer, earlier, shortfall }: Pass,
  chunks: readonly PageChunk[],
  buffer: Uint8Array,
): Promise<SentPack | undefined> {
  let end = 0
  const wanted = chunks.map(({ id, length, root }) => ({
    id,
    length,
    root,
    into: buffer.subarray(end, (end += length)),
  }))
  const failures = await store.chunks.readMany(wanted, { signal })
  const failed = wanted.filter(({ id }) => failures.has(id))
  let at = 0
  for await (const batch of archive.readChunks(earlier, inBatches(failed))) {
    for (const read of batch) {
      if ('bytes' in read) {
        failed[at]?.into.set(read.bytes)
        failures.delete(read.chunk.id)
      }
      at++
    }
  }
  for (const [id, error] of failures) shortfall.add(id, error)
  if (failures.size === chunks.length) return undefined
  const isRead = ({ id }: PageChunk): boolean => !failures.has(id)
  return {
    pack: await writer.pack(wanted.filter(isRead).map(({ into }) => into)),
    chunks: encode(pageRecord, chunks.filter(isRead)),
  }
}

/** Yields the packs in the order of their chunks. */
export async function* sendPacks(
  options: RunOptions,
  pass: Pass,
  chunks: Batches<PageChunk>,
): AsyncGenerator<SentPack> {
  const free: Uint8Array[] = []
  const send = async (planned: Planned): Promise<SentPack | undefined> => {
    let buffer = free.pop()
    if (buffer === undefined || buffer.length < planned.bytes) {
      buffer = allocateUninitialized(Math.min(packBytesMax, 2 * planned.bytes))
    }
    const sent = await sendPack(options, pass, planned.chunks, buffer)
    free.push(buffer)
    return sent
  }
  for await (const sent of readAhead(planPacks(chunks, options.rate), packsAtOnce, send))
    if (sent !== undefined) yield sent
}
