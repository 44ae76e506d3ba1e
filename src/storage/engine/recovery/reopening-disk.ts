/**
 * Opens a disk again after its index ran out of space or inodes. LevelDB refuses every later write, so the disk would
 * stay read-only and could not even delete. Reopening is a restart of this one disk: it replays the log from the last
 * checkpoint. The read-only engine keeps serving until the filesystem has room for that.
 */

import { type IoKind, ioErrorClass } from '../../../core/health/disk.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Timer } from '../../../ports/clock.ts'
import type {
  ChunkReader,
  ChunkWriter,
  ClusterSettings,
  DiskEngine,
  DiskStatus,
  PutRequest,
  ScrubStatus,
} from '../../types.ts'
import { unavailableDisk } from '../../unavailable-disk.ts'
import type { Disk } from '../disk.ts'
import { openDisk } from '../open.ts'
import { makeRoomToOpen } from '../space/ballast.ts'
import type { DiskDeps, DiskOptions } from '../types.ts'

const againMs = 1000

/** Rejects like `openDisk`. */
export async function openReopeningDisk(deps: DiskDeps, options: DiskOptions): Promise<DiskEngine> {
  return new ReopeningDisk(deps, options, await openDisk(deps, options))
}

class ReopeningDisk implements DiskEngine {
  readonly id: string
  readonly path: string
  readonly clean: boolean
  readonly rebuilt: boolean
  readonly #deps: DiskDeps
  readonly #options: DiskOptions
  /** Registers the node's handlers with an engine. */
  readonly #subscriptions: ((engine: DiskEngine) => void)[] = []
  #engine: DiskEngine
  #owner: Parameters<DiskEngine['adopt']> | undefined
  #settings: ClusterSettings | undefined
  #earlierLosses = 0
  #timer: Timer | undefined
  /** Calls wait for it. Never rejects. */
  #reopening: Promise<void> | undefined
  #closed = false

  constructor(deps: DiskDeps, options: DiskOptions, disk: Disk) {
    this.id = disk.id
    this.path = disk.path
    this.clean = disk.clean
    this.rebuilt = disk.rebuilt
    this.#deps = deps
    this.#options = options
    this.#engine = disk
    this.#watch(disk)
  }

  #watch(disk: Disk): void {
    disk.onHealth(() => this.#schedule(disk, 0))
    this.#schedule(disk, againMs)
  }

  #schedule(disk: Disk, delayMs: number): void {
    if (this.#closed || this.#timer !== undefined || disk.bytesToReopen === undefined) return
    // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
    this.#timer = this.#deps.clock.after(delayMs, () => void this.#attempt(disk))
  }

  async #attempt(disk: Disk): Promise<void> {
    const hasRoom = await makeRoomToOpen(this.#deps, disk.bytesToReopen ?? 0)
    this.#timer = undefined
    if (hasRoom && !this.#closed && disk.bytesToReopen !== undefined) {
      this.#reopening = this.#reopen(disk)
      await this.#reopening
      this.#reopening = undefined
    }
    if (this.#engine === disk) this.#schedule(disk, againMs)
  }

  async #reopen(old: Disk): Promise<void> {
    const { id, path, clusterId, clusterIncarnation } = old
    let disk: Disk | undefined
    try {
      await old.close()
      // An unmounted directory must not become a new disk.
      if ((await this.#deps.extents.list()).length === 0 && old.status().chunks > 0) throw replaced(path)
      disk = await openDisk(this.#deps, this.#options)
      if (disk.id !== id) throw replaced(path)
      // The full filesystem may have prevented the old engine from recording the cluster's incarnation.
      if (this.#owner !== undefined) await disk.adopt(...this.#owner)
      if (this.#settings !== undefined) disk.configure(this.#settings)
      this.#engine = disk
      this.#watch(disk)
    } catch (error) {
      await disk?.close().catch(() => undefined)
      if (['full', 'other'].includes(ioErrorClass(error))) return
      const reason = asStoreError(error, 'open the disk again').message
      this.#engine = unavailableDisk({ id, path, clusterId, clusterIncarnation, reason })
    }
    // Replay may have completed puts and deletes that were answered with an error, so the leader must reconcile the disk.
    this.#earlierLosses += old.status().unnamedLosses + 1
    for (const subscribe of this.#subscriptions) subscribe(this.#engine)
  }

  #whenOpen<T>(call: () => Promise<T>): Promise<T> {
    return this.#reopening === undefined ? call() : this.#reopening.then(call)
  }

  #subscribe(subscribe: (engine: DiskEngine) => void): void {
    this.#subscriptions.push(subscribe)
    subscribe(this.#engine)
  }

  get clusterId(): string | undefined {
    return this.#engine.clusterId
  }

  get mark(): DiskEngine['mark'] {
    return this.#engine.mark
  }

  get clusterIncarnation(): number {
    return this.#engine.clusterIncarnation
  }

  get hungIn(): IoKind | undefined {
    return this.#engine.hungIn
  }

  adopt(...owner: Parameters<DiskEngine['adopt']>): Promise<void> {
    return this.#whenOpen(async () => {
      await this.#engine.adopt(...owner)
      this.#owner = owner
    })
  }

  configure(settings: ClusterSettings): void {
    this.#settings = settings
    this.#engine.configure?.(settings)
  }

  status(): DiskStatus {
    const status = this.#engine.status()
    return { ...status, unnamedLosses: status.unnamedLosses + this.#earlierLosses }
  }

  beginPut(request: PutRequest, signal: AbortSignal): Promise<ChunkWriter> {
    return this.#engine.beginPut(request, signal)
  }

  tryBeginPut(request: PutRequest): ChunkWriter | undefined {
    return this.#engine.tryBeginPut(request)
  }

  openRead(id: ChunkId, offset: number, length: number, damaged?: boolean): Promise<ChunkReader> {
    return this.#whenOpen(() => this.#engine.openRead(id, offset, length, damaged))
  }

  verify(id: ChunkId, root?: Uint8Array): ReturnType<DiskEngine['verify']> {
    return this.#whenOpen(() => this.#engine.verify(id, root))
  }

  missing(ids: readonly ChunkId[], roots?: readonly Uint8Array[]): Promise<ChunkId[]> {
    return this.#whenOpen(() => this.#engine.missing(ids, roots))
  }

  quarantined(ids?: readonly ChunkId[]): Promise<ChunkId[]> {
    return this.#whenOpen(() => this.#engine.quarantined(ids))
  }

  list(from: ChunkId, to: ChunkId, limit: number): ReturnType<DiskEngine['list']> {
    return this.#whenOpen(() => this.#engine.list(from, to, limit))
  }

  digests(...request: Parameters<DiskEngine['digests']>): ReturnType<DiskEngine['digests']> {
    return this.#whenOpen(() => this.#engine.digests(...request))
  }

  delete(ids: readonly ChunkId[]): Promise<readonly ChunkId[]> {
    return this.#whenOpen(() => this.#engine.delete(ids))
  }

  wipe(request: string): number {
    return this.#engine.wipe(request)
  }

  scrub(): ScrubStatus {
    return this.#engine.scrub()
  }

  startScrub(): void {
    this.#engine.startScrub()
  }

  pauseScrub(): void {
    this.#engine.pauseScrub()
  }

  resumeScrub(): void {
    this.#engine.resumeScrub()
  }

  suspect(id: ChunkId): void {
    this.#engine.suspect(id)
  }

  onCorrupt(handler: (id: ChunkId, finding: string) => void): void {
    this.#subscribe((engine) => engine.onCorrupt(handler))
  }

  onFailed(handler: (reason: Error) => void): void {
    this.#subscribe((engine) => engine.onFailed(handler))
  }

  onHealth(handler: () => void): void {
    this.#subscribe((engine) => engine.onHealth(handler))
  }

  close(): Promise<void> {
    this.#closed = true
    this.#timer?.cancel()
    return this.#whenOpen(() => this.#engine.close())
  }
}

function replaced(path: string): StoreError {
  return new StoreError('IO', `the directory ${path} no longer holds this disk`)
}
