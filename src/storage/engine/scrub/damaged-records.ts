/**
 * Handles chunks whose index record is corrupt. Their location is unknown, but the log still has them, so nothing is
 * deleted and the index is rebuilt at the next start. Until then readers use other replicas, and compaction or the
 * scrub heals a chunk by appending it again when it meets its `put`. Conversely, a large chunk with a corrupt log
 * record is healed from the index.
 *
 * Invariants: a chunk is reported once until healed or deleted. Healed bytes match their checksums and the root still
 * visible in the damaged record, so older content of the same id cannot reappear.
 */

import { type ChunkRecord, freedBy } from '../../../core/chunk/index-record.ts'
import { alignUp, sectorBytes } from '../../../core/chunk/position.ts'
import type { Freed, Location, PutRecord } from '../../../core/chunk/record.ts'
import { isIntact } from '../../../core/chunk/sums.ts'
import { asStoreError } from '../../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { requestRebuild } from '../index/state.ts'
import type { OpenDisk } from '../parts.ts'
import { findingOf, readPayload } from './verify.ts'

/** What replacing a corrupt index record frees: one chunk, and no known bytes. */
export const placeUnknown: Freed = { extent: 0, payload: 0, span: 0, held: true }
/** Reported ids to remember. Beyond this, ids may be reported again. */
const reportedMax = 4096
const finding = 'its record in the index is damaged'

export interface DamagedParts extends OpenDisk {
  report(id: ChunkId, finding: string): void
  healed(id: ChunkId, finding: string): void
}

/** A `put` as the log has it, with the bytes of a small chunk. */
export interface LogCopy {
  readonly put: PutRecord
  readonly location: Location
  readonly inline: Uint8Array | undefined
  /** Older locations that the record must keep shadowing. */
  readonly shadows: readonly Freed[]
}

export class DamagedRecords {
  readonly #disk: DamagedParts
  readonly #reported = new Set<ChunkId>()
  readonly #stopped = new AbortController()
  #marking: Promise<void> | undefined
  /** A corrupt index record was found, so the next start rebuilds the index. */
  isIndexDamaged = false
  /** Times that the index was found to lack records. */
  incompletes = 0

  constructor(disk: DamagedParts) {
    this.#disk = disk
  }

  /** Reports the chunk and returns true if its record is damaged. */
  async note(id: ChunkId): Promise<boolean> {
    const damaged = await this.#disk.locks.run([id], async () => {
      if (!(await this.#isDamaged(id))) return false
      this.isIndexDamaged = true
      if (this.#reported.has(id)) return true
      if (this.#reported.size >= reportedMax) this.#reported.clear()
      this.#reported.add(id)
      this.#disk.report(id, finding)
      return true
    })
    if (damaged) await this.#mark()
    return damaged
  }

  /**
   * The index lacks records of chunks in the extent. The next start rebuilds them from the log. Their ids are unknown
   * here, so meta is asked to reconcile the disk.
   */
  async incomplete(extent: number): Promise<void> {
    this.incompletes++
    this.#disk.parts.index.digests.invalidate()
    if (this.#marking !== undefined) return
    const { deps, path } = this.#disk
    deps.log.error('the index lacks chunks', {
      disk: path,
      extent,
    })
    await this.#mark('it lacks records')
  }

  /** A file of the index is damaged, so records may have vanished. Handled like `incomplete`. */
  async fileDamaged(reason: string): Promise<void> {
    this.#disk.parts.index.digests.invalidate()
    this.incompletes++
    this.isIndexDamaged = true
    this.#disk.deps.log.error('a file of the index is damaged', { disk: this.#disk.path, reason })
    await this.#mark(reason)
  }

  /** The chunk was replaced or deleted. */
  forget(id: ChunkId): void {
    this.#reported.delete(id)
  }

  /** Cancels waits for arena space. */
  stop(): void {
    this.#stopped.abort()
  }

  /** Resolves when the rebuild marker is written. */
  async marked(): Promise<void> {
    await this.#marking
  }

  async #isDamaged(id: ChunkId): Promise<boolean> {
    return (await this.#disk.parts.index.get(id, true)).kind === 'damaged'
  }

  /** Requests a rebuild at the next start: if one value is corrupt, others may be. */
  #mark(reason = 'a record in it is damaged'): Promise<void> {
    const { deps, parts, gate, path } = this.#disk
    if (this.#marking === undefined && gate.refusal !== undefined) return Promise.resolve()
    const mark = (): Promise<void> => requestRebuild(deps.files, reason)
    this.#marking ??= parts.guard.marks.run(mark).catch((error: unknown) => {
      this.#marking = undefined
      const { message } = asStoreError(error, 'mark the index')
      deps.log.warn('the index could not be marked for a rebuild', { disk: path, reason: message })
    })
    return this.#marking
  }

  /**
   * Appends the chunk again from the log's copy. False if that copy is corrupt, is not the indexed content or is no
   * longer needed, or if the disk is read-only.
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

  /** Appends a chunk with a damaged log head again, using its index record. False if it is corrupt or gone. */
  async renew(id: ChunkId, record: ChunkRecord, held: HeldExtent, found: string): Promise<boolean> {
    const { length, lease, root, blockSums, location } = record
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
        const isSmall = length <= limits.inlineBytesMax
        const content = isSmall
          ? { inline: slot.bytes.slice(sectorBytes, sectorBytes + length) }
          : { payload: slot.bytes }
        // This may be the last good copy, so it may use part of the reserve.
        await log.append({ record: again, ...content, move: true })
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
      // This may be the last good copy, so it may use part of the reserve.
      await log.append({ record: { kind: 'put', id, length, lease, root, blockSums, frees }, ...content, move: true })
      this.#reported.delete(id)
      this.#disk.healed(id, finding)
      await this.#mark()
      return true
    })
  }

  /** The error message for readers. */
  message(id: ChunkId): string {
    return `chunk ${formatChunkId(id)}: its record in the index of disk ${this.#disk.path} is damaged; use another replica`
  }
}
