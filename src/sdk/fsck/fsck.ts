/**
 * `admin.fsck`: scans all chunks and then all objects, page by page. Chunks come first so that the object scan reflects
 * what a deep check found. Memory is bounded: the lists of problems are capped, but the counts are not.
 */

import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import type { holdfast } from '../../wire/messages.ts'
import { limits } from '../../model/limits.ts'
import type { BadCopy, BadStripe, ChunkObject, Fsck, FsckOptions, LostRange } from '../api/maintenance-types.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { Clock } from '../../ports/clock.ts'
import { FsckProgress } from './progress.ts'
import { recount } from './recount.ts'

const problemsMax = 10_000
/** Timeout for verifying one page of replicas. */
const deepMs = 120_000

const counts = [
  'chunks',
  'bytes',
  'stripes',
  'parityChunks',
  'short',
  'lost',
  'ruined',
  'copiesRead',
  'copiesUnread',
] as const

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** Rejects with the signal's reason, or when no leader answers. */
export async function fsck(meta: MetaCaller, options: FsckOptions, signal: AbortSignal, clock: Clock): Promise<Fsck> {
  const found: Mutable<Omit<Fsck, 'verdict'>> = {
    objects: 0,
    chunks: 0,
    bytes: 0,
    stripes: 0,
    parityChunks: 0,
    short: 0,
    lost: 0,
    ruined: 0,
    copiesRead: 0,
    copiesUnread: 0,
    badCopies: [],
    badStripes: [],
    lostRanges: [],
    more: false,
  }
  const badCopies: BadCopy[] = []
  const badStripes: BadStripe[] = []
  const references = new ChunkReferences()
  const deep = options.deep === true
  const progress = new FsckProgress(clock, options, signal)
  // An older leader gives no totals.
  const records = { subject: 'chunks and objects', unit: 'records', done: 0, total: null as number | null }
  let hasSummaries: boolean
  let from: ChunkId = 0
  do {
    const page = await meta.call('checkChunks', { from, deep }, { signal, ...(deep ? { attemptMs: deepMs } : {}) })
    for (const name of counts) found[name] += page[name]
    if (page.checking > 0) found.checking = (found.checking ?? 0) + page.checking
    if (page.restoring > 0) found.restoring = (found.restoring ?? 0) + page.restoring
    if (page.hasArchive) found.hasArchive = true
    for (const { stripe, chunk, problem } of page.mismatches) {
      if (badStripes.length >= problemsMax) found.more = true
      else badStripes.push({ stripe: formatChunkId(stripe), chunk: formatChunkId(chunk), problem })
    }
    for (const { chunk, node, disk, kind, parity } of page.problems) {
      if (kind !== 'corrupt' && kind !== 'missing') continue
      if (badCopies.length < problemsMax) {
        const objects = references.of(chunk)
        badCopies.push({ chunk: formatChunkId(chunk), node, disk, kind, ...(parity && { parity }), objects })
      } else found.more = true
    }
    records.done += page.records || page.chunks
    records.total = page.totalRecords + page.totalObjects || null
    const read = { subject: 'verify replicas', unit: 'bytes', done: found.bytes, total: page.totalBytes || null }
    await progress.tell(deep ? read : records, page.bytes)
    hasSummaries = page.hasSummaries
    from = page.next
  } while (from !== 0)
  const ranges = new Ranges()
  const { named } = references
  let cursor: holdfast.v1.FsckPlace.$Properties | null | undefined = {}
  while (cursor !== null && cursor !== undefined) {
    const page: holdfast.v1.CheckObjectsReply = await meta.call('checkObjects', { ...cursor, named }, { signal })
    found.objects += page.objects
    for (const damage of page.damage) ranges.add(damage)
    for (const use of page.uses) references.add(use)
    await progress.tell({ ...records, done: records.done + found.objects })
    cursor = page.next
  }
  // The object scan also finds chunks that were lost after the chunk scan.
  found.lost = Math.max(found.lost, ranges.chunks.size)
  found.ruined = Math.max(found.ruined, ranges.ruined.size)
  const badSummaries = hasSummaries ? await recount(meta, clock, progress, signal) : []
  const all = {
    ...found,
    ...(badSummaries.length > 0 && { badSummaries }),
    badCopies,
    badStripes,
    lostRanges: ranges.list,
    more: found.more || ranges.more || references.more,
  }
  return { verdict: verdictOf(all), ...all }
}

function verdictOf(found: Omit<Fsck, 'verdict'>): Fsck['verdict'] {
  const { lost, short, badCopies, badStripes, badSummaries, lostRanges } = found
  if (lost > 0 || lostRanges.length > 0) return 'lost'
  if (badCopies.length > 0 || badStripes.length > 0 || badSummaries !== undefined) return 'corrupt'
  return short > 0 ? 'degraded' : 'whole'
}

function objectOf({ bucket, key, version, versionId, part }: holdfast.v1.ChunkUse): ChunkObject {
  const object = { bucket, key, version, ...(versionId && { versionId }) }
  return part ? { ...object, part: { uploadId: part.uploadId, number: part.number } } : object
}

function isSameObject(known: ChunkObject | undefined, { bucket, key, version, part }: holdfast.v1.ChunkUse): boolean {
  if (known?.bucket !== bucket || known.key !== key || known.version !== version) return false
  return known.part?.uploadId === part?.uploadId && known.part?.number === part?.number
}

/** Collects the objects that reference chunks with bad replicas. */
class ChunkReferences {
  more = false
  readonly #objects = new Map<ChunkId, ChunkObject[]>()
  #count = 0

  /** Chunks whose objects to look up. */
  get named(): ChunkId[] {
    return [...this.#objects.keys()]
  }

  /** Returns the chunk's list of objects, which the object scan fills in later. */
  of(chunk: ChunkId): readonly ChunkObject[] {
    const known = this.#objects.get(chunk)
    if (known !== undefined) return known
    const objects: ChunkObject[] = []
    if (this.#objects.size < limits.namedChunksMax) this.#objects.set(chunk, objects)
    else this.more = true
    return objects
  }

  add(use: holdfast.v1.ChunkUse): void {
    const objects = this.#objects.get(use.chunk)
    const last = objects?.at(-1)
    // An object may reference the chunk more than once.
    if (objects === undefined || isSameObject(last, use)) return
    if (this.#count >= problemsMax) {
      this.more = true
      return
    }
    this.#count++
    objects.push(objectOf(use))
  }
}

interface OpenRange extends Mutable<Omit<LostRange, 'chunks'>> {
  readonly chunks: string[]
}

/** Merges adjacent damaged chunks of an object into ranges. */
class Ranges {
  readonly list: OpenRange[] = []
  /** Distinct damaged chunks, up to `problemsMax`. */
  readonly chunks = new Set<ChunkId>()
  /** Likewise, those that no returning disk restores. */
  readonly ruined = new Set<ChunkId>()
  more = false
  /** Chunks listed beyond the first of each range, in total. Capped because a range can be arbitrarily long. */
  #furtherChunks = 0

  add(damage: holdfast.v1.ObjectDamage): void {
    const { offset, length, sinceMs, chunk } = damage
    if (this.chunks.size < problemsMax) this.chunks.add(chunk)
    if (damage.ruined && this.chunks.has(chunk)) this.ruined.add(chunk)
    const ruined = damage.ruined ? 1 : 0
    const last = this.list.at(-1)
    const end = offset + length - 1
    if (last !== undefined && isSameObject(last, damage) && last.range[1] + 1 === offset) {
      last.range = [last.range[0], end]
      last.sinceMs = Math.max(last.sinceMs ?? 0, sinceMs) || null
      last.chunkCount++
      last.ruined += ruined
      if (this.#furtherChunks >= problemsMax) this.more = true
      else {
        this.#furtherChunks++
        last.chunks.push(formatChunkId(chunk))
      }
      return
    }
    if (this.list.length >= problemsMax) {
      this.more = true
      return
    }
    const chunks = [formatChunkId(chunk)]
    this.list.push({
      ...objectOf(damage),
      range: [offset, end],
      sinceMs: sinceMs || null,
      chunkCount: 1,
      ruined,
      chunks,
    })
  }
}
