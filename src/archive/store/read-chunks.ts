/** Reads chunks from packs. Within a window of chunks, neighbours in a pack share a request, whatever their order. */

import { equalBytes } from '../../base/bytes.ts'
import { decodeLocation, locationKey } from '../../core/archive/records.ts'
import { blockSumsOf, chunkRoot, type Sum } from '../../core/chunk/sums.ts'
import type { PageChunk } from '../../core/meta/schema/records.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import type { Batches, ChunkRead, FileRef, StoredChunk, Table } from '../types.ts'
import { damagedFile, damageOnly, type EncryptedFiles } from './encrypted-files.ts'
import { readAhead } from './read-ahead.ts'

const windowBytes = 8 * 2 ** 20
const windowChunks = 4096
const windowsAtOnce = 3
const requestsPerWindow = 6
/** Limits the unwanted bytes that a request reads to save further requests. */
const gapBytesMax = 2 ** 20

interface Wanted {
  readonly chunk: PageChunk
  /** The packs that were tried. */
  readonly tried: string[]
  /** The bytes, or else the first failure. */
  read: ChunkRead | undefined
}

interface Located {
  readonly wanted: Wanted
  readonly at: StoredChunk
}

interface Span {
  readonly pack: FileRef
  readonly members: Located[]
  end: number
  gapBytes: number
}

async function* windowsOf(chunks: Batches<PageChunk>): Batches<PageChunk> {
  for await (const batch of chunks) {
    const window: PageChunk[] = []
    let bytes = 0
    for (const chunk of batch) {
      window.push(chunk)
      bytes += chunk.length
      if (bytes < windowBytes && window.length < windowChunks) continue
      bytes = 0
      yield window.splice(0)
    }
    if (window.length > 0) yield window
  }
}

async function locate(locations: Table, all: readonly Wanted[]): Promise<Located[]> {
  const located: Located[] = []
  for (const wanted of all) {
    const { chunk, tried } = wanted
    const key = locationKey(chunk.id)
    try {
      const value = await locations.get(key)
      const at = value && decodeLocation({ key, value })
      if (at?.length !== chunk.length || !equalBytes(at.root, chunk.root) || tried.includes(at.pack.name)) continue
      tried.push(at.pack.name)
      located.push({ wanted, at })
    } catch (thrown) {
      const error = damageOnly(thrown)
      wanted.read ??= { chunk, error, pack: undefined }
    }
  }
  return located
}

function spansOf(located: readonly Located[]): Span[] {
  const spans: Span[] = []
  const lastOfPack = new Map<string, Span>()
  for (const member of located.toSorted((a, b) => a.at.offset - b.at.offset)) {
    const { pack, offset, length } = member.at
    let span = lastOfPack.get(pack.name)
    if (span === undefined || span.gapBytes + offset - span.end > gapBytesMax) {
      span = { pack, members: [], end: offset, gapBytes: 0 }
      spans.push(span)
      lastOfPack.set(pack.name, span)
    }
    span.members.push(member)
    span.gapBytes += Math.max(0, offset - span.end)
    span.end = Math.max(span.end, offset + length)
  }
  return spans
}

/** Resolves to the members that it has read. */
async function readSpan(store: EncryptedFiles, { pack, members }: Span): Promise<Wanted[]> {
  const sum: Sum = (bytes, out, at) => store.env.hasher.sumInto(bytes, out, at)
  const ranges = members.map(({ at }) => at)
  const found = await store.readRanges(pack, ranges).catch(damageOnly)
  const done: Wanted[] = []
  let error = isStoreError(found) ? found : undefined
  for (const [at, { wanted }] of members.entries()) {
    const { chunk } = wanted
    const bytes = isStoreError(found) ? undefined : found[at]
    if (bytes !== undefined && equalBytes(chunkRoot(sum, bytes.length, blockSumsOf(sum, bytes)), chunk.root)) {
      wanted.read = { chunk, bytes }
      done.push(wanted)
    } else {
      if (bytes !== undefined) store.onDamage(pack.name)
      error ??= damagedFile(pack.name)
      wanted.read ??= { chunk, error, pack: pack.name }
    }
  }
  return done
}

function notArchived(chunk: PageChunk): ChunkRead {
  const error = new StoreError('NOT_FOUND', `the archive does not have chunk ${formatChunkId(chunk.id)}`)
  return { chunk, error, pack: undefined }
}

async function readWindow(
  store: EncryptedFiles,
  tables: readonly Table[],
  chunks: readonly PageChunk[],
): Promise<ChunkRead[]> {
  const all = chunks.map((chunk): Wanted => ({ chunk, tried: [], read: undefined }))
  const left = new Set(all.toSorted((a, b) => a.chunk.id - b.chunk.id))
  for (const table of tables) {
    if (left.size === 0) break
    const spans = spansOf(await locate(table, [...left]))
    for await (const done of readAhead(spans, requestsPerWindow, (span) => readSpan(store, span))) {
      for (const wanted of done) left.delete(wanted)
    }
  }
  return all.map(({ chunk, read }) => read ?? notArchived(chunk))
}

export function readChunks(
  store: EncryptedFiles,
  locations: readonly Table[],
  chunks: Batches<PageChunk>,
): Batches<ChunkRead> {
  return readAhead(windowsOf(chunks), windowsAtOnce, (window) => readWindow(store, locations, window))
}
