/**
 * Chunks whose record in the index does not check out. Where their bytes are is not known, but the log still has them:
 * nothing is deleted. The index is made again at the next start; until then readers are sent to other replicas, and
 * whoever comes by the chunk's `put` in the log (compaction, the scrub) has it appended again, which heals it. The same is done for
 * a large chunk whose record in the log does not check out, from the one in the index.
 *
 * Invariants: a chunk is reported once until it is whole or gone; what is appended again matched its sums, and is the
 * content that the index had (its root is still there to see): an older content of the same id does not come back.
 */

import { type ChunkRecord, freedBy } from '../../../core/chunk/index-record.ts'
import { alignUp, sectorBytes } from '../../../core/chunk/position.ts'
import type { Freed, Location, PutRecord } from '../../../core/chunk/record.ts'
import { isIntact } from '../../../core/chunk/sums.ts'
import { asStoreError } from '../../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { wantRebuild } from '../index/state.ts'
import type { OpenDisk } from '../parts.ts'
import { findingOf, readPayload } from './verify.ts'

/** What goes with an index record that does not check out: one chunk less, and no bytes that we know of. */
export const placeUnknown: Freed = { extent: 0, payload: 0, span: 0, held: true }
/** Ids remembered as told; beyond that they are told again. */
const toldMax = 4096
const finding = 'its record in the index is damaged'

export interface DamagedParts extends OpenDisk {
  /** The replica is out of service. */
  report(id: ChunkId, finding: string): void
  /** The replica is whole again. */
  healed(id: ChunkId, finding: string): void
}

/** A `put` as the log has it, with the bytes of a small chunk. */
export interface LogCopy {
  readonly put: PutRecord
  readonly location: Location
  readonly inline: Uint8Array | undefined
  /** Older places that the record goes on hiding. */
  readonly shadows: readonly Freed[]
}

export class DamagedRecords {
  readonly #disk: DamagedParts
  readonly #told = new Set<ChunkId>()
  readonly #stopped = new AbortController()
  #marking: Promise<void> | undefined
  /** A record of the index was found damaged: the next start makes it anew. */
  isIndexDamaged = false
  /** Times that the index was found to lack records. */
  incompletes = 0

  constructor(disk: DamagedParts) {
    this.#disk = disk
  }

  /** Reports the chunk when its record is damaged, and gives whether it is. */
  async note(id: ChunkId): Promise<boolean> {
    const damaged = await this.#disk.locks.run([id], async () => {
      if (!(await this.#isDamaged(id))) return false
      this.isIndexDamaged = true
      if (this.#told.has(id)) return true
      if (this.#told.size >= toldMax) this.#told.clear()
      this.#told.add(id)
      this.#disk.report(id, finding)
      return true
    })
    if (damaged) await this.#mark()
    return damaged
  }

  /**
   * Records of chunks in the extent are gone from the index. The log has them: the next start takes them from there. Until
   * then nobody here can name them, so meta is to compare the disk.
   */
  async incomplete(extent: number): Promise<void> {
    this.incompletes++
    if (this.#marking !== undefined) return
    const { deps, path } = this.#disk
    deps.log.error('the index lacks chunks', {
      disk: path,
      extent,
    })
    await this.#mark('it lacks records')
  }

  /** The chunk was replaced or deleted. */
  forget(id: ChunkId): void {
    this.#told.delete(id)
  }

  /** Nobody waits for memory any more. */
  stop(): void {
    this.#stopped.abort()
  }

  /** Resolves when the mark of the index is written. */
  async marked(): Promise<void> {
    await this.#marking
  }

  async #isDamaged(id: ChunkId): Promise<boolean> {
    return (await this.#disk.parts.index.get(id, true)).kind === 'damaged'
  }

  /** The index is made again at the next start: where one value has changed, others may have. */
  #mark(reason = 'a record in it is damaged'): Promise<void> {
    const { deps, parts, gate, path } = this.#disk
    if (this.#marking === undefined && gate.refusal !== undefined) return Promise.resolve()
    const mark = (): Promise<void> => wantRebuild(deps.files, reason)
    this.#marking ??= parts.guard.marks.run(mark).catch((error: unknown) => {
      this.#marking = undefined
      const { message } = asStoreError(error, 'mark the index')
      deps.log.warn('the index could not be marked for a rebuild', { disk: path, reason: message })
    })
    return this.#marking
  }

  /**
   * Appends the chunk again from the log's copy. False: that one is not intact, not the one that the index had, or not needed; or
   * the disk takes no writes.
   */
  async restore(copy: LogCopy, held: HeldExtent): Promise<boolean> {
    if (this.#disk.gate.state === 'read-only') return false
    const { put, location, inline } = copy
    // Views on a buffer that others use.
    const mine = { ...copy, put: { ...put, root: put.root.slice(), blockSums: put.blockSums.slice() } }
    if (inline !== undefined) {
      return isIntact(this.#disk.sum, inline, put) && this.#append(mine, { inline: inline.slice() })
    }
    const slot = await this.#disk.arena.take(sectorBytes + alignUp(put.length), this.#stopped.signal)
    try {
      const bad = await findingOf(readPayload(this.#disk.sum, put, location, held, slot.bytes))
      if (bad !== undefined) return false
      return await this.#append(mine, { payload: slot.bytes })
    } finally {
      slot.release()
    }
  }

  /**
   * The same the other way round: a large chunk whose head in the log is damaged is appended again from the record in the index.
   * False: its bytes are not intact, or it is not there any more.
   */
  async renew(id: ChunkId, record: ChunkRecord, held: HeldExtent, found: string): Promise<boolean> {
    const { length, lease, root, blockSums, location } = record
    if (length <= limits.inlineBytesMax) return false
    // It is served as it is.
    if (this.#disk.gate.state === 'read-only') return true
    const slot = await this.#disk.arena.take(sectorBytes + alignUp(length), this.#stopped.signal)
    try {
      const bad = await findingOf(readPayload(this.#disk.sum, record, location, held, slot.bytes))
      if (bad !== undefined) return false
      return await this.#disk.locks.run([id], async () => {
        const { index, log } = this.#disk.parts
        const known = await index.get(id, true)
        const now = known.kind === 'held' ? known.record.location : undefined
        if (now?.extent !== location.extent || now.payload !== location.payload) return false
        const again = { kind: 'put', id, length, lease, root, blockSums, frees: [freedBy(location, true)] } as const
        // Nothing else may be left of it: it may use a part of the reserve.
        await log.append({ record: again, payload: slot.bytes, move: true })
        this.#disk.healed(id, found)
        return true
      })
    } finally {
      slot.release()
    }
  }

  #append(copy: LogCopy, content: { inline?: Uint8Array; payload?: Uint8Array }): Promise<boolean> {
    const { put, location, shadows } = copy
    const { id, length, lease, root, blockSums } = put
    const { index, log } = this.#disk.parts
    return this.#disk.locks.run([id], async () => {
      if (!(await this.#isDamaged(id)) || !(await index.showsRoot(id, root))) return false
      const hidden = { extent: location.extent, payload: location.payload, span: 0, held: false }
      const frees = [placeUnknown, hidden, ...shadows]
      // Nothing else may be left of it: it may use a part of the reserve.
      await log.append({ record: { kind: 'put', id, length, lease, root, blockSums, frees }, ...content, move: true })
      this.#told.delete(id)
      this.#disk.healed(id, finding)
      await this.#mark()
      return true
    })
  }

  /** The error of whoever wants to read it. */
  message(id: ChunkId): string {
    return `chunk ${formatChunkId(id)}: its record in the index of disk ${this.#disk.path} is damaged; use another replica`
  }
}
