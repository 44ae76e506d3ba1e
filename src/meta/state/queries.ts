/**
 * Typed reads of the metadata state, so that handlers and controllers never decode keys and values themselves.
 *
 * Each call reads the locally applied state. For a linearizable read, call `replicator.barrier()` first. Scans are
 * paged by an inclusive `from` and a `limit`. Pages may come from different indexes unless they share a snapshot.
 */

import { decode, type Schema } from '../../base/schema.ts'
import { machineKeys, type MachineRecord, machinesRecord } from '../../core/meta/machines/schema.ts'
import { groupKeys } from '../../core/meta/identity/schema.ts'
import { type UserRecord, userRecord } from '../../core/meta/schema/access-records.ts'
import { bucketKeys, type DocumentRecord, documentRecord } from '../../core/meta/schema/bucket-settings.ts'
import { type GatewayRecord, gatewaysRecord } from '../../core/meta/schema/gateway-records.ts'
import { keyAfterPrefix, keyParts, keys, prefixEnd } from '../../core/meta/schema/keys.ts'
import { neverPaired, pairingKey, pairingRecord, type StoredPairing } from '../../core/meta/schema/pairing-records.ts'
import { manifestIdsOf } from '../../core/meta/objects/commit.ts'
import { findVersion, type RecordReader, type Version } from '../../core/meta/objects/versions.ts'
import {
  type AppliedRecord,
  appliedRecord,
  type BucketRecord,
  bucketRecord,
  type ChunkRecord,
  chunkRecord,
  type ClusterRecord,
  clusterRecord,
  type DiskChunkRecord,
  diskChunkRecord,
  type DiskRecord,
  diskRecord,
  type FindingRecord,
  findingRecord,
  type HistoryHead,
  historyHead,
  type HistoryRecord,
  historyRecord,
  type IncidentRecord,
  incidentRecord,
  type IncidentsRecord,
  incidentsRecord,
  type LeaseRecord,
  leaseRecord,
  lossesRecord,
  type ManifestRecord,
  manifestRecord,
  type NodeRecord,
  nodeRecord,
  type ProcessMachine,
  type GrowthRecord,
  growthRecord,
  processMachinesRecord,
  type ObjectRecord,
  objectRecord,
  type PageChunk,
  type OutcomeRecord,
  outcomeRecord,
  pageRecord,
  rawChunkRecord,
  type RepairRecord,
  repairRecord,
  type ServiceRecord,
  serviceRecord,
  type SessionRecord,
  sessionRecord,
  shortRecord,
  trashRecord,
  unverifiedRecord,
} from '../../core/meta/schema/records.ts'
import { HotRecords, keyName } from '../../core/meta/view.ts'
import type { ChunkId, CommitId, DiskNumber, LeaseId, NodeId } from '../../model/ids.ts'
import type { KvEntry, KvRange, KvSnapshot } from '../../ports/kv.ts'
import { bucketsWithFeed, createFeedPoints, type FeedPoints } from '../feed/queries.ts'
import { createJobQueries, type JobQueries } from '../jobs/queries.ts'
import { pageOf, type PageSection, wholePage } from '../uploads/composite.ts'
import { createUploadQueries, type UploadQueries } from '../uploads/queries.ts'
import { type AccessPoints, createAccessPoints } from './access-points.ts'
import { objectRange, scanOf } from './scan.ts'
import { createStripeQueries, type StripeQueries } from './stripe-queries.ts'
import { noHold, timeKey, type TimeRecord, timeRecord } from '../../core/meta/time/schema.ts'
import {
  chunkOfLimitedKey,
  defaultsKey,
  type DefaultsRecord,
  defaultsRecord,
  limitedKey,
  noDefaults,
} from '../../core/meta/defaults/schema.ts'
import { createUsageQueries, type UsageQueries } from '../usage/queries.ts'
import { noSummaries, summariesKey, type SummariesRecord, summariesRecord } from '../../core/meta/summaries/schema.ts'

/** The reads that queries need. `WriteBackBuffer` and `KvSnapshot` both provide them. */
export interface KvReader {
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  iterate(range: KvRange): AsyncIterable<KvEntry>
  /** Reads sorted, nearby keys below `end` in one scan. */
  getNear?(sorted: readonly Uint8Array[], end: Uint8Array): Promise<(Uint8Array | undefined)[]>
}

/**
 * Synchronous reads of single records. They are consistent with each other and cheaper than asynchronous reads, but may
 * block on the disk, so use them for only a few records.
 */
export interface MetaPoints extends FeedPoints, AccessPoints {
  /** For the readers in core. */
  readonly records: RecordReader
  cluster(): ClusterRecord | undefined
  time(): TimeRecord
  defaults(): DefaultsRecord
  /** The summaries may be used only in the phase `ready`. */
  summaries(): SummariesRecord
  /** The machines of `holdfast server`, in the order in which they joined. The same array until one changes. */
  machines(): readonly MachineRecord[]
  /** The cluster's count of disk losses. */
  losses(): number
  bucket(name: string): BucketRecord | undefined
  object(bucketNumber: number, key: string): ObjectRecord | undefined
  /** The version or delete marker with this id. For an empty id, the latest. */
  version(bucketNumber: number, key: string, versionId: string): Version | undefined
  pairing(bucketNumber: number): StoredPairing | undefined
  manifest(id: string): ManifestRecord | undefined
  page(manifest: string, page: number): readonly PageChunk[] | undefined
  chunk(id: ChunkId): ChunkRecord | undefined
  node(id: NodeId): NodeRecord | undefined
  disk(number: DiskNumber): DiskRecord | undefined
  session(id: string): SessionRecord | undefined
  /** The stored reply of a recent commit. */
  outcome(commitId: CommitId): OutcomeRecord | undefined
}

/** `hot` is apply's cache of decoded records for the same state. Every object needs the same few disks and buckets. */
export function createPoints(
  read: (key: Uint8Array) => Uint8Array | undefined,
  hot: () => HotRecords = () => new HotRecords(),
): MetaPoints {
  function one<T>(key: Uint8Array, schema: Schema<T>): T | undefined {
    const value = read(key)
    return value === undefined ? undefined : decode(schema, value)
  }
  function often<T>(key: Uint8Array, schema: Schema<T>, absent?: T): T | undefined {
    const records = hot()
    const name = keyName(key)
    const known = records.get(name) as T | undefined
    if (known !== undefined) return known
    const record = one(key, schema) ?? absent
    if (record !== undefined) records.set(name, record)
    return record
  }
  return {
    ...createAccessPoints(often, one),
    records: { get: one },
    ...createFeedPoints({ get: one }),
    cluster: () => often(keys.cluster(), clusterRecord),
    machines: () => often(machineKeys.machines(), machinesRecord, []) ?? [],
    time: () => often(timeKey, timeRecord, noHold) ?? noHold,
    defaults: () => often(defaultsKey, defaultsRecord, noDefaults) ?? noDefaults,
    summaries: () => often(summariesKey, summariesRecord, noSummaries) ?? noSummaries,
    losses: () => one(keys.losses(), lossesRecord)?.count ?? 0,
    bucket: (name) => often(keys.bucket(name), bucketRecord),
    object: (bucketNumber, key) => one(keys.object(bucketNumber, key), objectRecord),
    version: (bucketNumber, key, versionId) => findVersion({ get: one }, bucketNumber, key, versionId),
    pairing: (bucketNumber) => often(pairingKey(bucketNumber), pairingRecord, neverPaired)?.pairing,
    manifest: (id) => one(keys.manifest(id), manifestRecord),
    page: (manifest, page) => one(keys.page(manifest, page), pageRecord),
    chunk: (id) => one(keys.chunk(id), chunkRecord),
    node: (id) => often(keys.node(id), nodeRecord),
    disk: (number) => often(keys.disk(number), diskRecord),
    session: (id) => one(keys.session(id), sessionRecord),
    outcome: (commitId) => one(keys.outcome(commitId), outcomeRecord),
  }
}

/** In place of a disk number: every chunk, once. */
export const allDisks: DiskNumber = 0

/** An entry of the disk -> chunk index. */
export interface DiskEntry {
  readonly chunk: ChunkId
  readonly record: DiskChunkRecord
}

/** Reads of the state. Byte fields of the answers belong to the caller. */
export interface MetaQueries extends JobQueries, StripeQueries, UploadQueries, UsageQueries {
  /** Undefined until the first command was applied. */
  cluster(): Promise<ClusterRecord | undefined>
  /** Undefined until the first entry was applied. */
  applied(): Promise<AppliedRecord | undefined>
  bucket(name: string): Promise<BucketRecord | undefined>
  /** All buckets in byte order of their names, from `from` on. */
  buckets(from: string, limit: number): Promise<{ name: string; record: BucketRecord }[]>
  lifecycleRules(bucket: string): Promise<DocumentRecord | undefined>
  /** The names of the buckets that have lifecycle rules. */
  bucketsWithLifecycle(): Promise<string[]>
  bucketsWithFeed(): Promise<number[]>
  object(bucketNumber: number, key: string): Promise<ObjectRecord | undefined>
  /** Objects of a bucket with keys in [fromKey, end of `prefix`), at most `limit`. `fromKey` are key bytes, inclusive. */
  objects(
    bucketNumber: number,
    prefix: Uint8Array,
    fromKey: Uint8Array,
    limit: number,
  ): Promise<{ key: string; record: ObjectRecord }[]>
  /** Like `objects`, for older versions and delete markers. Those of one key come newest first. */
  history(
    bucketNumber: number,
    prefix: Uint8Array,
    fromKey: Uint8Array,
    limit: number,
  ): Promise<{ key: string; record: HistoryRecord }[]>
  historyHead(bucketNumber: number, key: string): Promise<HistoryHead | undefined>
  /** For a record that only one caller reads. */
  record<T>(key: Uint8Array, schema: Schema<T>): Promise<T | undefined>
  pairing(bucketNumber: number): Promise<StoredPairing | undefined>
  manifest(id: string): Promise<ManifestRecord | undefined>
  /** The manifests created by the commit that still exist. */
  manifestsOf(commitId: CommitId): Promise<{ id: string; record: ManifestRecord }[]>
  /** Unlike `MetaPoints.page`, this also assembles the pages of a composite manifest. */
  page(manifest: string, page: number, section?: PageSection): Promise<readonly PageChunk[] | undefined>
  chunk(id: ChunkId): Promise<ChunkRecord | undefined>
  /** The chunks of `ids`, in their order. Ids that lie close together are read in one scan. */
  chunks(ids: readonly ChunkId[]): Promise<(ChunkRecord | undefined)[]>
  /** Chunks by id, from one on. */
  chunksFrom(from: ChunkId, limit: number): Promise<{ chunk: ChunkId; record: ChunkRecord }[]>
  node(id: NodeId): Promise<NodeRecord | undefined>
  /** All nodes, sorted by id. */
  nodes(): Promise<{ id: NodeId; record: NodeRecord }[]>
  disk(number: DiskNumber): Promise<DiskRecord | undefined>
  /** All disks, sorted by number. */
  disks(): Promise<{ number: DiskNumber; record: DiskRecord }[]>
  lease(id: LeaseId): Promise<LeaseRecord | undefined>
  /** Open and expired leases that are not forgotten, by id. */
  leases(from: LeaseId, limit: number): Promise<{ id: LeaseId; record: LeaseRecord }[]>
  /** Manifests staged under the lease and not committed: what `abortUpload` is for once it expired. */
  uploads(lease: LeaseId, limit: number): Promise<string[]>
  /** Chunks with a replica (of any stored state, `deleting` included) on the disk, by id, below `toChunk` when given. */
  diskChunks(disk: DiskNumber, fromChunk: ChunkId, limit: number, toChunk?: ChunkId): Promise<DiskEntry[]>
  /** Like `diskChunks`, but streamed from one consistent view, without buffering. Also takes `allDisks`. */
  scanDisk(disk: DiskNumber, fromChunk: ChunkId, limit: number): AsyncIterable<DiskEntry>
  /** Chunks that the replica limit has kept at this target, by id. */
  limited(copies: number, fromChunk: ChunkId, limit: number): Promise<ChunkId[]>
  /** Chunks whose stored copies put them in the class (position in `repairClasses`), by id. */
  short(classIndex: number, fromChunk: ChunkId, limit: number): Promise<{ chunk: ChunkId; sinceMs: number }[]>
  /** Chunks that lost their last reference at or before `beforeMs`, oldest first. */
  garbage(beforeMs: number, limit: number, fromMs?: number, after?: GarbageEntry): Promise<GarbageEntry[]>
  /** Manifests trashed at or before `beforeMs` whose references are to be dropped, oldest first, with the next page. */
  trash(beforeMs: number, limit: number, fromMs?: number, after?: TrashEntry): Promise<TrashEntry[]>
  /** Corruption findings that are kept, in no particular order of time; at most `findingSlots`. */
  findings(): Promise<FindingRecord[]>
  session(id: string): Promise<SessionRecord | undefined>
  /** Operator settings for repair, if any. */
  repair(): Promise<RepairRecord | undefined>
  /** Undefined before failures are recorded. */
  incidents(): Promise<IncidentsRecord | undefined>
  incident(id: number): Promise<IncidentRecord | undefined>
  gateways(): Promise<{ readonly gateways: readonly GatewayRecord[] } | undefined>
  processMachines(): Promise<{ readonly processes: readonly ProcessMachine[] } | undefined>
  /** The service level when clients were last active. */
  service(): Promise<ServiceRecord | undefined>
  growth(): Promise<GrowthRecord | undefined>
  /** Incidents with ids in [from, to), rising. */
  incidentsFrom(from: number, to: number): Promise<{ id: number; record: IncidentRecord }[]>
  /** Repaired replicas that await verification, by chunk and disk, with their incidents. */
  unverified(
    fromChunk: ChunkId,
    fromDisk: DiskNumber,
    limit: number,
  ): Promise<{ chunk: ChunkId; disk: DiskNumber; incidents: readonly number[] }[]>
  /** Users by name, from `from` on. */
  users(from: string, limit: number): Promise<{ name: string; record: UserRecord }[]>
  /** The names of all stored policies, sorted. */
  policyNames(): Promise<string[]>
  groupNames(): Promise<string[]>
  /** Undecoded records, for a scan over several kinds. */
  entries(range: KvRange & { readonly limit: number }): Promise<KvEntry[]>
  /** Client sessions by id. */
  sessions(from: string, limit: number): Promise<{ id: string; record: SessionRecord }[]>
}

/** Queries on one consistent image of the state; must be closed. */
export interface MetaSnapshot extends MetaQueries, Pick<KvSnapshot, 'generation'> {
  close(): Promise<void>
}

/** `current` is called for each query, because a snapshot install may replace the store. */
export function createQueries(current: () => KvReader): MetaQueries {
  const single = singleQueries(current)
  const uploads = createUploadQueries(current)
  return {
    ...single,
    ...scanQueries(current),
    ...uploads,
    entries: (range) => scanOf(current)(range, (entry) => entry),
    ...createUsageQueries(current),
    ...createJobQueries(current),
    ...createStripeQueries(current),
    page: (manifest, page, section = wholePage) => pageOf(uploads, single.page, manifest, page, section),
  }
}

type Single =
  | 'cluster'
  | 'applied'
  | 'bucket'
  | 'lifecycleRules'
  | 'bucketsWithLifecycle'
  | 'bucketsWithFeed'
  | 'object'
  | 'historyHead'
  | 'record'
  | 'pairing'
  | 'manifest'
  | 'manifestsOf'
  | 'page'
  | 'chunk'
  | 'chunks'
  | 'node'
  | 'disk'
  | 'lease'
  | 'session'
  | 'repair'
  | 'incidents'
  | 'incident'
  | 'gateways'
  | 'processMachines'
  | 'service'
  | 'growth'

function singleQueries(current: () => KvReader): Pick<MetaQueries, Single> {
  async function one<T>(key: Uint8Array, schema: Schema<T>): Promise<T | undefined> {
    const value = await current().get(key)
    return value === undefined ? undefined : decode(schema, value)
  }

  return {
    cluster: () => one(keys.cluster(), clusterRecord),
    applied: () => one(keys.applied(), appliedRecord),
    bucket: (name) => one(keys.bucket(name), bucketRecord),
    lifecycleRules: (bucket) => one(bucketKeys.document('lifecycle', bucket), documentRecord),
    bucketsWithLifecycle: async () => {
      const gte = bucketKeys.document('lifecycle', '')
      const names: string[] = []
      for await (const { key } of current().iterate({ gte, lt: keyAfterPrefix(gte) ?? prefixEnd('F') })) {
        names.push(String.fromCharCode(...key.subarray(gte.length)))
      }
      return names
    },
    bucketsWithFeed: () => bucketsWithFeed(current()),
    object: (bucketNumber, key) => one(keys.object(bucketNumber, key), objectRecord),
    historyHead: (bucketNumber, key) => one(keys.historyHead(bucketNumber, key), historyHead),
    record: one,
    pairing: async (bucketNumber) => (await one(pairingKey(bucketNumber), pairingRecord))?.pairing,
    manifest: (id) => one(keys.manifest(id), manifestRecord),
    manifestsOf: async (commitId) => {
      const ids = manifestIdsOf(commitId)
      const sorted = ids.map(keys.manifest)
      const reader = current()
      const end = keyAfterPrefix(keys.manifest(ids.at(-1) ?? '')) ?? prefixEnd('m')
      const values = await (reader.getNear?.(sorted, end) ?? Promise.all(sorted.map((key) => reader.get(key))))
      return ids.flatMap((id, i) => {
        const value = values[i]
        return value === undefined ? [] : [{ id, record: decode(manifestRecord, value) }]
      })
    },
    page: (manifest, page) => one(keys.page(manifest, page), pageRecord),
    chunk: (id) => one(keys.chunk(id), chunkRecord),
    chunks: async (ids) => {
      if (ids.length === 0) return []
      const sorted = [...new Set(ids)].sort((a, b) => a - b)
      const last = sorted.at(-1) ?? 0
      const reader = current()
      const dense = last - (sorted[0] ?? 0) <= sorted.length * densityMin
      const few = sorted.length < scanMin
      if (few || !dense || reader.getNear === undefined)
        return Promise.all(ids.map((id) => one(keys.chunk(id), chunkRecord)))
      const values = await reader.getNear(sorted.map(keys.chunk), keys.chunk(last + 1))
      const byId = new Map(sorted.map((id, i) => [id, values[i]]))
      return ids.map((id) => {
        const value = byId.get(id)
        return value === undefined ? undefined : decode(chunkRecord, value)
      })
    },
    node: (id) => one(keys.node(id), nodeRecord),
    disk: (number) => one(keys.disk(number), diskRecord),
    lease: (id) => one(keys.lease(id), leaseRecord),
    session: (id) => one(keys.session(id), sessionRecord),
    repair: () => one(keys.repair(), repairRecord),
    incidents: () => one(keys.incidents(), incidentsRecord),
    incident: (id) => one(keys.incident(id), incidentRecord),
    gateways: () => one(keys.gateways(), gatewaysRecord),
    processMachines: () => one(keys.processMachines(), processMachinesRecord),
    service: () => one(keys.service(), serviceRecord),
    growth: () => one(keys.growth(), growthRecord),
  }
}

/** Small, because a disk scan runs for many seconds and each step delays the node's other work. */
const diskScanBatch = 128

function diskRange(disk: DiskNumber, fromChunk: ChunkId, limit: number, toChunk?: ChunkId): KvRange {
  const lt = toChunk === undefined ? keys.diskChunk(disk + 1, 0) : keys.diskChunk(disk, toChunk)
  return { gte: keys.diskChunk(disk, fromChunk), lt, limit }
}

function limitedRange(copies: number, fromChunk: ChunkId, limit: number): KvRange {
  return { gte: limitedKey(copies, fromChunk), lt: limitedKey(copies + 1, 0), limit }
}

function diskEntryOf({ key, value }: KvEntry): DiskEntry {
  return { chunk: keyParts.diskChunk(key).chunk, record: decode(diskChunkRecord, value) }
}

function chunkEntryOf({ key, value }: KvEntry): DiskEntry {
  return { chunk: keyParts.chunk(key), record: decode(rawChunkRecord, value) }
}

async function* scanDisk(reader: KvReader, disk: DiskNumber, from: ChunkId, limit: number): AsyncGenerator<DiskEntry> {
  const range = disk === allDisks ? { gte: keys.chunk(from), lt: prefixEnd('c'), limit } : diskRange(disk, from, limit)
  const entryOf = disk === allDisks ? chunkEntryOf : diskEntryOf
  for await (const entry of reader.iterate({ atOnce: diskScanBatch, ...range })) yield entryOf(entry)
}

type Scans = Omit<
  MetaQueries,
  Single | 'entries' | keyof UsageQueries | keyof JobQueries | keyof StripeQueries | keyof UploadQueries
>

function scanQueries(current: () => KvReader): Scans {
  const scan = scanOf(current)
  return {
    buckets: (from, limit) =>
      scan({ gte: keys.bucket(from), lt: prefixEnd('b'), limit }, (entry) => ({
        name: keyParts.bucketName(entry.key),
        record: decode(bucketRecord, entry.value),
      })),
    objects: (bucketNumber, prefix, fromKey, limit) =>
      scan(objectRange(keys.object(bucketNumber, ''), prefix, fromKey, limit), (entry) => ({
        key: keyParts.objectKey(entry.key),
        record: decode(objectRecord, entry.value),
      })),
    history: (bucketNumber, prefix, fromKey, limit) =>
      scan(objectRange(keys.historyStart(bucketNumber), prefix, fromKey, limit), (entry) => ({
        key: keyParts.historyKey(entry.key),
        record: decode(historyRecord, entry.value),
      })),
    nodes: () =>
      scan({ gte: keys.node(''), lt: prefixEnd('n') }, (entry) => ({
        id: keyParts.nodeId(entry.key),
        record: decode(nodeRecord, entry.value),
      })),
    disks: () =>
      scan({ gte: keys.disk(0), lt: prefixEnd('k') }, (entry) => ({
        number: keyParts.disk(entry.key),
        record: decode(diskRecord, entry.value),
      })),
    leases: (from, limit) =>
      scan({ gte: keys.lease(from), lt: prefixEnd('l'), limit }, (entry) => ({
        id: keyParts.lease(entry.key),
        record: decode(leaseRecord, entry.value),
      })),
    uploads: (lease, limit) =>
      scan(
        { gte: keys.upload(lease, firstId), lt: keys.upload(lease + 1, firstId), limit },
        (entry) => keyParts.upload(entry.key).manifest,
      ),
    chunksFrom: (from, limit) =>
      scan({ gte: keys.chunk(from), lt: prefixEnd('c'), limit }, (entry) => ({
        chunk: keyParts.chunk(entry.key),
        record: decode(chunkRecord, entry.value),
      })),
    diskChunks: (disk, fromChunk, limit, toChunk) => scan(diskRange(disk, fromChunk, limit, toChunk), diskEntryOf),
    scanDisk: (disk, fromChunk, limit) => scanDisk(current(), disk, fromChunk, limit),
    limited: (copies, fromChunk, limit) =>
      scan(limitedRange(copies, fromChunk, limit), ({ key }) => chunkOfLimitedKey(key)),
    short: (classIndex, fromChunk, limit) =>
      scan({ gte: keys.short(classIndex, fromChunk), lt: keys.short(classIndex + 1, 0), limit }, (entry) => ({
        chunk: keyParts.short(entry.key).chunk,
        sinceMs: decode(shortRecord, entry.value).sinceMs,
      })),
    garbage: (beforeMs, limit, fromMs = 0, after) =>
      scan({ gte: garbageStart(fromMs, after), lt: keys.garbage(beforeMs + 1, 0), limit }, (entry) =>
        keyParts.garbage(entry.key),
      ),
    trash: (beforeMs, limit, fromMs = 0, after) =>
      scan({ gte: trashStart(fromMs, after), lt: keys.trash(beforeMs + 1, firstId), limit }, (entry) => ({
        ...keyParts.trash(entry.key),
        nextPage: decode(trashRecord, entry.value).nextPage,
      })),
    findings: () => scan({ gte: keys.finding(0), lt: prefixEnd('x') }, (entry) => decode(findingRecord, entry.value)),
    incidentsFrom: (from, to) =>
      scan({ gte: keys.incident(from), lt: keys.incident(to) }, (entry) => ({
        id: keyParts.incident(entry.key),
        record: decode(incidentRecord, entry.value),
      })),
    unverified: (fromChunk, fromDisk, limit) =>
      scan({ gte: keys.unverified(fromChunk, fromDisk), lt: prefixEnd('v'), limit }, (entry) => ({
        ...keyParts.unverified(entry.key),
        incidents: decode(unverifiedRecord, entry.value).incidents,
      })),
    users: (from, limit) =>
      scan({ gte: keys.user(from), lt: prefixEnd('U'), limit }, (entry) => ({
        name: keyParts.accessName(entry.key),
        record: decode(userRecord, entry.value),
      })),
    groupNames: () =>
      scan({ gte: groupKeys.group(''), lt: groupKeys.group('~') }, ({ key }) => keyParts.accessName(key).slice(1)),
    policyNames: () => scan({ gte: keys.policy(''), lt: prefixEnd('P') }, (entry) => keyParts.accessName(entry.key)),
    sessions: (from, limit) =>
      scan({ gte: keys.session(from), lt: prefixEnd('e'), limit }, (entry) => ({
        id: keyParts.session(entry.key),
        record: decode(sessionRecord, entry.value),
      })),
  }
}

/** One scan beats single reads when at least one id in this many is wanted. */
const densityMin = 4
/** Fewer records are read one by one, because starting a scan costs several reads. */
const scanMin = 4
const firstId = '0'.repeat(32)

type GarbageEntry = ReturnType<typeof keyParts.garbage>
export type TrashEntry = ReturnType<typeof keyParts.trash> & { readonly nextPage: number }

function garbageStart(fromMs: number, after: GarbageEntry | undefined): Uint8Array {
  return after === undefined ? keys.garbage(fromMs, 0) : keys.garbage(after.sinceMs, after.chunk + 1)
}

function trashStart(fromMs: number, after: TrashEntry | undefined): Uint8Array {
  return after === undefined
    ? keys.trash(fromMs, firstId)
    : Uint8Array.of(...keys.trash(after.sinceMs, after.manifest), 0)
}
