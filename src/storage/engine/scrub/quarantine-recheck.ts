/**
 * Rechecks quarantined replicas. Data that was unreadable or in a missing file may be intact, and may be the last
 * replica.
 *
 * All are rechecked at startup and with each scrub pass, one at a time, at most half of the time. A new finding is
 * rechecked after a second. While it stays unreadable, the delay doubles up to an hour, or is ten seconds while readers
 * ask for it, which means they have no other replica. A checksum mismatch waits for the next pass.
 *
 * Invariants: an intact replica is appended again by a record that frees the quarantined location (docs/RULES.md, rule
 * 5). Only an id's newest bytes are restored, and an earlier delete or repair copy wins. Meta then reconciles the disk
 * and decides whether the replica is wanted. A file that was missing at startup is seen only at the next start.
 */

import { brokenAssertionIn } from '../../../base/assert.ts'
import { IndexedHeap } from '../../../base/heap.ts'
import { type ChunkRecord, freedBy } from '../../../core/chunk/index-record.ts'
import { alignUp, sectorBytes } from '../../../core/chunk/position.ts'
import type { Location } from '../../../core/chunk/record.ts'
import { isIntact, type Sum } from '../../../core/chunk/sums.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../../model/ids.ts'
import type { Timer } from '../../../ports/clock.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import type { LogItem } from '../log/group-layout.ts'
import { readExtentHeader } from '../log/read-header.ts'
import type { OpenDisk } from '../parts.ts'
import { type LogContent, readPayload, recordBufferBytes, recordsDiffer, Verifier } from './verify.ts'

const firstMs = 1000
const longestMs = 3_600_000
/** Recheck interval while readers ask for the chunk. */
const askedMs = 10_000
/** Queue limit. After an overflow, everything is rechecked once the queue is half empty. */
const waitingMax = 4096
const pageRecords = 64
/** Minimum interval between reconciliation requests while chunks are restored. Each makes the node scan all its ids. */
const newsMs = 10_000

interface Waiting {
  readonly dueMs: number
  /** The current backoff delay. */
  readonly waitMs: number
}

export class QuarantineRecheck {
  readonly #task: Task
  readonly #disk: OpenDisk
  /** A separate verifier, so that slow failing reads block no other checks. */
  readonly #verifier: Verifier
  readonly #waiting = new IndexedHeap<ChunkId, Waiting>((a, b) => a.dueMs - b.dueMs)
  /** The queue overflowed. */
  #leftOut = false
  /** The full recheck's current page, and where the next page starts. */
  #page: ChunkId[] = []
  #from: ChunkId | undefined
  #timer: Timer | undefined
  #running = false
  #restMs = 0
  #isNews = false
  #reportedMs = Number.NEGATIVE_INFINITY
  readonly #stopped = new AbortController()
  /** How often restored chunks made a reconciliation by meta necessary. */
  returns = 0

  constructor(disk: OpenDisk) {
    this.#disk = disk
    this.#task = taskOf(disk.deps, 'recheck quarantined chunks', { instance: disk.path })
    this.#verifier = new Verifier(disk.deps.extents.arena(recordBufferBytes), disk.sum)
  }

  /** Rechecks everything in quarantine. */
  all(): void {
    this.#from = 0
    this.#arm()
  }

  /** Schedules a newly quarantined chunk. */
  add(id: ChunkId): void {
    this.#wait(id, firstMs)
    this.#arm()
  }

  /** A reader asked for the chunk, so recheck it sooner. */
  asked(id: ChunkId): void {
    const waiting = this.#waiting.get(id)
    if (waiting === undefined || waiting.waitMs <= askedMs) return
    const dueMs = waiting.dueMs - waiting.waitMs + askedMs
    this.#waiting.set(id, { dueMs, waitMs: askedMs })
    this.#arm()
  }

  stop(): void {
    this.#task.close()
    this.#stopped.abort()
    this.#timer?.cancel()
  }

  #nowMs(): number {
    return this.#disk.deps.clock.monotonicMs()
  }

  #wait(id: ChunkId, waitMs: number): void {
    if (this.#waiting.size < waitingMax || this.#waiting.has(id))
      this.#waiting.set(id, { dueMs: this.#nowMs() + waitMs, waitMs })
    else this.#leftOut = true
  }

  /** Time until the next recheck; undefined if none is scheduled. */
  #dueInMs(): number | undefined {
    if (this.#page.length > 0 || this.#from !== undefined) return 0
    const first = this.#waiting.peek()
    return first === undefined ? undefined : Math.max(0, first.value.dueMs - this.#nowMs())
  }

  #arm(): void {
    const dueInMs = this.#dueInMs()
    if (this.#running || this.#stopped.signal.aborted || dueInMs === undefined) return
    this.#timer?.cancel()
    this.#timer = this.#disk.deps.clock.after(Math.max(this.#restMs, dueInMs), () => {
      this.#run().catch((error: unknown) => {
        this.#disk.deps.log.error('the scrub stopped by a bug', { disk: this.#disk.path, reason: String(error) })
      })
    })
  }

  async #run(): Promise<void> {
    const { deps, gate, path, work } = this.#disk
    // Restoring needs a write, and a read-only disk stays so until the next start.
    if (gate.refusal !== undefined || gate.closing) return
    const startMs = this.#nowMs()
    this.#running = true
    try {
      await this.#task.run(() => work.run(() => this.#step()))
    } catch (error) {
      if (gate.refusal !== undefined || gate.closing) return
      if (brokenAssertionIn(error)) throw error
      // A part of the index cannot be read: the next pass tries again.
      this.#from = undefined
      deps.log.warn('the scrub could not go on', { disk: path, reason: asStoreError(error, 'look again').message })
    } finally {
      this.#running = false
    }
    this.#restMs = this.#nowMs() - startMs
    this.#arm()
  }

  async #step(): Promise<void> {
    if (this.#page.length === 0 && this.#from !== undefined) await this.#turnPage(this.#from)
    const id = this.#page.shift()
    const first = this.#waiting.peek()
    if (id !== undefined) await this.#recheck(id, 0)
    else if (first !== undefined && first.value.dueMs <= this.#nowMs())
      await this.#recheck(first.key, first.value.waitMs)
    if (this.#leftOut && this.#waiting.size <= waitingMax / 2) {
      this.#leftOut = false
      this.#from = 0
    }
    if (!this.#isNews || (this.#dueInMs() === 0 && this.#nowMs() - this.#reportedMs < newsMs)) return
    this.#isNews = false
    this.#reportedMs = this.#nowMs()
    this.returns++
  }

  async #turnPage(from: ChunkId): Promise<void> {
    const found = await this.#disk.parts.index.quarantines(pageRecords, from)
    const last = found.at(-1)
    this.#from = last === undefined || found.length < pageRecords ? undefined : last.id + 1
    this.#page = [...new Set(found.map(({ id }) => id))]
  }

  async #recheck(id: ChunkId, waitedMs: number): Promise<void> {
    const { deps, gate, path } = this.#disk
    this.#waiting.delete(id)
    try {
      if (!(await this.#restore(id))) return
      this.#isNews = true
      deps.log.info('a chunk is out of quarantine', { disk: path, chunk: formatChunkId(id) })
    } catch (error) {
      if (gate.refusal !== undefined || gate.closing) throw error
      this.#wait(id, Math.min(longestMs, Math.max(firstMs, 2 * waitedMs)))
      const { message } = asStoreError(error, 'look again')
      deps.log.debug('a chunk stays in quarantine', { disk: path, chunk: formatChunkId(id), reason: message })
    }
  }

  /** Finds the chunk's newest quarantined bytes for a reader and holds their extent. Needs an intact log record. */
  async find(id: ChunkId): Promise<{ readonly record: ChunkRecord; readonly held: HeldExtent } | undefined> {
    const { parts, sum } = this.#disk
    this.asked(id)
    const location = (await parts.index.newestQuarantine(id))?.location
    const held = location === undefined ? undefined : await parts.table.hold(location.extent)
    if (location === undefined || held === undefined) return undefined
    let record: ChunkRecord | undefined
    try {
      const found = await this.#verifier.logContent(id, location, await withHeader(held, sum))
      if (found !== undefined) record = { ...found.put, location, inline: undefined }
    } finally {
      if (record === undefined) held.release()
    }
    return record === undefined ? undefined : { record, held }
  }

  /** False if the replica is corrupt or must not be restored. Throws if it is unreadable or there is no space. */
  async #restore(id: ChunkId): Promise<boolean> {
    const { arena, parts, sum } = this.#disk
    const place = await this.#placeOf(id)
    const held = place === undefined ? undefined : await parts.table.hold(place.extent)
    if (place === undefined || held === undefined) return false
    try {
      const found = await this.#verifier.logContent(id, place, await withHeader(held, sum))
      if (found === undefined) return false
      const { put, inline } = found
      if (inline !== undefined) {
        return isIntact(sum, inline, put) && (await this.#append(found, place, { inline }))
      }
      const slot = await arena.take(sectorBytes + alignUp(put.length), this.#stopped.signal)
      try {
        if ((await readPayload(sum, put, place, held, slot.bytes)) !== undefined) return false
        return await this.#append(found, place, { payload: slot.bytes })
      } finally {
        slot.release()
      }
    } finally {
      held.release()
    }
  }

  /** The location of the chunk's newest quarantined bytes, if they may be restored. */
  async #placeOf(id: ChunkId): Promise<Location | undefined> {
    const { index } = this.#disk.parts
    const newest = await index.newestQuarantine(id)
    // If log and index disagree, the node cannot tell which is right.
    if (newest === undefined || newest.finding === recordsDiffer || (await index.has(id))) return undefined
    return newest.location
  }

  #append({ put }: LogContent, place: Location, content: Pick<LogItem, 'inline' | 'payload'>): Promise<boolean> {
    const { locks, parts } = this.#disk
    const { id, length, lease, root, blockSums } = put
    return locks.run([id], async () => {
      const now = await this.#placeOf(id)
      if (now?.extent !== place.extent || now.payload !== place.payload) return false
      const record = { kind: 'put', id, length, lease, root, blockSums, frees: [freedBy(place, false)] } as const
      // This may be the last good copy, so it may use part of the reserve.
      await parts.log.append({ record, ...content, move: true })
      return true
    })
  }
}

/** Reads the header again if it was damaged when the file was opened. */
async function withHeader(held: HeldExtent, sum: Sum): Promise<HeldExtent> {
  const header = held.header ?? (await readExtentHeader(held.file, sum))
  if (header !== undefined) return { ...held, header }
  throw new StoreError('CORRUPT', `extent ${held.sequence}: neither copy of its header can be read`)
}
