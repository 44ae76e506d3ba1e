/**
 * Client reads of buckets, listings, objects, manifest pages and chunks.
 *
 * Each reply comes from one consistent state, and the caller passes a barrier first. Replicas carry their effective
 * state, usable ones first. A replica on an unreconciled disk is never shown as current.
 */

import { compareBytes, emptyBytes, equalBytes, utf8 } from '../../../base/bytes.ts'
import { parityLayout } from '../../../core/erasure/parity-layout.ts'
import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import { hasManifest } from '../../../core/meta/objects/manifests.ts'
import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import { checkVersionId, mustHaveContent, sequenceOf, shownVersionId } from '../../../core/meta/objects/versions.ts'
import { keyAfterPrefix, keys } from '../../../core/meta/schema/keys.ts'
import {
  appliedRecord,
  type ChunkRecord,
  type ObjectRecord,
  type PageChunk,
  type StoredReplicaState,
} from '../../../core/meta/schema/records.ts'
import { partOwnerRecord, uploadKeys } from '../../../core/meta/schema/upload-records.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import { etagOfChunks } from '../../../core/object/sums.ts'
import { erasureLimits } from '../../../model/erasure/scheme.ts'
import { StoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { checkBucketOrVolumes, checkKey, isCleanPath, keyBytesMax, quote } from '../../../model/names.ts'
import { nullVersionId } from '../../../model/objects/attributes.ts'
import { stricterRetention } from '../../../model/objects/retention.ts'
import { mergeVersion } from '../../../model/replication/pairing.ts'
import { stampsOf } from '../../../model/replication/stamps.ts'
import { type ReplicaState, replicaStates } from '../../../model/states.ts'
import type { Hasher } from '../../../ports/compute/hasher.ts'
import { hexId, safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../callers.ts'
import { type IndexLookup, mayReturn } from '../../control/repair/lost-chunks.ts'
import { foldedPrefix } from '../../state/version-list.ts'
import { partAsObject } from '../../uploads/part-object.ts'
import { openedEntry, s3Entry, toEntry, withoutKey } from './entries.ts'
import { bucketNotFound, userBuckets } from './suggest.ts'
import { chunksAt } from '../../uploads/chunks-at.ts'
import type { MetaPoints, MetaQueries } from '../../state/queries.ts'
import { boundedCount, chunkId } from '../requests.ts'
import { mustKept } from '../../../core/meta/undo/read.ts'
import { isKeptId } from '../../../model/objects/undo.ts'

/** The current state of disks, as reads need it. */
export interface DiskLookup extends IndexLookup {
  diskAddresses(numbers: readonly DiskNumber[]): holdfast.v1.DiskAddress.$Properties[]
  replicaState(disk: DiskNumber, stored: StoredReplicaState): ReplicaState
}

export interface ReadView {
  /** Synchronous reads, for records that must be consistent: the object, its manifest and the page. */
  readonly points: MetaPoints
  readonly queries: MetaQueries
}

/** Up to this many chunk records are read synchronously. More would block the event loop. */
const chunksAtOnce = 16
/** Most objects read at once in a list that folds prefixes. */
const foldingBatch = 128

export async function listBuckets(view: MetaQueries): Promise<holdfast.v1.ListBucketsReply.$Properties> {
  const buckets = await userBuckets(view, bucketsMax)
  return {
    buckets: buckets.map(({ name, record }) => ({
      name,
      createdMs: record.createdMs,
      objects: record.objects,
      bytes: record.bytes,
    })),
  }
}

/** Undefined if the bucket does not exist. That of a kept version need not. */
function recordToOpen(points: MetaPoints, request: holdfast.v1.OpenObjectRequest): ObjectRecord | undefined {
  const { bucket: name, key, versionId, part } = request
  const isKept = !part && isKeptId(versionId)
  const bucket = points.bucket(name)
  if (bucket === undefined && !isKept) return undefined
  checkKey(key)
  if (bucket === undefined || isKept) return mustKept(points.records, name, key, versionId).object
  checkVersionId(versionId, points.cluster()?.version)
  if (part) return partAsObject(points, bucket.number, request, part)
  return mustHaveContent(points.version(bucket.number, key, versionId), name, key, versionId).object
}

/** Returns an object's record and optionally its first page, or `unchanged` if the client has this version. */
export async function openObject(
  view: ReadView,
  disks: DiskLookup,
  request: holdfast.v1.OpenObjectRequest,
  hasher: Hasher,
): Promise<holdfast.v1.OpenObjectReply.$Properties> {
  const { bucket: name, key, versionId, head, part } = request
  const { points } = view
  checkBucketOrVolumes(name)
  const record = recordToOpen(points, request)
  if (record === undefined) throw await bucketNotFound(view.queries, name)
  const attributes = request.forCopy ? record.attributes : shownAttributes(points, record)
  const shownId = isKeptId(versionId) ? versionId : shownVersionId(points.bucketSettings(name), record)
  if (head) return { object: openedEntry(request, record, shownId, withoutKey(attributes)) }
  if (attributes?.encryption !== undefined && !request.canDecrypt) {
    const advice = 'read it with a client of version 0.3 or later, or through S3'
    throw new StoreError('INVALID_ARGUMENT', `object ${quote(`${name}/${key}`)} is encrypted: ${advice}`, {
      details: { reason: 'key-required' },
    })
  }
  const isKnown = record.version === request.knownVersion && record.manifest === request.knownManifest
  // Enabling versioning gives an object the id `null` without raising its version.
  if (isKnown && shownId !== nullVersionId) return { unchanged: true }
  const object = openedEntry(request, record, shownId, attributes)
  if (request.forCopy) {
    object.sequence = sequenceOf(record)
    object.updated = record.updated ?? 0
    if (record.foreignId !== undefined) object.isForeign = true
    if ((points.cluster()?.version ?? 0) >= mergeVersion) object.stamps = stampsOf(record)
  }
  const chunks = chunksOf(points, record, request.withChunks)
  const lost = (): StoreError =>
    new StoreError('DATA_LOST', `the manifest of ${quote(`${name}/${key}`)} is lost: upload the object again`)
  if (chunks === undefined) throw lost()
  const stored = chunks.page ?? (await view.queries.page(record.manifest, 0))
  if (stored === undefined) throw lost()
  const { pages, chunkBytes } = request.forCopy && isCut(hasher, record, stored) ? uncutLayout : chunks
  const first = await toPage(view, disks, stored)
  return { object, manifest: record.manifest, pages, first, chunkBytes, isPart: Boolean(part) }
}

/**
 * The copy of a cut object needs default chunks to get the same etag. Released replicators use `chunkBytes` only if there
 * are several pages. They never fetch the second one, because the first reaches the end of the object.
 */
const uncutLayout = { pages: 2, chunkBytes: limits.chunkBytesDefault } as const

/** True if the object was cut for stripes, and its copy is expected to have its etag. */
function isCut(hasher: Hasher, { attributes, chunks, etag, size }: ObjectRecord, first: readonly PageChunk[]): boolean {
  if (chunks < 2 || first.length !== chunks || size > limits.pageChunksMax * uncutLayout.chunkBytes) return false
  if (attributes?.encryption !== undefined || attributes?.parts) return false
  return !equalBytes(etagOfChunks(hasher.sumInto.bind(hasher), first), etag)
}

/** A client sees one retention, also if a copy has its bucket's default beside its own. */
function shownAttributes(points: MetaPoints, { attributes, localRetention }: ObjectRecord): ObjectRecord['attributes'] {
  if (localRetention === undefined) return attributes
  const nowMs = points.records.get(keys.applied(), appliedRecord)?.timeMs ?? 0
  return { ...attributes, retention: stricterRetention(attributes?.retention, localRetention, nowMs) }
}

interface FirstChunks {
  readonly pages: number
  /** As in OpenObjectReply. */
  readonly chunkBytes: number
  /** The first page. Empty unless requested. Undefined if it has no record, as in a composite manifest. */
  readonly page: readonly PageChunk[] | undefined
}

/** The manifest's summary and first page. Undefined if the manifest is lost. */
function chunksOf(points: MetaPoints, record: ObjectRecord, wanted: boolean): FirstChunks | undefined {
  if (!hasManifest(record)) return { pages: 0, chunkBytes: 0, page: [] }
  if (wanted && record.chunks > 0 && record.chunks <= limits.pageChunksMax) {
    // Most objects have a single page, which makes reading the manifest record unnecessary.
    const page = points.page(record.manifest, 0)
    if (page?.length === record.chunks) return { pages: 1, chunkBytes: 0, page }
  }
  const manifest = points.manifest(record.manifest)
  if (manifest === undefined) return undefined
  const { pages, chunkBytes } = manifest
  const page = wanted && pages > 0 ? points.page(record.manifest, 0) : []
  return { pages, chunkBytes, page }
}

/** True when this node has applied the manifest's commit. */
export function isCommitted({ points }: ReadView, request: holdfast.v1.ManifestPageRequest): boolean {
  return points.manifest(hexId(request.manifest, 'manifest'))?.state === 'committed'
}

export async function manifestPage(
  view: ReadView,
  disks: DiskLookup,
  request: holdfast.v1.ManifestPageRequest,
): Promise<holdfast.v1.ManifestPageReply.$Properties> {
  const id = hexId(request.manifest, 'manifest')
  const number = safeCounter(request.page, 'page', 0xffff_ffff)
  const manifest = view.points.manifest(id)
  const gone = (): StoreError =>
    new StoreError('CHANGED', `manifest ${id} is gone: the object was replaced or removed; open it again`)
  if (manifest === undefined) throw gone()
  if (number >= manifest.pages) {
    throw new StoreError('INVALID_ARGUMENT', `manifest ${id} has ${manifest.pages} pages: page ${number} is too high`)
  }
  const { pageChunksMax } = limits
  const count = safeCounter(request.chunkCount, 'chunk_count', pageChunksMax)
  if (safeCounter(request.offset, 'offset') > 0) {
    // The table of an open upload still changes, but its manifest has no pages, and was refused above.
    const found = await chunksAt(view, id, request.offset, count || pageChunksMax)
    if (found === undefined) throw gone()
    return { ...(await toPage(view, disks, found.chunks)), isSection: true, place: found.place }
  }
  const from = count === 0 ? 0 : safeCounter(request.firstChunk, 'first_chunk', pageChunksMax - 1)
  const to = Math.min(pageChunksMax, from + (count || pageChunksMax))
  const page = view.points.page(id, number)?.slice(from, to) ?? (await view.queries.page(id, number, { from, to }))
  if (page === undefined) throw gone()
  if (request.stripesOf.length > 0) return { stripes: stripesInPage(view, disks, id, page, request.stripesOf) }
  return { ...(await toPage(view, disks, page)), ...(count > 0 && { isSection: true }) }
}

/** The caller may read the manifest, and gets capabilities for all members. So no stripe of other data is returned. */
function stripesInPage(
  { points }: ReadView,
  disks: DiskLookup,
  manifest: string,
  page: readonly PageChunk[],
  chunks: readonly number[],
): holdfast.v1.Stripe.$Properties[] {
  if (chunks.length > erasureLimits.lookupChunksMax) {
    const advice = `name at most ${erasureLimits.lookupChunksMax} chunks`
    throw new StoreError('INVALID_ARGUMENT', `field stripes_of is too long: ${advice}`)
  }
  const ids = new Set<number | undefined>()
  for (const given of chunks) {
    const id = chunkId(given, 'stripes_of')
    if (!page.some((chunk) => chunk.id === id)) {
      throw new StoreError('INVALID_ARGUMENT', `chunk ${formatChunkId(id)} is not in this page of manifest ${manifest}`)
    }
    ids.add(points.chunk(id)?.stripe)
  }
  // The stripes of a part name the manifest of its upload.
  const owner = points.records.get(uploadKeys.partOwner(manifest), partOwnerRecord)?.table ?? manifest
  return [...ids].flatMap((id) => {
    const stripe = readStripe(points.records, id)
    return stripe?.record.manifest === owner ? [toStripe(disks, stripe)] : []
  })
}

function toStripe(disks: DiskLookup, { id, record, k, members }: Stripe): holdfast.v1.Stripe.$Properties {
  const lengths = record.data.map(({ length }) => length)
  const parityLength = parityLayout(lengths).length
  const refs = members.map(({ id: member, chunk }, position) => ({
    id: member,
    length: lengths[position] ?? parityLength,
    root: chunk?.root ?? emptyBytes,
    replicas: chunk === undefined ? [] : toReplicas(disks, chunk),
    stripe: id,
  }))
  const named = new Set(refs.flatMap(({ replicas }) => replicas.map(({ disk }) => disk)))
  return {
    id,
    dataMembers: k,
    members: refs,
    disks: disks.diskAddresses([...named].sort((a, b) => a - b)),
    unsealing: record.isUnsealing,
    byDisk: record.byDisk === true,
    ruined: members.flatMap(({ chunk }, position) => (mayReturn(chunk?.replicas ?? [], disks) ? [] : [position])),
  }
}

/**
 * Throws CHANGED if a reader reported a replica that a member of a stripe does not have. Its locations may be from
 * before the seal, and nothing else tells it so while it finds the remaining replica.
 */
export function requireMemberReplica(points: MetaPoints, { chunk, disk }: holdfast.v1.ReportReplicaRequest): void {
  const record = points.chunk(chunk)
  if (record?.stripe === undefined) return
  if (record.replicas.some((replica) => replica.disk === disk && replica.state !== 'deleting')) return
  const text = `chunk ${formatChunkId(chunk)} is erasure-coded and has no replica on disk ${disk}: locate it again`
  throw new StoreError('CHANGED', text)
}

async function toPage(
  view: ReadView,
  disks: DiskLookup,
  page: readonly PageChunk[],
): Promise<holdfast.v1.ManifestPageReply.$Properties> {
  const ids = page.map((chunk) => chunk.id)
  const records = ids.length <= chunksAtOnce ? ids.map((id) => view.points.chunk(id)) : await view.queries.chunks(ids)
  return withReplicas(disks, page, records)
}

/** An unpinned chunk is named while it has a replica, because no claim keeps it for a backup. */
export async function locateChunks(
  { points, queries }: ReadView,
  disks: DiskLookup,
  request: holdfast.v1.LocateChunksRequest,
): Promise<holdfast.v1.ManifestPageReply.$Properties> {
  boundedCount(request.ids, 'ids', 0, request.stripes ? erasureLimits.lookupChunksMax : limits.pageChunksMax)
  const ids = request.ids.map((id) => chunkId(id, 'ids'))
  if (request.stripes) {
    const named = new Set(ids.map((id) => points.chunk(id)?.stripe))
    const stripes = [...named].flatMap((id) => readStripe(points.records, id) ?? [])
    return { stripes: stripes.map((stripe) => toStripe(disks, stripe)) }
  }
  const page: PageChunk[] = []
  const records: ChunkRecord[] = []
  for (const [at, record] of (await queries.chunks(ids)).entries()) {
    if (record === undefined) continue
    if (!isReferenced(record) && !record.replicas.some(({ state }) => state === 'current')) continue
    page.push({ id: ids[at] as ChunkId, length: record.length, root: record.root })
    records.push(record)
  }
  return withReplicas(disks, page, records)
}

function withReplicas(
  disks: DiskLookup,
  page: readonly PageChunk[],
  records: readonly (ChunkRecord | undefined)[],
): holdfast.v1.ManifestPageReply.$Properties {
  const chunks: holdfast.v1.ChunkRef.$Properties[] = []
  const named = new Set<DiskNumber>()
  for (const [i, { id, length, root }] of page.entries()) {
    const record = records[i]
    // An unknown chunk was overwritten and collected, and its page is about to be dropped too.
    const replicas = record === undefined ? [] : toReplicas(disks, record)
    for (const replica of replicas) named.add(replica.disk)
    chunks.push({
      id,
      length,
      root,
      replicas,
      stripe: record?.stripe ?? 0,
      ...(record?.awaitsRefill && { awaitsRefill: true }),
    })
  }
  return { chunks, disks: disks.diskAddresses([...named].sort((a, b) => a - b)) }
}

interface ShownReplica {
  readonly disk: DiskNumber
  readonly generation: number
  readonly state: ReplicaState
}

function toReplicas(disks: Pick<DiskLookup, 'replicaState'>, record: ChunkRecord): ShownReplica[] {
  const shown = record.replicas.map(({ disk, generation, state }) => ({
    disk,
    generation,
    state: disks.replicaState(disk, state),
  }))
  return shown.sort((a, b) => replicaStates.indexOf(a.state) - replicaStates.indexOf(b.state) || a.disk - b.disk)
}

/** One chunk with all its replicas, and its stripe. */
export async function statChunk(
  view: ReadView,
  disks: DiskLookup,
  request: Pick<holdfast.v1.ChunkIdRequest, 'id' | 'knowsStripes'>,
): Promise<holdfast.v1.StatChunkReply.$Properties> {
  const id: ChunkId = chunkId(request.id, 'id')
  const record = view.points.chunk(id)
  if (record === undefined || !isReferenced(record)) {
    throw new StoreError('NOT_FOUND', `chunk ${formatChunkId(id)} does not exist: check the id`)
  }
  const stripe = readStripe(view.points.records, record.stripe)
  const canRebuild = (isLeft: (member: ChunkRecord) => boolean): boolean =>
    stripe !== undefined &&
    stripe.members.filter(({ chunk }) => chunk !== undefined && isLeft(chunk)).length >= stripe.k
  // A client of version 0.2 reports UNAVAILABLE, and not DATA_LOST, only if a current replica does not respond.
  const hidesOutage =
    !request.knowsStripes && canRebuild((member) => toReplicas(disks, member).some(({ state }) => state === 'current'))
  const replicas = toReplicas(hidesOutage ? withoutOutages(disks) : disks, record)
  return {
    chunk: {
      id,
      length: record.length,
      root: record.root,
      replicas,
      stripe: record.stripe ?? 0,
      ...(record.awaitsRefill && { awaitsRefill: true }),
    },
    disks: disks.diskAddresses(replicas.map((replica) => replica.disk).sort((a, b) => a - b)),
    copies: record.copies,
    references: record.references,
    pinned: record.pinned,
    ruined:
      !record.awaitsRefill &&
      !mayReturn(record.replicas, disks) &&
      !canRebuild((member) => mayReturn(member.replicas, disks)),
    ...(stripe && { stripe: toStripe(disks, stripe) }),
  }
}

function withoutOutages(disks: DiskLookup): Pick<DiskLookup, 'replicaState'> {
  return { replicaState: (disk, stored) => (stored === 'current' ? stored : disks.replicaState(disk, stored)) }
}

/** One page of a bucket's objects in byte order, folded at the delimiter. Stops if the caller leaves. */
export async function listObjects(
  view: MetaQueries,
  request: holdfast.v1.ListObjectsRequest,
  caller?: Pick<Caller, 'check'>,
): Promise<holdfast.v1.ListObjectsReply.$Properties> {
  const { bucket, limit } = await checkListing(view, request)
  const walk = new ListWalk(view, bucket, request)
  const entries = await walk.take(startKey(request), limit + 1, caller)
  const applied = await view.applied()
  const more = entries.length > limit
  const page = more ? entries.slice(0, limit) : entries
  return { entries: page, next: more ? (page.at(-1)?.key ?? '') : '', index: applied?.index ?? 0 }
}

/** Validates a request for a page. Resolves to the bucket's number and the size of the page. */
export async function checkListing(
  view: MetaQueries,
  request: Pick<holdfast.v1.ListObjectsRequest, 'bucket' | 'prefix' | 'after' | 'delimiter' | 'limit'>,
  removed?: { readonly number: number },
): Promise<{ readonly bucket: number; readonly limit: number }> {
  checkBucketOrVolumes(request.bucket)
  const bucket = removed ?? (await view.bucket(request.bucket))
  if (bucket === undefined) throw await bucketNotFound(view, request.bucket)
  for (const field of ['prefix', 'after', 'delimiter'] as const) {
    if (utf8(request[field]).length > keyBytesMax) {
      throw new StoreError('INVALID_ARGUMENT', `field ${field} is too long: use at most ${keyBytesMax} bytes`)
    }
  }
  const wanted = safeCounter(request.limit, 'limit', limits.listPageMax)
  return { bucket: bucket.number, limit: wanted === 0 ? limits.listPageMax : wanted }
}

/** The first key to read: past `after`, and past all its keys if it is a folded prefix. */
function startKey(request: holdfast.v1.ListObjectsRequest): Uint8Array | undefined {
  const { prefix, after, delimiter } = request
  const start = utf8(prefix)
  if (after === '') return start
  // A delimiter of several characters may begin in the prefix: then nothing was folded at it.
  const isBeyond = after.length >= prefix.length + delimiter.length
  const folded = delimiter !== '' && isBeyond && after.startsWith(prefix) && after.endsWith(delimiter)
  const skipped = request.s3 ? foldedPrefix(after, prefix, delimiter) : folded ? after : undefined
  const next = skipped === undefined ? utf8(`${after}\0`) : keyAfterPrefix(utf8(skipped))
  if (next === undefined) return undefined
  return compareBytes(next, start) < 0 ? start : next
}

/**
 * Iterates over a bucket's keys, and skips each folded prefix with one seek. A client that does not ask for any keys
 * may use them as file names, so it gets only clean paths.
 */
class ListWalk {
  readonly #view: MetaQueries
  readonly #bucket: number
  readonly #request: holdfast.v1.ListObjectsRequest
  readonly #prefixBytes: Uint8Array
  /** Batch size while folding. Resets to 1 after a prefix, since another is likely, and doubles otherwise. */
  #batch = 1

  constructor(view: MetaQueries, bucket: number, request: holdfast.v1.ListObjectsRequest) {
    this.#view = view
    this.#bucket = bucket
    this.#request = request
    this.#prefixBytes = utf8(request.prefix)
  }

  async take(
    from: Uint8Array | undefined,
    count: number,
    caller?: Pick<Caller, 'check'>,
  ): Promise<holdfast.v1.ObjectEntry.$Properties[]> {
    const out: holdfast.v1.ObjectEntry.$Properties[] = []
    let next = from
    while (next !== undefined && out.length < count) {
      caller?.check()
      next = await this.#step(next, count - out.length, out)
    }
    return out
  }

  /** Reads one batch. Returns the next key, or undefined at the end. */
  async #step(
    from: Uint8Array,
    count: number,
    out: holdfast.v1.ObjectEntry.$Properties[],
  ): Promise<Uint8Array | undefined> {
    const { prefix, delimiter, anyKeys, s3 } = this.#request
    const batch = delimiter === '' ? count : Math.min(count, this.#batch)
    const objects = await this.#view.objects(this.#bucket, this.#prefixBytes, from, batch)
    for (const { key, record } of objects) {
      const folded = foldedPrefix(key, prefix, delimiter)
      if (folded !== undefined) {
        if (anyKeys || isCleanPath(`${folded}x`)) out.push({ key: folded, isPrefix: true })
        this.#batch = 1
        return keyAfterPrefix(utf8(folded))
      }
      if (anyKeys || isCleanPath(key)) out.push(s3 ? s3Entry(key, record) : toEntry(key, record))
    }
    this.#batch = Math.min(2 * this.#batch, foldingBatch)
    const last = objects.at(-1)
    return last === undefined || objects.length < batch ? undefined : utf8(`${last.key}\0`)
  }
}
