/** Finds the chunks of a byte range. Beyond the first page, it asks meta only for those, because the leader locates each. */

import { plainLength } from '../../core/object/encrypted-size.ts'
import type { Span } from '../../core/object/range.ts'
import { limits } from '../../model/limits.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { OperationTrace } from '../call/trace.ts'
import type { ObjectKey } from '../encryption/decrypt.ts'
import type { ReadDeps } from './chunk-read.ts'
import { locateAll } from './chunk-source.ts'
import { changedIfGone, type LocatedChunk } from './read-failures.ts'

export interface OpenedManifest {
  readonly manifest: string
  readonly pages: number
  readonly first: readonly LocatedChunk[]
  /** Length of every chunk but the last; 0 when unknown, as from an older version. */
  readonly chunkBytes: number
  /** A multipart upload made the object, so meta can find the page of a byte. */
  readonly hasParts?: boolean
  /** Set to read an encrypted object. Spans and offsets are then those of its plain text. */
  readonly key?: ObjectKey
}

type PageDeps = Pick<ReadDeps, 'env' | 'meta'>
type SpanDeps = PageDeps & { readonly trace: OperationTrace }
type PageRequest = Pick<holdfast.v1.ManifestPageRequest.$Properties, 'manifest' | 'page' | 'firstChunk' | 'chunkCount'>

/** A chunk of the manifest, and the offset in the object at which it begins. */
interface ManifestPlace {
  readonly page: number
  readonly chunk: number
  readonly offset: number
}

interface PlacedChunks {
  readonly place: ManifestPlace
  readonly chunks: readonly LocatedChunk[]
}

interface ChunkRun {
  readonly chunks: readonly LocatedChunk[]
  /** Of the first chunk, in the object. */
  readonly offset: number
}

/** The chunks of a reply. They repeat its request to renew their capabilities. */
export function chunksOfPage(
  { env, meta }: PageDeps,
  request: PageRequest,
  reply: holdfast.v1.ManifestPageReply | null | undefined,
): LocatedChunk[] {
  if (reply === null || reply === undefined) return []
  return locateAll(
    env.clock,
    reply,
    (signal) => meta.call('manifestPage', { ...request }, { signal }).catch(changedIfGone),
    async (ids, signal) =>
      (await meta.call('manifestPage', { ...request, stripesOf: [...ids] }, { signal }).catch(changedIfGone)).stripes,
  )
}

/** The bytes of the object that a chunk of `length` holds. */
export function lengthIn({ key }: OpenedManifest, length: number): number {
  return key === undefined ? length : plainLength(length)
}

function bytesOf(opened: OpenedManifest, chunks: readonly LocatedChunk[]): number {
  return chunks.reduce((sum, chunk) => sum + lengthIn(opened, chunk.length), 0)
}

/** A place at or shortly before byte `at`. It is the start if the chunk lengths are unknown. Undefined if meta must find it. */
function placeOf(opened: OpenedManifest, at: number): ManifestPlace | undefined {
  const { pages, chunkBytes, first } = opened
  const start = { page: 0, chunk: 0, offset: 0 }
  if (pages <= 1 || at === 0 || at < bytesOf(opened, first)) return start
  if (opened.hasParts === true) return undefined
  if (chunkBytes === 0) return start
  const length = lengthIn(opened, chunkBytes)
  const index = Math.floor(at / length)
  return { page: Math.floor(index / limits.pageChunksMax), chunk: index % limits.pageChunksMax, offset: index * length }
}

/** An estimate of how many chunks reach `bytes` further. */
function chunkCountOf(opened: OpenedManifest, bytes: number, max: number): number {
  const { first } = opened
  return Math.min(Math.ceil((bytes * first.length) / bytesOf(opened, first)) + 1 || max, max)
}

/** The chunks of one page from `place` on. They should reach byte `end`. */
async function fetchChunks(
  deps: SpanDeps,
  opened: OpenedManifest,
  place: ManifestPlace,
  end: number,
  signal: AbortSignal,
): Promise<PlacedChunks> {
  const { manifest, first } = opened
  const { page, chunk, offset } = place
  if (page === 0) return { place, chunks: first.slice(chunk) }
  const chunkCount = chunkCountOf(opened, end - offset, limits.pageChunksMax - chunk)
  const request = { manifest, page, firstChunk: chunk, chunkCount }
  const reply = await deps.meta.call('manifestPage', { ...request }, { signal, trace: deps.trace }).catch(changedIfGone)
  if (reply.isSection) return { place, chunks: chunksOfPage(deps, request, reply) }
  // A later leader must renew the capabilities of the whole page.
  return { place, chunks: chunksOfPage(deps, { manifest, page }, reply).slice(chunk) }
}

async function fetchFirstChunks(
  deps: SpanDeps,
  opened: OpenedManifest,
  { start, end }: Span,
  signal: AbortSignal,
): Promise<PlacedChunks> {
  const known = placeOf(opened, start)
  if (known !== undefined) return fetchChunks(deps, opened, known, end, signal)
  const { manifest } = opened
  const call = { signal, trace: deps.trace }
  const chunkCount = chunkCountOf(opened, end - start, limits.pageChunksMax)
  const reply = await deps.meta.call('manifestPage', { manifest, offset: start, chunkCount }, call).catch(changedIfGone)
  const { place } = reply
  if (place) {
    const request = { manifest, page: place.page, firstChunk: place.chunk, chunkCount }
    return { place, chunks: chunksOfPage(deps, request, reply) }
  }
  const found = await deps.meta.call('seekManifest', { manifest, offset: start }, call).catch(changedIfGone)
  return fetchChunks(deps, opened, found, end, signal)
}

/** Yields the chunks of `span` in order, perhaps with others around them. It fetches one run ahead. Rejects with CHANGED. */
export async function* chunksOfSpan(
  deps: SpanDeps,
  opened: OpenedManifest,
  span: Span,
  signal: AbortSignal,
): AsyncGenerator<ChunkRun, void, void> {
  let next: Promise<PlacedChunks> | undefined = fetchFirstChunks(deps, opened, span, signal)
  while (next !== undefined) {
    const fetched: PlacedChunks = await next
    const { place, chunks } = fetched
    const { page, offset } = place
    const chunk = place.chunk + chunks.length
    const isPageEnd = page === 0 || chunks.length === 0 || chunk >= limits.pageChunksMax
    const following: ManifestPlace = {
      ...(isPageEnd ? { page: page + 1, chunk: 0 } : { page, chunk }),
      offset: offset + bytesOf(opened, chunks),
    }
    const isLast = following.offset >= span.end || following.page >= opened.pages
    next = isLast ? undefined : fetchChunks(deps, opened, following, span.end, signal)
    next?.catch(() => undefined) // thrown where it is awaited
    yield { chunks, offset }
  }
}
