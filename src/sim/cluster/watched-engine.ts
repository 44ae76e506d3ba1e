/** Wraps a disk engine and reports each commit, delete and finding of corruption to the simulator's record of the disk. */

import type { ChunkId } from '../../model/ids.ts'
import type {
  ChunkReader,
  ChunkWriter,
  ClusterSettings,
  DiskEngine,
  DiskStatus,
  PutRequest,
  PutResult,
  ScrubStatus,
} from '../../storage/types.ts'

export interface DiskWatcher {
  committing(request: PutRequest): ChunkId[]
  /** `covered` is what `committing` returned for this commit. */
  committed(request: PutRequest, covered: readonly ChunkId[]): void
  deleting(ids: readonly ChunkId[], diskId: string): void
  deletedAll(ids: readonly ChunkId[]): void
  foundCorrupt(id: ChunkId): void
}

export class WatchedEngine implements DiskEngine {
  readonly #engine: DiskEngine
  readonly #disk: DiskWatcher

  constructor(engine: DiskEngine, disk: DiskWatcher) {
    this.#engine = engine
    this.#disk = disk
  }

  get id(): string {
    return this.#engine.id
  }
  get path(): string {
    return this.#engine.path
  }
  get clean(): boolean {
    return this.#engine.clean
  }
  get clusterId(): string | undefined {
    return this.#engine.clusterId
  }
  get rebuilt(): boolean {
    return this.#engine.rebuilt
  }

  get mark(): DiskEngine['mark'] {
    return this.#engine.mark
  }

  get clusterIncarnation(): number {
    return this.#engine.clusterIncarnation
  }

  adopt(clusterId: string, nodeId: string, incarnation?: number): Promise<void> {
    return this.#engine.adopt(clusterId, nodeId, incarnation)
  }

  configure(settings: ClusterSettings): void {
    this.#engine.configure?.(settings)
  }

  status(): DiskStatus {
    return this.#engine.status()
  }

  async beginPut(request: PutRequest, signal: AbortSignal): Promise<ChunkWriter> {
    return this.#watched(request, await this.#engine.beginPut(request, signal))
  }

  tryBeginPut(request: PutRequest): ChunkWriter | undefined {
    const writer = this.#engine.tryBeginPut(request)
    return writer === undefined ? undefined : this.#watched(request, writer)
  }

  #watched(request: PutRequest, writer: ChunkWriter): ChunkWriter {
    return {
      write: (bytes) => writer.write(bytes),
      commit: async (): Promise<PutResult> => {
        const covered = this.#disk.committing(request)
        const result = await writer.commit()
        this.#disk.committed(request, covered)
        return result
      },
      abort: () => writer.abort(),
    }
  }

  openRead(id: ChunkId, offset: number, length: number, damaged?: boolean): Promise<ChunkReader> {
    return this.#engine.openRead(id, offset, length, damaged)
  }

  verify(id: ChunkId, root?: Uint8Array): Promise<'intact' | 'corrupt' | 'missing'> {
    return this.#engine.verify(id, root)
  }

  missing(ids: readonly ChunkId[], roots?: readonly Uint8Array[]): Promise<ChunkId[]> {
    return this.#engine.missing(ids, roots)
  }

  quarantined(ids?: readonly ChunkId[]): Promise<ChunkId[]> {
    return this.#engine.quarantined(ids)
  }

  list(from: ChunkId, to: ChunkId, limit: number): Promise<{ ids: ChunkId[]; until: ChunkId }> {
    return this.#engine.list(from, to, limit)
  }

  digests(...request: Parameters<DiskEngine['digests']>): ReturnType<DiskEngine['digests']> {
    return this.#engine.digests(...request)
  }

  async delete(ids: readonly ChunkId[]): Promise<readonly ChunkId[]> {
    this.#disk.deleting(ids, this.#engine.id)
    const kept = await this.#engine.delete(ids)
    const deleted = ids.filter((id) => !kept.includes(id))
    // A put that was in flight has committed meanwhile, and the delete took its replica.
    this.#disk.deleting(deleted, this.#engine.id)
    this.#disk.deletedAll(deleted)
    return kept
  }

  onCorrupt(handler: (id: ChunkId, finding: string) => void): void {
    this.#engine.onCorrupt((id, finding) => {
      this.#disk.foundCorrupt(id)
      handler(id, finding)
    })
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

  onFailed(handler: (reason: Error) => void): void {
    this.#engine.onFailed(handler)
  }

  onHealth(handler: () => void): void {
    this.#engine.onHealth(handler)
  }

  close(): Promise<void> {
    return this.#engine.close()
  }
}
