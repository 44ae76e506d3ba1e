/**
 * The leader's side of fsck: checks each chunk's redundancy, and finds the objects and byte ranges that lost chunks
 * affect. With `deep`, nodes first verify every replica, and corrupt ones are quarantined and repaired as usual.
 *
 * The client holds the cursor, so the leader keeps no state and a failover costs one page. Unreferenced chunks pass.
 */

import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import { concerns } from '../../../core/meta/replicas/incidents.ts'
import type { ChunkRecord, IncidentRecord, ObjectRecord } from '../../../core/meta/schema/records.ts'
import { hasManifest } from '../../../core/meta/objects/manifests.ts'
import { sequenceOf } from '../../../core/meta/objects/versions.ts'
import { plainLength } from '../../../core/object/encrypted-size.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { listVersions, type ListedVersion } from '../../state/version-list.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../../rpc/callers.ts'
import { discardedOf } from '../repair/discarded.ts'
import { checkStripes, type IsBad, type ListedChunk, PageStripes, parityByData, strayMember } from './fsck-stripes.ts'
import { firstUploadKey, isUploadPlace, partsFrom, uploadsFrom } from './fsck-uploads.ts'
import type { ReplicaVerifier } from './replica-verifier.ts'
import type { HealthControl } from '../nodes/health-control.ts'
import { checkingOf } from '../repair/checking.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import type { NodeView } from '../nodes/views.ts'
import { redundancyOf } from '../repair/redundancy.ts'
import { hasArchive } from '../refill/status.ts'

/** Chunks per reply, for a metadata check and for a deep check. */
const chunksMax = 2048
const deepChunksMax = 48
const objectsMax = 512
const uploadsMax = 64
/** Chunks of small objects that are looked up concurrently. */
const togetherChunks = 256
const bucketsAtOnce = 1
const unheardRetryMs = 200
const reportWaitMs = 5000
/** Maximum number of nodes named in an error. */
const namedMax = 8

type Problem = holdfast.v1.ChunkProblem.$Properties & { readonly chunk: ChunkId }

export interface FsckParts {
  readonly context: LeaderContext
  readonly topology: Topology
  readonly verifier: ReplicaVerifier
  readonly health: Pick<HealthControl, 'unheard'>
  /** Work stops when the caller cancels. */
  readonly caller?: Caller | undefined
}

/**
 * Throws OVERLOADED, which clients retry, while a silent node may be dead. Its replicas would be reported as healthy.
 */
function checkHeard({ health }: FsckParts): void {
  const nodes = health.unheard()
  if (nodes.length === 0) return
  const more = nodes.length > namedMax ? ` and ${nodes.length - namedMax} more` : ''
  const named = `${nodes.slice(0, namedMax).join(', ')}${more}`
  throw notYet(
    `the meta leader has no heartbeat from storage ${named}, and will know in a few seconds whether it is down`,
  )
}

/** Likewise for a chunk without a valid replica, during the first seconds of a report. Most reports end by then. */
function checkReported({ context, topology }: FsckParts, { replicas }: ChunkRecord): void {
  for (const { disk } of replicas) {
    const view = topology.disks.get(disk)
    if (view?.check?.phase === 'reporting' && context.nowMs() < view.check.sinceMs + reportWaitMs)
      throw notYet(`storage ${view.record.node} is back and is still reporting its replicas`)
  }
}

function notYet(why: string): StoreError {
  return new StoreError('OVERLOADED', `not known yet: ${why}: try again`, { details: { retryAfterMs: unheardRetryMs } })
}

/** Checks one page of chunks, starting at `from`. */
export async function checkChunks(
  parts: FsckParts,
  from: ChunkId,
  deep: boolean,
): Promise<holdfast.v1.CheckChunksReply.$Properties> {
  const { context, topology, caller } = parts
  await context.barrier()
  checkHeard(parts)
  caller?.check()
  const limit = deep ? deepChunksMax : chunksMax
  const page = await context.queries.chunksFrom(from, limit)
  const held = page.filter(({ record }) => isReferenced(record))
  const read = deep ? await readCopies(parts, held) : { copies: 0, bad: [], unread: 0 }
  const bad = new Set(read.bad.map(({ chunk, disk }) => `${chunk}/${disk}`))
  const isBad: IsBad = (chunk, disk) => bad.size > 0 && bad.has(`${chunk}/${disk}`)
  const records = held.map(({ record }) => record)
  const stripes = await PageStripes.read(parts, records, isBad)
  const failures = await failuresFor(context, topology, records)
  const next = page.length < limit ? 0 : (page.at(-1)?.chunk ?? 0) + 1
  const compared = await checkStripes(context, from, next)
  const checked = held.flatMap((listed) => {
    const { chunk, record } = listed
    if (record.stripe !== undefined && stripes.of(listed) === undefined) {
      const stray = strayMember(context, chunk)
      // The stripe has ended since the page was read, so the record is outdated.
      if (stray === undefined) return []
      compared.mismatches.push(stray)
    }
    const counted = topology.counted(record.replicas).filter(({ disk }) => !isBad(chunk, disk)).length
    return [{ chunk, record, counted, isParity: stripes.isParity(listed) }]
  })
  const badCopies = deep ? [...knownBad(topology, held), ...read.bad] : []
  const spoiled = new Set(badCopies.map(({ chunk }) => chunk))
  const harmed = checked.filter(({ chunk, counted }) => counted === 0 || spoiled.has(chunk))
  const discarded = await discardedAmong(context, stripes, harmed)
  const parity = new Set(checked.flatMap(({ chunk, isParity }) => (isParity ? [chunk] : [])))
  // Skip deleted chunks, which would otherwise be reported until their grace period ends.
  const problems = badCopies
    .filter(({ chunk }) => !discarded.has(chunk))
    .map((problem) => (parity.has(problem.chunk) ? { ...problem, parity: true } : problem))
  const reply = { chunks: held.length, parityChunks: parity.size, short: 0, checking: 0, lost: 0, ruined: 0, bytes: 0 }
  let { unread } = read
  let restoring = 0
  for (const listed of checked) {
    const { chunk, record, counted, isParity } = listed
    const { length, copies } = record
    if (!isParity) reply.bytes += length
    const isSafe = counted >= copies && !stripes.sharesNode(listed) && !stripes.dependsOnMachine(listed)
    if (isSafe || discarded.has(chunk) || isKept(context, record)) continue
    if (record.awaitsRefill === true) {
      reply.short++
      restoring++
      continue
    }
    const loss = stripes.lossOf(listed)
    const checking = checkingOf(topology, record.replicas).length
    if (loss?.isChecking ?? (checking > 0 && counted + checking >= copies)) {
      for (const away of loss?.away ?? []) checkReported(parts, away)
      reply.short++
      reply.checking++
      if (deep && counted === 0) unread += Math.max(1, checking)
      continue
    }
    if (loss === undefined) reply.short++
    else {
      reply.lost++
      if (loss.isRuined) reply.ruined++
    }
    const sinceMs = awaySince(context, topology, loss?.away ?? [record], failures)
    problems.push({ chunk, length, copies, counted, kind: loss === undefined ? 'short' : 'lost', sinceMs })
  }
  const all = await context.queries.applied()
  const totals = all && { totalRecords: all.chunks, totalObjects: all.objects, totalBytes: all.bytes }
  return {
    ...reply,
    ...compared,
    ...totals,
    records: page.length,
    restoring,
    hasArchive: reply.lost > 0 && hasArchive(context),
    hasSummaries: context.points.summaries().phase === 'ready',
    copiesRead: read.copies,
    copiesUnread: unread,
    problems,
    next,
  }
}

/** A mark outlasts the restore of its object by a few entries. */
function isKept({ points }: LeaderContext, { keptBy }: ChunkRecord): boolean {
  return keptBy !== undefined && points.manifest(keptBy)?.state !== 'committed'
}

/** The chunks that only deleted objects refer to. Parity is deleted with the data of its stripe. */
async function discardedAmong(
  { queries }: LeaderContext,
  stripes: PageStripes,
  chunks: readonly ListedChunk[],
): Promise<Set<ChunkId>> {
  const named = chunks.map((listed) => stripes.namedAs(listed))
  const discarded = await discardedOf(queries, named)
  return new Set(chunks.flatMap(({ chunk }, i) => (discarded.has(named[i]?.chunk ?? chunk) ? [chunk] : [])))
}

/** If any chunk is lost, the retained incidents, newest first. Only they record when a disk or replica failed. */
async function failuresFor(
  context: LeaderContext,
  topology: Topology,
  records: readonly (ChunkRecord | undefined)[],
): Promise<IncidentRecord[]> {
  if (records.every((record) => record === undefined || topology.counted(record.replicas).length > 0)) return []
  const head = await context.queries.incidents()
  if (head === undefined) return []
  return (await context.queries.incidentsFrom(head.from, head.next)).map(({ record }) => record).reverse()
}

/** Wall time at which one of the chunks last lost a replica. 0 if unknown. */
function awaySince(
  context: LeaderContext,
  topology: Topology,
  records: readonly ChunkRecord[],
  failures: readonly IncidentRecord[],
): number {
  let sinceMs = 0
  for (const replica of records.flatMap(({ replicas }) => replicas)) {
    if (topology.counted([replica]).length > 0) continue
    const node = topology.nodeOf(replica.disk)
    const wentMs =
      replica.state === 'current' && node?.health === 'down'
        ? wentAt(context, node)
        : failures.find((failure) => concerns(failure, [replica]))?.detectedMs
    sinceMs = Math.max(sinceMs, wentMs ?? 0)
  }
  return sinceMs
}

/** After a graceful shutdown, the node's record is updated only if and when it times out. */
function wentAt(context: LeaderContext, { record, stoppedMs }: NodeView): number {
  return stoppedMs === undefined ? record.sinceMs : context.toWallMs(stoppedMs)
}

interface CopiesRead {
  readonly copies: number
  readonly unread: number
  readonly bad: Problem[]
}

/** Replicas already known to be corrupt. They are reported without being read again. */
function knownBad(topology: Topology, page: readonly ListedChunk[]): Problem[] {
  return page.flatMap(({ chunk, record }) =>
    record.replicas.flatMap(({ disk, state }) =>
      state === 'corrupt' ? [{ chunk, disk, node: topology.nodeOf(disk)?.id ?? '', kind: 'corrupt' }] : [],
    ),
  )
}

/** Verifies every valid replica, or those pending deletion if no other is left. All disks run in parallel. */
async function readCopies(
  { context, topology, verifier }: FsckParts,
  page: readonly ListedChunk[],
): Promise<CopiesRead> {
  const byDisk = new Map<DiskNumber, ChunkId[]>()
  const needed = new Set<ChunkId>()
  for (const { chunk, record } of page) {
    const { counted, spared } = redundancyOf(topology, { wanted: record.copies, replicas: record.replicas })
    if (spared.length > 0) needed.add(chunk)
    for (const disk of [...counted.map((copy) => copy.disk), ...spared]) {
      byDisk.set(disk, [...(byDisk.get(disk) ?? []), chunk])
    }
  }
  const bad: Problem[] = []
  let copies = 0
  let unread = 0
  await Promise.all(
    [...byDisk].map(async ([disk, chunks]) => {
      try {
        const proof = await verifier.examine(disk, chunks)
        const isBad = (chunk: ChunkId): boolean => needed.has(chunk) || !proof.pendingDeletion.includes(chunk)
        const corrupt = proof.corrupt.filter(isBad)
        copies += proof.intact.length + corrupt.length
        const place = { disk, node: topology.nodeOf(disk)?.id ?? '' }
        for (const chunk of corrupt) bad.push({ chunk, ...place, kind: 'corrupt' })
        for (const chunk of proof.missing.filter(isBad)) bad.push({ chunk, ...place, kind: 'missing' })
      } catch (error) {
        context.check()
        if (!isStoreError(error)) throw error
        unread += chunks.length
      }
    }),
  )
  return { copies, unread, bad }
}

/** Checks the objects and their older versions after the cursor, or the next pages of a large object. */
export async function checkObjects(
  parts: FsckParts,
  place: holdfast.v1.FsckPlace | null | undefined,
): Promise<holdfast.v1.CheckObjectsReply.$Properties> {
  const { context, caller } = parts
  await context.barrier()
  checkHeard(parts)
  caller?.check()
  const from = place?.bucket ?? ''
  const bucket = (await context.queries.buckets(from, bucketsAtOnce)).at(0)
  if (bucket === undefined) return {}
  const { name, record } = bucket
  const within = name === from && place !== null && place !== undefined ? place : undefined
  const walk = { ...parts, named: new Set(place?.named), parity: await parityByData(parts, place?.named ?? []) }
  if (within !== undefined && isUploadPlace(within)) return checkUploads(walk, record.number, within)
  // A version that is checked in part comes again.
  const afterSequence = within?.version ? within.version + (within.page > 0 ? 1 : 0) : 0
  const range = { after: within?.key, afterSequence, limit: objectsMax }
  const objects = await listVersions(context.queries, record.number, range)
  const placeOf = ({ key, object }: ListedVersion) => ({ bucket: name, key, version: sequenceOf(object) })
  const damage: holdfast.v1.ObjectDamage.$Properties[] = []
  const uses: holdfast.v1.ChunkUse.$Properties[] = []
  let checked = 0
  let chunks = 0
  while (checked < objects.length) {
    caller?.check()
    const before = objects[checked - 1]
    if (chunks >= chunksMax && before !== undefined) {
      return { objects: checked, damage, uses, next: placeOf(before) }
    }
    const group = smallOnes(objects, checked)
    const intact = await intactAmong(walk, group)
    const reads = await Promise.all(
      group.map(async ({ key, object }, i): Promise<ObjectRead> => {
        if (intact[i] === true) return { damage: [], named: [], chunks: object.chunks }
        const goesOn = within !== undefined && within.key === key && within.version === sequenceOf(object)
        return checkObject(walk, object, goesOn ? within : { page: 0, offset: 0 })
      }),
    )
    for (const [i, listed] of group.entries()) {
      const read = reads[i]
      if (read === undefined) continue
      const { key, object, replacedMs } = listed
      const found = {
        bucket: name,
        key,
        version: object.version,
        ...(replacedMs > 0 && { versionId: listed.versionId }),
      }
      for (const lost of read.damage) damage.push({ ...lost, ...found })
      for (const chunk of read.named) uses.push({ chunk, ...found })
      chunks += read.chunks
      if (read.next !== undefined) return { objects: checked, damage, uses, next: { ...placeOf(listed), ...read.next } }
      checked++
    }
  }
  const last = objects.at(-1)
  if (last !== undefined && objects.length === objectsMax) {
    return { objects: checked, damage, uses, next: placeOf(last) }
  }
  const hasUploads = (await uploadsFrom(context.queries, record.number, firstUploadKey, 1)).length > 0
  return {
    objects: checked,
    damage,
    uses,
    next: hasUploads ? { bucket: name, key: firstUploadKey } : afterBucket(name),
  }
}

/** The next bucket begins after this name. */
function afterBucket(name: string): holdfast.v1.FsckPlace.$Properties {
  return { bucket: `${name}\0` }
}

/** Checks the parts of open uploads from the cursor on. They do not count as objects. */
async function checkUploads(
  walk: Walk,
  bucketNumber: number,
  place: holdfast.v1.FsckPlace,
): Promise<holdfast.v1.CheckObjectsReply.$Properties> {
  const { queries } = walk.context
  const { bucket } = place
  const damage: holdfast.v1.ObjectDamage.$Properties[] = []
  const uses: holdfast.v1.ChunkUse.$Properties[] = []
  const uploads = await uploadsFrom(queries, bucketNumber, place.key, uploadsMax + 1)
  let chunks = 0
  for (const { upload, key, isResumed } of uploads.slice(0, uploadsMax)) {
    for await (const part of partsFrom(queries, upload.id, isResumed ? place.version : 0)) {
      walk.caller?.check()
      const cursor = { bucket, key, version: part.number }
      if (chunks >= chunksMax) return { damage, uses, next: cursor }
      const start = isResumed && part.number === place.version ? place : { page: 0, offset: 0 }
      const read = await checkObject(walk, { ...part, attributes: upload.record.attributes }, start)
      const found = { bucket, key: upload.key, part: { uploadId: upload.id, number: part.number } }
      for (const lost of read.damage) damage.push({ ...lost, ...found })
      for (const chunk of read.named) uses.push({ chunk, ...found })
      if (read.next !== undefined) return { damage, uses, next: { ...cursor, ...read.next } }
      chunks += Math.max(1, read.chunks)
    }
  }
  const next = uploads[uploadsMax]
  return { damage, uses, next: next === undefined ? afterBucket(bucket) : { bucket, key: next.key } }
}

/** The next batch of objects to check concurrently, at least one. */
function smallOnes(objects: readonly ListedVersion[], at: number): readonly ListedVersion[] {
  let end = at
  for (let chunks = 0; end < objects.length; end++) {
    chunks += Math.max(1, objects[end]?.object.chunks ?? 0)
    if (chunks > togetherChunks && end > at) break
  }
  return objects.slice(at, end)
}

/**
 * For each small object, whether all its chunks have a valid replica and none is asked about. That holds for nearly
 * all, and takes one read of chunk records for the whole group.
 */
async function intactAmong(
  { context: { queries }, topology, named, parity }: Walk,
  group: readonly ListedVersion[],
): Promise<boolean[]> {
  if (group.length === 1) return []
  const pages = await Promise.all(
    group.map(async ({ object }) => (hasManifest(object) ? queries.page(object.manifest, 0) : undefined)),
  )
  const ids = pages.flatMap((page = []) => page.map(({ id }) => id))
  const records = await queries.chunks(ids)
  const valid = new Set(ids.filter((_, i) => topology.counted(records[i]?.replicas ?? []).length > 0))
  return pages.map(
    (page = [], i) =>
      page.length === group[i]?.object.chunks &&
      page.every(({ id }) => valid.has(id) && !named.has(id) && !parity.has(id)),
  )
}

interface Walk extends FsckParts {
  /** Chunks whose objects the caller wants listed. */
  readonly named: ReadonlySet<ChunkId>
  /** The parity chunks in `named`, by the data chunk that stands for them in a manifest. */
  readonly parity: ReadonlyMap<ChunkId, readonly ChunkId[]>
}

/** An object or a part. */
type Content = Pick<ObjectRecord, 'manifest' | 'chunks' | 'attributes'>

interface PagePlace {
  readonly page: number
  readonly offset: number
}

interface ObjectRead extends Omit<PageRead, 'end'> {
  /** Where to continue if the object did not fit one reply. */
  readonly next?: PagePlace
}

async function checkObject(walk: Walk, object: Content, { page: from, offset: start }: PagePlace): Promise<ObjectRead> {
  const damage: ObjectRead['damage'] = []
  const named: ChunkId[] = []
  let chunks = 0
  let offset = start
  const pages = hasManifest(object) ? ((await walk.context.queries.manifest(object.manifest))?.pages ?? 0) : 0
  for (let page = from; page < pages; page++) {
    if (chunks >= chunksMax) return { damage, named, chunks, next: { page, offset } }
    const read = await checkPage(walk, object, page, offset)
    damage.push(...read.damage)
    named.push(...read.named)
    offset = read.end
    chunks += read.chunks
  }
  return { damage, named, chunks }
}

interface PageRead {
  readonly chunks: number
  readonly end: number
  readonly damage: { offset: number; length: number; sinceMs: number; chunk: ChunkId; ruined: boolean }[]
  /** The page's chunks that are in `Walk.named`. */
  readonly named: readonly ChunkId[]
}

async function checkPage(walk: Walk, object: Content, page: number, from: number): Promise<PageRead> {
  const { context, topology, named, parity } = walk
  // The page is missing if the object was replaced or deleted meanwhile.
  const entries = (await context.queries.page(object.manifest, page)) ?? []
  const ids = entries.map(({ id }) => id)
  const records = await context.queries.chunks(ids)
  const failures = await failuresFor(context, topology, records)
  const stripes = await PageStripes.read(
    walk,
    records.filter((record) => record !== undefined && topology.counted(record.replicas).length === 0),
  )
  const damage: PageRead['damage'] = []
  let offset = from
  for (const [i, { id, length: stored }] of entries.entries()) {
    const length = object.attributes?.encryption === undefined ? stored : plainLength(stored)
    const record = records[i]
    const loss = record && stripes.lossOf({ chunk: id, record })
    if (loss?.isChecking === true) for (const away of loss.away) checkReported(walk, away)
    // The record is outdated if its stripe has ended since it was read.
    if (
      loss?.isChecking === false &&
      (record?.stripe === undefined || context.points.chunk(id)?.stripe !== undefined)
    ) {
      const sinceMs = awaySince(context, topology, loss.away, failures)
      damage.push({ offset, length, sinceMs, chunk: id, ruined: loss.isRuined })
    }
    offset += length
  }
  const found = ids.flatMap((id) => [...(named.has(id) ? [id] : []), ...(parity.get(id) ?? [])])
  return { chunks: entries.length, end: offset, damage, named: found }
}
