/**
 * A simulated disk under the real disk engine, with an independent record of what the engine acknowledged.
 *
 * A chunk enters the record when its commit resolves and leaves when its delete starts. After each restart the engine
 * must hold every recorded chunk intact (docs/ARCHITECTURE.md, invariant I5), and none whose delete it acknowledged.
 */

import { assert } from '../../base/assert.ts'
import { equalBytes } from '../../base/bytes.ts'
import { decodeChunkRecord } from '../../core/chunk/index-record.ts'
import { indexKeys } from '../../core/chunk/keyspace.ts'
import { blockSumsOf, type Sum } from '../../core/chunk/sums.ts'
import type { ChunkId } from '../../model/ids.ts'
import { openReopeningDisk } from '../../storage/engine/recovery/reopening-disk.ts'
import type { DiskEngine, PutRequest } from '../../storage/types.ts'
import type { SimContext } from './context.ts'
import type { SimProcess } from '../world/clock.ts'
import { SimDirectory } from '../world/directories.ts'
import type { SimDevice } from '../world/disk.ts'
import { SimExtentDisk } from '../world/extents.ts'
import { SimFilesDisk } from '../world/files.ts'
import type { ReplicaDisk } from '../check/invariants.ts'
import { SimKvDisk } from '../world/kv.ts'
import type { Seeded } from '../world/seed.ts'
import { simHasher } from '../world/sinks.ts'
import { WatchedEngine } from './watched-engine.ts'

const indexName = 'index'
/** Small, so that a run of a few seconds fills, rolls and recycles extents. */
const extentBytes = 512 * 1024
const earlyBytes = 16 * 1024
/** Small enough that many batches are synced separately. */
const syncedWriteBytes = 16 * 1024
const arenaBytes = 1024 * 1024
const reserveBytes = 1024 * 1024
/** An unthrottled scrub about every second, because a run lasts only seconds. */
const scrub = { periodMs: 7000, rateMin: 64 << 20, rateMax: 64 << 20 }
/** The number of deletes that are verified after a restart. */
const deletedKept = 512
/** More chunks than a run stores. */
const idsMax = 100_000

interface AckedChunk {
  /** Corrupted on disk, possibly not yet detected. */
  corrupted: boolean
  /** The engine found it corrupt and does not serve it. */
  quarantined: boolean
}

const sum: Sum = (bytes, out, at) => simHasher.sumInto(bytes, out, at)

export class RealDisk implements ReplicaDisk {
  readonly device: SimDevice
  /** The id that the engine gave the disk. Undefined while the disk is empty. */
  id: string | undefined
  readonly #path: string
  readonly #node: string
  readonly #random: Seeded
  readonly #context: SimContext
  readonly #kv: SimKvDisk
  readonly #files: SimFilesDisk
  readonly #extents: SimExtentDisk
  readonly #promised = new Map<ChunkId, AckedChunk>()
  /** Corrupted chunks whose delete has started. After a crash they may reappear, still corrupted. */
  readonly #leaving = new Map<ChunkId, AckedChunk>()
  readonly #deleted = new Set<ChunkId>()
  readonly #ever = new Set<ChunkId>()
  /** Called when a writer begins to commit a member of its stripe here. */
  onMember: ((request: PutRequest) => void) | undefined
  /** Acknowledged chunks that may lie beyond the log's watermark, because no later commit has covered them. */
  readonly #tail = new Set<ChunkId>()
  /** The engine of the process that runs; undefined until it is open. */
  #engine: DiskEngine | undefined
  #peekBuffer: ((id: ChunkId) => Uint8Array | undefined) | undefined
  /** Corruption was injected, so the engine's error logs are expected. */
  #damaged = false

  constructor(context: SimContext, path: string, node: string, random: Seeded, device: SimDevice) {
    this.#context = context
    this.#path = path
    this.#node = node
    this.#random = random
    this.device = device
    this.#kv = new SimKvDisk(random.fork('kv'), device)
    this.#files = new SimFilesDisk(random.fork('files'), device)
    this.#extents = new SimExtentDisk(random.fork('extents'), device)
  }

  intact(id: ChunkId): boolean {
    const promised = this.#promised.get(id)
    return promised !== undefined && !promised.corrupted && !promised.quarantined
  }

  /** True if the disk stores the chunk, intact or not. */
  holds(id: ChunkId): boolean {
    return this.#promised.has(id)
  }

  quarantinedIds(): ChunkId[] {
    return [...this.#promised].flatMap(([id, { quarantined }]) => (quarantined ? [id] : []))
  }

  #indexValue(id: ChunkId): Uint8Array | undefined {
    return this.#peekBuffer?.(id) ?? this.#kv.peek(indexName, indexKeys.chunk(id))
  }

  /** The chunk's bytes in the log. Undefined until the index has them. */
  bytesOf(id: ChunkId): Uint8Array | undefined {
    const value = this.#indexValue(id)
    const record = value === undefined ? undefined : decodeChunkRecord(id, value, sum)
    if (record === undefined) return undefined
    const { extent, payload } = record.location
    return this.#extents.peek(extent)?.subarray(payload, payload + record.length)
  }

  /** What another process would read from an extent file. */
  fileBytes(extent: number, offset: number, length: number): Uint8Array | undefined {
    return this.#extents.peek(extent)?.slice(offset, offset + length)
  }

  /** What reads see now, as a directory that needs no event loop. */
  copy(): SimDirectory {
    const copy = new SimDirectory(this.#path)
    copy.files.copyFrom(this.#files)
    copy.kv.copyFrom(this.#kv)
    copy.extents.copyFrom(this.#extents)
    return copy
  }

  everHad(id: ChunkId): boolean {
    return this.#ever.has(id)
  }

  intactIds(): ChunkId[] {
    return [...this.#promised.keys()].filter((id) => this.intact(id)).sort((a, b) => a - b)
  }

  /** Flips a bit of the chunk's bytes: in the log, or of a small one's copy in the index. `isTotal`: in both. */
  rot(id: ChunkId, isTotal = false, offset?: number): boolean {
    const key = indexKeys.chunk(id)
    const value = this.#indexValue(id)
    const record = value === undefined ? undefined : decodeChunkRecord(id, value, sum)
    const promised = this.#promised.get(id)
    if (record === undefined || promised === undefined) return false
    const inIndex = record.inline !== undefined && (isTotal || this.#random.chance(0.5))
    if (isTotal || !inIndex) {
      const { extent, payload } = record.location
      if (!this.#extents.flip(extent, payload + (offset ?? this.#random.below(record.length)))) return false
    }
    if (inIndex) {
      const flip = (bytes: Uint8Array): Uint8Array => {
        const at = bytes.length - 1 - this.#random.below(record.length)
        bytes[at] = (bytes[at] as number) ^ 0x08
        return bytes
      }
      const buffered = this.#peekBuffer?.(id)
      if (buffered === undefined) this.#kv.tamper(indexName, key, flip)
      else flip(buffered)
    }
    promised.corrupted = true
    this.#damaged = true
    this.#context.world.note(this.#node, `rot of chunk ${id}`)
    return true
  }

  /** Stores a chunk that no client wrote. */
  async plant(id: ChunkId): Promise<void> {
    const writer = await this.#engine?.beginPut({ id, length: 1, lease: 0 }, new AbortController().signal)
    writer?.write(Uint8Array.of(0))
    await writer?.commit()
  }

  get isOpen(): boolean {
    return this.#engine !== undefined
  }

  crash(): void {
    this.#engine = undefined
    this.#peekBuffer = undefined
    this.#kv.crash()
    this.#files.crash()
    this.#extents.crash()
    this.device.faulted = false
  }

  /** Replaces the disk with an empty one. */
  replace(): void {
    this.id = undefined
    this.#peekBuffer = undefined
    this.#kv.wipe()
    this.#files.wipe()
    this.#extents.wipe()
    this.#promised.clear()
    this.#leaving.clear()
    this.#deleted.clear()
    this.#tail.clear()
    this.#damaged = false
  }

  /** Opens the disk for one incarnation of its node, and verifies everything that the engine acknowledged earlier. */
  async open(host: SimProcess): Promise<DiskEngine> {
    this.#engine = undefined
    this.#peekBuffer = undefined
    // No simulated fault damages a digest, so the scrub must never find a wrong one.
    const env = this.#context.env(
      host,
      ({ event }) => (this.#damaged || this.device.faulted) && !event.startsWith('digests did not match'),
    )
    const { scrubs = true } = this.#context
    const engine = await openReopeningDisk(
      { ...env, files: this.#files.port(host), extents: this.#extents.port(host), kv: this.#kv.factory(host) },
      {
        path: this.#path,
        nodeId: this.#node,
        extentBytes,
        reserveBytes,
        arenaBytes,
        earlyBytes,
        syncedWriteBytes,
        onIndexBuffer: (peek) => {
          this.#peekBuffer = peek
        },
        scrub: { ...scrub, on: scrubs },
        ...this.#context.diskSizes,
      },
    )
    this.id = engine.id
    await this.#checkPromises(engine)
    this.#engine = engine
    // By default the scrub waits after startup for longer than most runs last.
    if (scrubs && this.#random.chance(0.7)) engine.startScrub()
    return new WatchedEngine(engine, this)
  }

  /**
   * Rot beyond the watermark looks like a torn write, so the recovery drops its group and all later ones (docs/RULES.md,
   * rule 7). Only then may acknowledged chunks be missing, and only those of the tail.
   */
  async #forgetTornTail(engine: DiskEngine): Promise<void> {
    if (engine.clean || ![...this.#tail].some((id) => this.#promised.get(id)?.corrupted)) return
    const missing = await engine.missing([...this.#tail].sort((a, b) => a - b))
    if (!missing.some((id) => this.#promised.get(id)?.corrupted)) return
    for (const id of missing) if (this.intact(id)) this.#promised.delete(id)
  }

  async #checkPromises(engine: DiskEngine): Promise<void> {
    await this.#forgetTornTail(engine)
    const ids = this.intactIds()
    const missing = await engine.missing(ids)
    if (missing.length > 0) this.#broken(`has lost chunk ${missing.join(', ')}, which it had acknowledged`)
    for (const id of ids) {
      const found = await engine.verify(id)
      if (found !== 'intact')
        this.#broken(`has chunk ${id} ${found}, which it had acknowledged and nothing has damaged`)
    }
    const deleted = [...this.#deleted]
    const still = new Set(await engine.missing(deleted))
    const back = deleted.filter((id) => !still.has(id))
    if (back.length > 0) this.#broken(`has chunk ${back.join(', ')} again, which it had deleted`)
    // The recovery may have dropped a corrupted chunk as a torn write.
    for (const [id, { corrupted, quarantined }] of this.#promised) {
      if (engine.clean || !corrupted || quarantined || this.bytesOf(id) !== undefined) continue
      if ((await engine.quarantined([id])).length === 0) this.#promised.delete(id)
    }
    // A write that was in flight at the crash may have survived. The node now reports it, so it is recorded.
    for (const id of (await engine.list(0, Number.MAX_SAFE_INTEGER, idsMax)).ids) this.#enter(id)
  }

  #broken(what: string): void {
    if (this.device.faulted) return
    this.#context.fail(new Error(`disk of ${this.#node} ${what}`))
  }

  foundCorrupt(id: ChunkId): void {
    const promised = this.#promised.get(id)
    if (promised === undefined) return
    if (!promised.corrupted && !this.device.faulted) {
      this.#context.fail(new Error(`disk of ${this.#node} calls chunk ${id} corrupt, which nothing has damaged`))
    }
    promised.quarantined = true
  }

  /** Starts a scrub of an open disk. Returns a function that reports whether the scrub has finished. */
  beginScrub(): () => boolean {
    const engine = this.#engine
    assert(engine !== undefined, 'a disk is open before it is read through')
    const before = engine.scrub().pass
    engine.startScrub()
    let isOver = false
    return () => {
      const { pass, state, suspects } = engine.scrub()
      // A later pass is not hurried, and may take long.
      isOver ||= pass > before + 1 || (pass > before && state !== 'running')
      return isOver && suspects === 0
    }
  }

  /** After a scrub, all corruption must have been detected, or repaired from an intact copy. */
  checkScrubbed(): void {
    for (const [id, promised] of this.#promised) {
      if (!promised.corrupted || promised.quarantined) continue
      if (!this.#isSound(id))
        this.#context.fail(new Error(`disk of ${this.#node}: the scrub did not find rot of chunk ${id}`))
      promised.corrupted = false
    }
  }

  /** Records the small chunks that the engine has healed from their other copy. */
  noteHealed(): void {
    for (const [id, promised] of this.#promised) {
      if (promised.corrupted && !promised.quarantined && this.#isSound(id)) promised.corrupted = false
    }
  }

  /**
   * The stored bytes are right, in both copies of a small chunk. Rot misses a chunk that was rewritten if its node is
   * down and the index has lost the new location.
   */
  #isSound(id: ChunkId): boolean {
    const value = this.#indexValue(id)
    const record = value === undefined ? undefined : decodeChunkRecord(id, value, sum)
    if (record === undefined) return false
    const logged = this.bytesOf(id)
    const right = (bytes: Uint8Array): boolean => equalBytes(blockSumsOf(sum, bytes), record.blockSums)
    return logged !== undefined && right(logged) && right(record.inline ?? logged)
  }

  /**
   * A commit of the chunk began. Even if it fails, the log may have the chunk after a restart. Returns the chunks that
   * its watermark will cover.
   */
  committing(request: PutRequest): ChunkId[] {
    if (request.sign !== undefined) this.onMember?.(request)
    this.#deleted.delete(request.id)
    return [...this.#tail]
  }

  /** A commit of the chunk resolved. */
  committed(request: PutRequest, covered: readonly ChunkId[]): void {
    const before = this.#promised.get(request.id)
    this.#deleted.delete(request.id)
    this.#leaving.delete(request.id)
    // The engine does not rewrite a chunk that it already holds, so existing corruption remains.
    const kept = before !== undefined && !before.quarantined && request.replace !== true
    if (!kept) {
      this.#promised.delete(request.id)
      for (const id of covered) this.#tail.delete(id)
      this.#tail.add(request.id)
    }
    this.#enter(request.id)
  }

  #enter(id: ChunkId): void {
    if (!this.#promised.has(id)) {
      this.#promised.set(id, this.#leaving.get(id) ?? { corrupted: false, quarantined: false })
    }
    this.#ever.add(id)
  }

  /** Records that the chunk's delete has started. Nothing may rely on this replica any more. */
  deleting(ids: readonly ChunkId[], diskId: string): void {
    for (const id of ids) {
      const promised = this.#promised.get(id)
      if (promised === undefined) continue
      this.#promised.delete(id)
      if (promised.corrupted) this.#leaving.set(id, promised)
      this.#context.world.note(this.#node, `deletes chunk ${id}`)
      this.#context.watch(() => this.#context.invariants.replicaDeleted(id, diskId))
    }
  }

  deletedAll(ids: readonly ChunkId[]): void {
    for (const id of ids) {
      this.#deleted.add(id)
      this.#leaving.delete(id)
    }
    for (const id of this.#deleted) {
      if (this.#deleted.size <= deletedKept) break
      this.#deleted.delete(id)
    }
  }
}
