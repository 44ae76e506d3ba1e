/**
 * The disk engine: stores one directory's chunks in an extent log with a LevelDB index (docs/design/disk.md).
 *
 * Guarantees: a resolved put is fdatasynced and survives a crash; reads are verified against checksums; a corrupt
 * replica is kept, no longer served, and reported once; a resolved delete stays deleted. A failed put may leave a stray
 * replica, which meta removes after a chunk report.
 *
 * A change holds the id's lock from lookup to the end of the append, so each log record states exactly what it frees.
 */

import { equalBytes } from '../../base/bytes.ts'
import { Semaphore } from '../../base/async/semaphore.ts'
import { sectorBytes } from '../../core/chunk/position.ts'
import type { Sum } from '../../core/chunk/sums.ts'
import { type IoKind, ioErrorClass, probeMsDefault } from '../../core/health/disk.ts'
import { freedBy } from '../../core/chunk/index-record.ts'
import type { Freed } from '../../core/chunk/record.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import type {
  ChunkReader,
  ChunkWriter,
  ClusterSettings,
  DiskEngine,
  DiskStatus,
  PutRequest,
  PutResult,
  ScrubStatus,
} from '../types.ts'
import type { DiskSpace } from '../../core/chunk/compaction.ts'
import type { DigestPage, SpanRange } from '../../core/chunk/digest-tree.ts'
import { DiskDigests } from './digests/disk-digests.ts'
import { Arena, type Slot } from './arena.ts'
import { Ballast } from './space/ballast.ts'
import { compactionDefaults, Compactor } from './space/compactor.ts'
import { placeUnknown } from './scrub/damaged-records.ts'
import { WriteBudget } from './space/write-budget.ts'
import { Wiper } from './wipe/wiper.ts'
import { IdentityKeeper } from './recovery/identity-keeper.ts'
import { readIdentity } from './recovery/identity-file.ts'
import { removeOpenMarker } from './index/open-marker.ts'
import { forgetRebuild, readMark } from './index/state.ts'
import { SmallCopies } from './index/small-copies.ts'
import { ExtentSizes } from './recovery/extent-sizes.ts'
import { KeyedLocks } from './keyed-locks.ts'
import type { LogItem } from './log/group-layout.ts'
import { Probe } from './health/probe.ts'
import type { DiskParts, OpenDisk } from './parts.ts'
import { checkPut, slotBytes, SlotWriter } from './put.ts'
import { deleteChunks } from './delete.ts'
import { blockRange, ExtentReader, InlineReader, mergedReadsOf, type ReadParts, RecentReads } from './read.ts'
import { holds, Replicas } from './replicas.ts'
import { Scrubber } from './scrub/scrubber.ts'
import type { DiskDeps, DiskGate, DiskOptions } from './types.ts'
import { TaskTracker } from './work.ts'
import { MarkFile } from './recovery/mark-file.ts'

const arenaBytesDefault = 64 * 1024 * 1024
/** Concurrent extent reads. They share the process's I/O threads with log writes. */
const readsMax = 8
/** How many of those may be bulk reads (all but the first piece of a chunk). */
const bulkReadsMax = 6
/** A disk is busy for this long after a client operation. */
const busyMs = 1000
/** Ids deleted by one batch of log records. */
const deleteBatch = 1024

export class Disk implements DiskEngine {
  readonly path: string
  readonly clean: boolean
  readonly rebuilt: boolean
  readonly mark: MarkFile
  readonly #deps: DiskDeps
  readonly #options: DiskOptions
  readonly #parts: DiskParts
  readonly #shared: OpenDisk
  readonly #gate: DiskGate
  readonly #sum: Sum
  readonly #arena: Arena
  readonly #locks = new KeyedLocks()
  readonly #identity: IdentityKeeper
  readonly #permits = new Semaphore(readsMax)
  readonly #bulk = new Semaphore(bulkReadsMax)
  readonly #work: TaskTracker
  readonly #budget: WriteBudget
  readonly #ballast: Ballast
  readonly #replicas: Replicas
  readonly #digests: DiskDigests
  readonly #probe: Probe
  readonly #scrubber: Scrubber
  readonly #copies: SmallCopies
  readonly #sizes: ExtentSizes
  readonly #compactor: Compactor
  readonly #wiper: Wiper
  readonly #reading: ReadParts
  readonly #readingCold: ReadParts
  readonly #recent = new RecentReads()
  #usedMs = Number.NEGATIVE_INFINITY
  #idMax: ChunkId
  #closed: Promise<void> | undefined

  constructor(deps: DiskDeps, options: DiskOptions, parts: DiskParts, gate: DiskGate, sum: Sum, idMax: ChunkId) {
    this.path = options.path
    this.clean = parts.clean
    this.rebuilt = parts.rebuilt
    this.#deps = deps
    this.#options = options
    this.#parts = parts
    this.#gate = gate
    this.#sum = sum
    this.#arena = new Arena(deps.extents.arena(options.arenaBytes ?? arenaBytesDefault))
    this.#work = new TaskTracker(gate)
    this.#ballast = new Ballast(deps.extents, parts, options.reserveBytes)
    const { clock, extents } = deps
    const compactor = (): Compactor => this.#compactor
    this.#budget = new WriteBudget({ ...parts, clock, ballast: this.#ballast, compactor }, options)
    this.#reading = this.#readParts(extents.scratch ?? ((bytes) => new Uint8Array(bytes)))
    this.#readingCold = { directScratch: extents.directScratch?.bind(extents), ...this.#reading }
    const shared = {
      path: options.path,
      deps,
      parts,
      gate,
      sum,
      locks: this.#locks,
      arena: this.#arena,
      work: this.#work,
    }
    this.#shared = shared
    const replicas = new Replicas(shared)
    this.#replicas = replicas
    const busy = (): boolean => clock.monotonicMs() - this.#usedMs < busyMs
    this.#digests = new DiskDigests(shared)
    this.#copies = new SmallCopies(parts, options.indexBytes)
    parts.log.copiesSmallChunks = () => this.#copies.areAdded
    this.#sizes = new ExtentSizes({ ...shared, replicas, extentBytes: options.extentBytes })
    this.#scrubber = new Scrubber({
      ...shared,
      replicas,
      copies: this.#copies,
      digests: this.#digests,
      options: options.scrub,
      busy,
    })
    const room = (): DiskSpace => this.#budget.forMoves
    const moving = { ...shared, replicas, options: options.compaction ?? compactionDefaults }
    this.#compactor = new Compactor({ ...moving, room })
    this.#wiper = new Wiper({ ...moving, ratePart: () => this.#compactor.ratePart })
    this.#identity = new IdentityKeeper(shared, parts.identity)
    this.#idMax = idMax
    const { diskId } = parts.identity
    const { probeMs: everyMs = probeMsDefault } = options
    const onRun = (): void => {
      this.#arena.trim((bytes) => deps.extents.arena(bytes))
      parts.table.retryRefused()
      this.#identity.probed()
      parts.space.refreshBackupRoom(deps.backupRoom)
      if (parts.space.stale) parts.space.refresh().catch(() => undefined)
      // Other programs may have used up free space since the last change.
      this.#compactor.schedule()
    }
    this.#probe = new Probe({ ...shared, diskId, table: parts.table, everyMs, ballast: this.#ballast, onRun })
    const mayWrite = async (): Promise<boolean> =>
      gate.failure === undefined && (await readIdentity(deps.files, this.path, sum))?.diskId === diskId
    this.mark = new MarkFile({ ...deps, path: this.path, mayWrite })
    this.#countRead(0)
  }

  /** At startup, before any append: repairs the identity files, and resumes the upgrade of the disk's format. */
  maintainIdentity(): Promise<void> {
    return this.#identity.maintain()
  }

  /** At startup: scans the index for chunks in missing or truncated extents. */
  sweepAll(): Promise<void> {
    return this.#replicas.sweepAll()
  }

  /** At startup: reports again the replicas that are still quarantined. */
  recall(): Promise<void> {
    return this.#replicas.reportQuarantined()
  }

  /** Starts background work. */
  async begin(): Promise<void> {
    await this.mark.load()
    this.#growBallast()
    await this.#scrubber.start()
    this.#digests.start()
    this.#sizes.start()
    this.#replicas.recheck.all()
    this.#compactor.schedule()
  }

  /** Not awaited, because it is slow on a busy disk. Every probe repeats it. */
  #growBallast(): void {
    this.#work.run(() => this.#ballast.maintain()).catch(() => undefined)
  }

  /** Records client activity, which throttles background work. */
  #used(): void {
    this.#usedMs = this.#deps.clock.monotonicMs()
    this.#compactor.recordClientActivity()
  }

  get id(): string {
    return this.#identity.current.diskId
  }

  get clusterId(): string | undefined {
    return this.#identity.current.clusterId
  }

  get clusterIncarnation(): number {
    return this.#identity.current.clusterIncarnation
  }

  async adopt(clusterId: string, nodeId: string, incarnation = 1, clusterVersion = 1): Promise<void> {
    this.#gate.check()
    try {
      if (incarnation > this.clusterIncarnation) this.#parts.index.digests.invalidate()
      await this.#identity.adopt({ clusterId, nodeId, incarnation }, clusterVersion)
      if (this.rebuilt) await this.#clearRebuildMarker()
    } catch (error) {
      if (isStoreError(error) && ['WRONG_CLUSTER', 'SHUTTING_DOWN'].includes(error.code)) throw error
      const doing = 'writing its identity'
      if (ioErrorClass(error) === 'other') throw this.#gate.stop('writing', error)
      // No command may run under an incarnation that is not on disk. Reads stay allowed: these may be last replicas.
      if (this.clusterId === undefined || !this.#gate.turnReadOnly(doing, error)) throw this.#gate.fail(doing, error)
    }
  }

  /** Clears the rebuild marker after meta registered the disk, unless another rebuild has become due. */
  async #clearRebuildMarker(): Promise<void> {
    const { files } = this.#deps
    await this.#parts.guard.marks.run(async () => {
      if ((await readMark(files))?.state === 'done') await forgetRebuild(files)
    })
  }

  get hungIn(): IoKind | undefined {
    return this.#gate.hungIn
  }

  /** Set if opening the disk again would make it writable: the bytes that the index then writes. */
  get bytesToReopen(): number | undefined {
    return this.#gate.isIndexFull && this.#gate.failure === undefined ? this.#parts.index.unflushedBytes : undefined
  }

  configure({ clusterVersion, metaReserveBytes }: ClusterSettings): void {
    this.#copies.clusterVersion = clusterVersion
    this.#parts.space.metaReserveBytes = metaReserveBytes
    this.#identity.configure(clusterVersion)
    this.#digests.configure(clusterVersion)
  }

  status(): DiskStatus {
    const { space, ledger } = this.#parts
    this.#gate.evaluate()
    const isOpen = !this.#gate.closing && this.#gate.failure === undefined
    if (isOpen && space.staleForReport) space.refresh().catch(() => undefined)
    return {
      state: this.#gate.state,
      reason: this.#gate.reason || this.#budget.whyRefused,
      restartMends: this.#gate.repairableByRestart || this.#replicas.damaged.isIndexDamaged,
      holdsRemovedFiles: this.#gate.holdsRemovedFiles,
      sinceSuccessMs: this.#gate.sinceSuccessMs,
      speed: this.#gate.figures,
      capacityBytes: space.totalBytes,
      usedBytes: Math.max(0, space.totalBytes - this.#budget.bytes),
      freeForNewBytes: this.#budget.forChunks,
      compactableBytes: this.#budget.compactable,
      headroomBytes: this.#budget.headroom,
      liveBytes: ledger.totalLiveBytes,
      reclaimableBytes: ledger.ranking.deadBytes,
      chunks: ledger.chunks,
      chunkIdMax: this.#idMax,
      unnamedLosses: this.#replicas.damaged.incompletes + this.#replicas.recheck.returns,
    }
  }

  async beginPut(request: PutRequest, signal: AbortSignal): Promise<ChunkWriter> {
    const slot = this.#slotFor(request)
    await this.#budget.admit(slot, request.freesSpace === true, signal).catch((error: unknown) => {
      // Compaction ends when the disk closes or fails, and NO_SPACE would then be final for the client.
      this.#gate.checkWritable()
      throw error
    })
    try {
      return this.#writer(request, slot, await this.#arena.take(slot, signal))
    } catch (error) {
      this.#budget.settle(slot)
      throw asStoreError(error, `put chunk ${formatChunkId(request.id)}`)
    }
  }

  tryBeginPut(request: PutRequest): ChunkWriter | undefined {
    const slot = this.#slotFor(request)
    if (!this.#budget.tryAdmit(slot, request.freesSpace === true)) return undefined
    const memory = this.#arena.tryTake(slot)
    if (memory !== undefined) return this.#writer(request, slot, memory)
    this.#budget.settle(slot)
    return undefined
  }

  /** Arena bytes that a put needs. Throws if this disk can never store it. */
  #slotFor(request: PutRequest): number {
    this.#gate.checkWritable()
    this.#used()
    checkPut(request)
    const slot = slotBytes(request.length)
    if (slot <= this.#options.extentBytes / 2 + sectorBytes) return slot
    throw new StoreError('INVALID_ARGUMENT', `put chunk: ${request.length} bytes do not fit this disk's extents`)
  }

  #writer(request: PutRequest, slot: number, memory: Slot): ChunkWriter {
    return new SlotWriter(request, memory, {
      sum: this.#sum,
      store: (put, result, item) => this.#work.run(() => this.#store(put, result, item)),
      early: (bytes) => this.#parts.log.early(bytes),
      settled: () => this.#budget.settle(slot),
    })
  }

  #store(request: PutRequest, result: PutResult, item: Omit<LogItem, 'record'>): Promise<void> {
    const { id, length, lease, freesSpace = false } = request
    return this.#locks.run([id], async () => {
      const { index, log } = this.#parts
      const known = await index.get(id)
      if (known.kind === 'held' && request.replace !== true) {
        if (equalBytes(known.record.root, result.root)) return
        const message = `put chunk ${formatChunkId(id)}: disk ${this.path} holds other content under this id`
        throw new StoreError('CONFLICT', message)
      }
      const frees: Freed[] = known.kind === 'held' ? [freedBy(known.record.location, true)] : []
      if (known.kind === 'damaged') frees.push(placeUnknown)
      const { clock } = this.#deps
      const startMs = clock.monotonicMs()
      try {
        await log.append({ record: { kind: 'put', id, length, lease, frees, ...result }, freesSpace, ...item })
      } catch (error) {
        if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
        // Moves or another program took the space after the chunk was admitted.
        await this.#parts.space.refresh()
        this.#gate.checkWritable()
        throw this.#budget.refusal(length, freesSpace)
      }
      if (known.kind === 'damaged') this.#replicas.damaged.forget(id)
      this.#compactor.recordWrite(length, clock.monotonicMs() - startMs)
      this.#idMax = Math.max(this.#idMax, id)
      if (this.#ballast.isOutgrown) this.#growBallast()
      this.#deps.metrics.count('holdfast_disk_written_bytes_total', length)
    })
  }

  async openRead(id: ChunkId, offset: number, length: number, damaged = false): Promise<ChunkReader> {
    this.#gate.check()
    this.#used()
    const kept = damaged && !(await this.#parts.index.has(id)) ? await this.#replicas.recheck.find(id) : undefined
    const { record, held } = kept ?? this.#replicas.tryFind(id) ?? (await this.#replicas.find(id))
    try {
      const range = blockRange(id, record.length, offset, length)
      if (record.inline !== undefined) {
        if (this.#replicas.inlineIntact(record)) {
          held.release()
          this.#countRead(record.inline.length)
          return new InlineReader(record, record.inline)
        }
        // Fall back to the log's copy.
        this.#deps.log.warn('a small chunk is damaged in the index', {
          disk: this.path,
          chunk: formatChunkId(id),
        })
      }
      if (kept === undefined && this.#recent.isCold(id, range.end - range.start)) {
        return new ExtentReader(id, record, range, held, this.#readingCold)
      }
      // Corruption in quarantined bytes is not reported again.
      const reading = kept === undefined ? this.#reading : { ...this.#reading, onBad: () => Promise.resolve() }
      return new ExtentReader(id, record, range, held, reading)
    } catch (error) {
      held.release()
      throw error
    }
  }

  #countRead(bytes: number): void {
    this.#deps.metrics.count('holdfast_disk_read_bytes_total', bytes)
  }

  #readParts(scratch: (bytes: number) => Uint8Array): ReadParts {
    const { clock, extents } = this.#deps
    const shared = { gate: this.#gate, clock, recent: this.#recent, permits: this.#permits, bulk: this.#bulk, scratch }
    return {
      ...shared,
      sum: this.#sum,
      merged: mergedReadsOf({ ...shared, directScratch: extents.directScratch?.bind(extents) }),
      onRead: (bytes) => {
        this.#used()
        this.#countRead(bytes)
      },
      onBad: (id, record, finding) => this.#replicas.handleCorrupt(id, record, finding),
    }
  }

  verify(id: ChunkId, root?: Uint8Array): Promise<'intact' | 'corrupt' | 'missing'> {
    return this.#replicas.verify(id, root)
  }

  async missing(ids: readonly ChunkId[], roots: readonly Uint8Array[] = []): Promise<ChunkId[]> {
    this.#gate.check()
    const out: ChunkId[] = []
    let at = 0
    for await (const [id, known] of this.#parts.index.getAll(ids)) if (!holds(known, roots[at++])) out.push(id)
    return out
  }

  async quarantined(ids?: readonly ChunkId[]): Promise<ChunkId[]> {
    this.#gate.check()
    if (ids === undefined) return [...new Set((await this.#parts.index.quarantines(4096, 0)).map(({ id }) => id))]
    const out: ChunkId[] = []
    for (const id of ids) if ((await this.#parts.index.quarantinesOf(id)).length > 0) out.push(id)
    return out
  }

  async list(from: ChunkId, to: ChunkId, limit: number): Promise<{ ids: ChunkId[]; until: ChunkId }> {
    this.#gate.check()
    if (from >= to) return { ids: [], until: to }
    const ids = await this.#parts.index.list(from, to, limit)
    const last = ids.at(-1)
    return { ids, until: ids.length < limit || last === undefined ? to : last + 1 }
  }

  digests(range: SpanRange, without: readonly ChunkId[] = []): Promise<DigestPage | undefined> {
    return this.#digests.read(range, without)
  }

  async delete(ids: readonly ChunkId[]): Promise<readonly ChunkId[]> {
    const sorted = [...new Set(ids)].sort((a, b) => a - b)
    // The index needs space for the deletes, and another program may just have taken the last.
    await this.#work.run(() => this.#ballast.makeRoom())
    const kept: ChunkId[] = []
    for (let at = 0; at < sorted.length; at += deleteBatch) {
      const batch = sorted.slice(at, at + deleteBatch)
      kept.push(...(await this.#work.run(() => deleteChunks(this.#shared, this.#replicas, batch))))
    }
    return kept
  }

  wipe(request: string): number {
    this.#gate.checkWritable()
    return this.#wiper.request(request)
  }

  scrub(): ScrubStatus {
    return this.#scrubber.status()
  }

  startScrub(): void {
    this.#gate.check()
    this.#scrubber.startPass()
  }

  pauseScrub(): void {
    this.#scrubber.pause()
  }

  resumeScrub(): void {
    this.#scrubber.resume()
  }

  suspect(id: ChunkId): void {
    this.#scrubber.suspect(id)
  }

  onCorrupt(handler: (id: ChunkId, finding: string) => void): void {
    this.#replicas.onCorrupt(handler)
  }

  onFailed(handler: (reason: Error) => void): void {
    this.#gate.onFailed(handler)
  }

  onHealth(handler: () => void): void {
    this.#gate.onHealth(handler)
  }

  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    const { log, checkpointer, table, index } = this.#parts
    this.#scrubber.stop()
    this.#sizes.stop()
    this.#gate.startClosing()
    this.#probe.stop()
    this.#digests.stop()
    this.#compactor.stop()
    this.#wiper.stop()
    this.#replicas.damaged.stop()
    this.#replicas.recheck.stop()
    await this.#work.drain()
    await this.#replicas.damaged.marked()
    await this.#scrubber.save().catch(() => undefined)
    const clean = await log.finish()
    checkpointer.stop()
    if (this.#gate.refusal === undefined) {
      await checkpointer.save(clean).catch((error: unknown) => this.#gate.stop('saving the index', error))
    }
    const release = await this.#permits.acquire(readsMax)
    if (this.#gate.refusal === undefined) await table.trim().catch(() => undefined)
    await this.mark.close()
    await table.close()
    await this.#parts.guard.marked
    await index.close()
    if (this.#gate.refusal === undefined) await removeOpenMarker(this.#deps.files).catch(() => undefined)
    // Queued reads now find that the disk is closed.
    release()
  }
}
