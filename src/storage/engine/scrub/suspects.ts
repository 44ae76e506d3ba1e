/**
 * What the scrub checks ahead of its pass: requested chunks, extents with a finding, and every indexed chunk of an
 * extent that failed its check.
 *
 * The last is a sweep: one paged index scan for all such extents. It also finds chunks in no known extent, and detects
 * records that LevelDB lost, as fewer indexed than accounted bytes. Suspects beyond the limits are left to the pass. A
 * chunk that cannot be checked for lack of descriptors or memory stays suspect.
 */

import { ioErrorClass } from '../../../core/health/disk.ts'
import { asStoreError } from '../../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { taskOf } from '../../../ports/tasks.ts'
import type { OpenDisk } from '../parts.ts'
import type { Replicas } from '../replicas.ts'
import type { ExtentScrub } from './walk.ts'

const chunksMax = 4096
export const suspectExtentsMax = 64
/** Index records per sweep step. */
const pageRecords = 256
/** Maximum share of time for sweeps, so that the pass advances on a badly damaged disk. */
const sweepShare = 0.1

/** An extent being scrubbed. */
export interface Walking {
  readonly walk: ExtentScrub
  /** Accounted live bytes at the start. */
  readonly liveBytes: number
}

export interface SuspectsParts extends OpenDisk {
  readonly replicas: Replicas
  /** Undefined when the extent is not in use any more. */
  beginWalk(extent: number): Walking | undefined
}

/** An index scan for the chunks of flawed extents. */
interface Sweep {
  /** Accounted live bytes by extent. */
  readonly extents: ReadonlyMap<number, number>
  /** Indexed bytes found so far, by extent. */
  readonly met: Map<number, number>
  readonly startedMs: number
  from: ChunkId | undefined
  readonly queue: { id: ChunkId; length: number }[]
}

export class Suspects {
  readonly #disk: SuspectsParts
  readonly #chunks = new Set<ChunkId>()
  readonly #extents = new Set<number>()
  readonly #flawed = new Set<number>()
  #side: Walking | undefined
  #sweep: Sweep | undefined
  #sweepAllowedMs = 0

  constructor(disk: SuspectsParts) {
    this.#disk = disk
  }

  get size(): number {
    const walking = this.#side === undefined ? 0 : 1
    return this.#chunks.size + this.#extents.size + walking + this.#flawed.size + (this.#sweep?.extents.size ?? 0)
  }

  addChunk(id: ChunkId): void {
    if (this.#chunks.size < chunksMax) this.#chunks.add(id)
  }

  addExtent(extent: number): void {
    if (extent === this.#side?.walk.extent || this.#sweep?.extents.has(extent) === true) return
    if (this.#extents.size < suspectExtentsMax) this.#extents.add(extent)
  }

  /**
   * Adds extents that this process may not open, e.g. after a restore by root. The pass could take days. Each test costs a
   * seek, so a large disk is sampled.
   */
  async addDenied(): Promise<void> {
    const { deps, parts, gate } = this.#disk
    const extents = parts.table.sequences(0, parts.checkpointer.position.extent)
    const stride = Math.ceil(extents.length / suspectExtentsMax)
    for (const extent of extents.filter((_, i) => i % stride === 0)) {
      if (gate.closing) return
      if ((await deps.extents.mayOpen?.(extent)) === false) this.addExtent(extent)
    }
  }

  /** Queues a scrubbed extent for a sweep if it is flawed. */
  walked(walk: ExtentScrub): void {
    if (walk.isFlawed(this.#disk.parts.ledger.liveBytes(walk.extent))) this.#flawed.add(walk.extent)
  }

  /** Does one step and returns the bytes read; undefined if nothing is suspect. `last`: the pass is ready to end. */
  async step(nowMs: number, last: boolean): Promise<number | undefined> {
    for (const id of this.#chunks) {
      this.#chunks.delete(id)
      const isChecked = await this.#verify(id).catch((error: unknown) => {
        this.#chunks.add(id)
        throw error
      })
      return isChecked ? limits.chunkBytesDefault : 0
    }
    if (this.#sweep !== undefined) return this.#sweepStep(this.#sweep)
    if (this.#flawed.size > 0 && (nowMs >= this.#sweepAllowedMs || last)) {
      this.#beginSweep(this.#flawed)
      return 0
    }
    if (this.#side === undefined) {
      for (const extent of this.#extents) {
        this.#extents.delete(extent)
        this.#side = this.#disk.beginWalk(extent)
        if (this.#side !== undefined) break
      }
    }
    const side = this.#side
    if (side === undefined) return undefined
    const bytes = await side.walk.step()
    if (side.walk.ended) {
      this.#side = undefined
      this.walked(side.walk)
    }
    return bytes
  }

  #beginSweep(flawed: Set<number>): void {
    const { ledger } = this.#disk.parts
    const extents = new Map([...flawed].map((extent) => [extent, ledger.liveBytes(extent)]))
    flawed.clear()
    this.#sweep = { extents, met: new Map(), startedMs: this.#disk.deps.clock.monotonicMs(), from: 0, queue: [] }
    const named = [...extents.keys()].slice(0, 20).join(' ')
    this.#disk.deps.log.warn('extents did not check out', {
      disk: this.#disk.path,
      extents: named,
    })
  }

  async #sweepStep(sweep: Sweep): Promise<number> {
    const next = sweep.queue[0]
    if (next !== undefined) {
      const isChecked = await this.#verify(next.id)
      sweep.queue.shift()
      return isChecked ? next.length : 0
    }
    if (sweep.from === undefined) {
      const nowMs = this.#disk.deps.clock.monotonicMs()
      this.#sweepAllowedMs = nowMs + (nowMs - sweep.startedMs) / sweepShare
      this.#sweep = undefined
      await this.#compare(sweep)
      return 0
    }
    const page = await this.#disk.parts.index.records(sweep.from, pageRecords).catch((error: unknown) => {
      // Drop the sweep, or an unreadable part of the index would block the pass forever.
      this.#sweep = undefined
      throw error
    })
    for (const { id, record } of page) {
      const place = record?.location.extent
      if (place !== undefined && sweep.extents.has(place))
        sweep.met.set(place, (sweep.met.get(place) ?? 0) + (record?.location.span ?? 0))
      const there = place !== undefined && this.#disk.parts.table.has(place) && !sweep.extents.has(place)
      if (!there) sweep.queue.push({ id, length: record?.length ?? 0 })
    }
    const last = page.at(-1)
    sweep.from = last === undefined || page.length < pageRecords ? undefined : last.id + 1
    return 0
  }

  /** A sealed extent's indexed bytes must match its accounted bytes, unless the index lost records. */
  async #compare({ extents, met }: Sweep): Promise<void> {
    const { ledger, checkpointer } = this.#disk.parts
    for (const [extent, booked] of extents) {
      // Live bytes only fall, so an equal figure means no change during the sweep.
      if (extent >= checkpointer.position.extent || ledger.liveBytes(extent) !== booked) continue
      if ((met.get(extent) ?? 0) + ledger.pinnedBytes(extent) < booked)
        await this.#disk.replicas.damaged.incomplete(extent)
    }
  }

  /** False if the chunk cannot be checked. Throws if the disk stopped, or on a resource shortage, which is retried. */
  async #verify(id: ChunkId): Promise<boolean> {
    try {
      await this.#disk.replicas.verify(id)
      return true
    } catch (error) {
      if (this.#disk.gate.failure !== undefined || this.#disk.gate.closing || ioErrorClass(error) === 'other')
        throw error
      taskOf(this.#disk.deps, 'scrub a disk', { instance: this.#disk.path }).failed(error)
      const reason = asStoreError(error, 'scrub').message
      this.#disk.deps.log.warn('a chunk could not be checked', {
        disk: this.#disk.path,
        chunk: formatChunkId(id),
        reason,
      })
      return false
    }
  }
}
