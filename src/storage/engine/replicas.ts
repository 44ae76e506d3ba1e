/**
 * Finds, verifies, heals and quarantines the replicas of a disk.
 *
 * Invariants: `find` holds the extent, so it is not recycled until released. A corrupt replica is kept, no longer
 * served, and reported once. A location in a retired extent means "moved, look up again", unless the file is missing
 * too.
 */

import { equalBytes } from '../../base/bytes.ts'
import { type ChunkRecord, encodeChunkRecord, freedBy, type IndexChange } from '../../core/chunk/index-record.ts'
import { indexKeys } from '../../core/chunk/keyspace.ts'
import { isIntact, type Sum } from '../../core/chunk/sums.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import type { IndexLookup } from './index/chunk-index.ts'
import { DamagedRecords } from './scrub/damaged-records.ts'
import type { HeldExtent } from './log/extent-table.ts'
import { readIdentity } from './recovery/identity-file.ts'
import type { KeyedLocks } from './keyed-locks.ts'
import { lostAt, type LostExtents, walkLost } from './recovery/lost-extents.ts'
import type { DiskParts, OpenDisk } from './parts.ts'
import { isUnreadable } from './recovery/read-errors.ts'
import { QuarantineRecheck } from './scrub/quarantine-recheck.ts'
import type { DiskDeps, DiskGate } from './types.ts'
import { Verifier, verifyBufferBytes } from './scrub/verify.ts'
import type { TaskTracker } from './work.ts'

/** Findings buffered until a handler is set. Further ones show in the full report after every node start. */
const findingsMax = 1024

/** Healed chunks listed in the status. All are counted. */
const healedNotesMax = 8

/** True if the chunk is stored, with `root` if given. A damaged record counts as stored; verification reports it. */
export function holds(known: IndexLookup, root: Uint8Array | undefined): boolean {
  return known.kind === 'held' && root !== undefined && root.length > 0
    ? isRoot(known.record, root)
    : known.kind !== 'none'
}

function isRoot(record: ChunkRecord, root: Uint8Array | undefined): boolean {
  return root === undefined || root.length === 0 || equalBytes(record.root, root)
}

/** The underlying system error's message. */
function messageOf(error: unknown): string {
  const first = error instanceof Error && error.cause instanceof Error ? error.cause : error
  return first instanceof Error ? first.message : String(first)
}

export interface Stored {
  readonly record: ChunkRecord
  readonly held: HeldExtent
}

export class Replicas {
  readonly #path: string
  readonly #deps: DiskDeps
  readonly #parts: DiskParts
  readonly #gate: DiskGate
  readonly #sum: Sum
  readonly #locks: KeyedLocks
  readonly #work: TaskTracker
  readonly verifier: Verifier
  readonly damaged: DamagedRecords
  readonly recheck: QuarantineRecheck
  /** Called with the extent of a corrupt replica, whose neighbours are now suspect. */
  onSuspect: ((extent: number) => void) | undefined
  #looking = 0
  #found = 0
  #healed = 0
  readonly #healedNotes: string[] = []
  #corruptHandler: ((id: ChunkId, finding: string) => void) | undefined
  #findings: [ChunkId, string][] = []
  /** Extents found lost at run time. The index is scanned once for each. */
  readonly #swept = new Set<number>()

  constructor(disk: OpenDisk) {
    const { path, deps, parts, gate, sum, locks, work } = disk
    this.#path = path
    this.#deps = deps
    this.#parts = parts
    this.#gate = gate
    this.#sum = sum
    this.#locks = locks
    this.#work = work
    this.verifier = new Verifier(deps.extents.arena(verifyBufferBytes), sum)
    const report = (id: ChunkId, finding: string): void => this.#report(id, finding)
    const healed = (id: ChunkId, finding: string): void => this.#noteHealed(id, finding)
    this.damaged = new DamagedRecords({ ...disk, report, healed })
    this.recheck = new QuarantineRecheck(disk)
  }

  /** Replicas found corrupt, including those still quarantined from before the start. */
  get found(): number {
    return this.#found
  }

  /** Chunks rewritten because their index record, or one of a small chunk's two copies, was bad. */
  get healed(): number {
    return this.#healed
  }

  /** The newest of them, one line each. */
  get healedNotes(): readonly string[] {
    return this.#healedNotes
  }

  inlineIntact(record: ChunkRecord): boolean {
    return record.inline !== undefined && isIntact(this.#sum, record.inline, record)
  }

  /** Returns the chunk's record and holds its extent. Retries if the chunk moved. `fresh` bypasses the cache. */
  async find(id: ChunkId, fresh = false): Promise<Stored> {
    this.#looking++
    try {
      return await this.#find(id, fresh)
    } finally {
      this.#looking--
    }
  }

  /** Synchronous `find`, if the record is cached and the file is open. */
  tryFind(id: ChunkId): Stored | undefined {
    const record = this.#parts.index.cached(id)
    const held = record === undefined ? undefined : this.#parts.table.tryHold(record.location.extent)
    return record === undefined || held === undefined ? undefined : { record, held }
  }

  /** True while a lookup may have a location whose extent it does not hold yet. */
  get hasPendingLookup(): boolean {
    return this.#looking > 0
  }

  async #find(id: ChunkId, fresh: boolean): Promise<Stored> {
    for (let attempt = 0; attempt < 10; attempt++) {
      const known = await this.#parts.index.get(id, fresh)
      if (known.kind === 'damaged') {
        if (await this.damaged.note(id)) throw new StoreError('CORRUPT', this.damaged.message(id))
        continue
      }
      if (known.kind === 'none') {
        this.recheck.asked(id)
        throw new StoreError('NOT_FOUND', `chunk ${formatChunkId(id)} is not on disk ${this.#path}`)
      }
      const held = this.#parts.table.tryHold(known.record.location.extent) ?? (await this.#hold(id, known.record))
      if (held !== undefined) return { record: known.record, held }
    }
    throw this.#outOfReach(id, 'its extent is missing')
  }

  #outOfReach(id: ChunkId, finding: string): StoreError {
    return new StoreError(
      'CORRUPT',
      `chunk ${formatChunkId(id)} on disk ${this.#path}: ${finding}; use another replica`,
    )
  }

  /**
   * Holds the chunk's extent; undefined if it moved. A missing or unopenable file quarantines it and throws CORRUPT.
   */
  async #hold(id: ChunkId, record: ChunkRecord): Promise<HeldExtent | undefined> {
    const { extent } = record.location
    const { table } = this.#parts
    let finding = `its extent ${extent} is missing`
    try {
      const held = await table.hold(extent)
      // An unknown extent with no file was either recycled or lost. The index decides which.
      if (held !== undefined || table.has(extent)) return held
      if ((await this.#deps.extents.sizeOf(extent)) !== undefined) return undefined
      const known = await this.#parts.index.get(id)
      if (known.kind !== 'held' || known.record.location.extent !== extent) return undefined
    } catch (error) {
      const isThere = (await this.#deps.extents.sizeOf(extent)) !== undefined
      // Resource shortages and a closing disk say nothing about the replica.
      if (isThere && (!isUnreadable(error) || this.#gate.closing)) throw error
      if (isThere) finding = `its extent ${extent} cannot be opened: ${messageOf(error)}`
    }
    await this.#checkMounted()
    if (await this.#rescue(id, record, finding)) return undefined
    await this.handleCorrupt(id, record, finding)
    throw this.#outOfReach(id, finding)
  }

  /** Fails the disk if its identity file is gone too: it was unmounted or unplugged, and its data may be intact. */
  async #checkMounted(): Promise<void> {
    const identity = await readIdentity(this.#deps.files, this.#path, this.#sum)
    if (identity === undefined) throw this.#gate.fail('looking for its identity file', 'it is gone')
  }

  /** Appends a small chunk again from its intact copy in the index. False if that is not possible. */
  async #rescue(id: ChunkId, record: ChunkRecord, finding: string): Promise<boolean> {
    return this.#gate.refusal === undefined && (await this.healLog(id, record, finding))
  }

  /**
   * Quarantines a corrupt replica, and all others in its file if that is missing or truncated. Returns false if the
   * chunk has moved, and so may be intact.
   */
  async handleCorrupt(id: ChunkId, record: ChunkRecord, finding: string): Promise<boolean> {
    this.onSuspect?.(record.location.extent)
    const wasThere = await this.quarantine(id, record, finding)
    this.#work
      .run(() => this.#checkExtentFile(record.location.extent))
      .catch((error: unknown) => {
        if (this.#gate.closing) return
        const reason = asStoreError(error, 'look at an extent').message
        this.#deps.log.warn('an extent could not be looked through', { disk: this.#path, reason })
      })
    return wasThere
  }

  async #checkExtentFile(extent: number): Promise<void> {
    const size = this.#swept.has(extent) ? undefined : await this.truncatedSize(extent)
    if (size !== undefined) await this.sweepLost(new Map([[extent, size]]))
  }

  /** The size of a truncated file, 0 for a missing one, and otherwise undefined. */
  async truncatedSize(extent: number): Promise<number | undefined> {
    const size = (await this.#deps.extents.sizeOf(extent)) ?? 0
    if (size === 0) return this.#checkMounted().then(() => 0)
    const held = await this.#parts.table.hold(extent).catch((error: unknown) => {
      if (!isUnreadable(error)) throw error
      return undefined
    })
    held?.release()
    // A file that exists but does not open is left to the scrub, which checks it chunk by chunk.
    if (held === undefined) return undefined
    // Without a header the file's proper size is unknown, so the index decides.
    return held.header === undefined || size < held.header.size ? size : undefined
  }

  /** Heals or quarantines the chunks that were lost with missing or truncated files. */
  async sweepLost(found: LostExtents): Promise<void> {
    const lost = new Map([...found].filter(([extent]) => !this.#swept.has(extent)))
    if (lost.size === 0) return
    for (const extent of lost.keys()) this.#swept.add(extent)
    await this.#sweep(lost, ({ location, length }) => lostAt(lost, location, length)).catch((error: unknown) => {
      for (const extent of lost.keys()) this.#swept.delete(extent)
      throw error
    })
  }

  /** At startup: scans the index for chunks in missing or truncated extents. */
  async sweepAll(): Promise<void> {
    const { lost, table } = this.#parts
    await this.#sweep(lost, ({ location, length }) =>
      table.has(location.extent) ? lostAt(lost, location, length) : `its extent ${location.extent} is missing`,
    )
  }

  /** Heals or quarantines every chunk for which `findingOf` reports a problem. */
  async #sweep(lost: LostExtents, findingOf: (record: ChunkRecord) => string | undefined): Promise<void> {
    const count = await walkLost(
      this.#parts.index,
      findingOf,
      async (id, record, finding) => {
        const kept = await this.#rescue(id, record, finding).catch((error: unknown) => {
          // Leave it: the next read tries again.
          if (isStoreError(error) && error.code === 'NO_SPACE') return true
          throw error
        })
        if (!kept) await this.quarantine(id, record, finding)
      },
      () => this.#gate.closing,
    )
    if (count === 0 && lost.size === 0) return
    const extents = [...lost.keys()].slice(0, 20).join(' ')
    this.#deps.log.error('extents are missing or cut off', { disk: this.#path, extents, chunks: count })
  }

  async verify(id: ChunkId, root?: Uint8Array): Promise<'intact' | 'corrupt' | 'missing'> {
    return await this.#work.run(async () => {
      for (;;) {
        const found = await this.#verify(id, root)
        if (found !== 'moved') return found
      }
    })
  }

  async #verify(id: ChunkId, root: Uint8Array | undefined): Promise<'intact' | 'corrupt' | 'missing' | 'moved'> {
    const stored = await this.find(id, true).catch((error: unknown) => {
      const failure = asStoreError(error, 'verify')
      if (failure.code === 'NOT_FOUND') return 'missing'
      // The extent is gone or the index record is damaged. `find` has reported it.
      if (failure.code === 'CORRUPT') return 'corrupt'
      throw failure
    })
    if (typeof stored === 'string') return stored
    const { record, held } = stored
    try {
      if (!isRoot(record, root)) return 'missing'
      const finding = await this.verifier.check(id, record, held)
      if (finding === undefined) {
        await this.healIndex(id, record, () => this.verifier.content(record, held))
        return 'intact'
      }
      const { what, payloadIntact } = finding
      if (await this.healLog(id, record, what)) return 'intact'
      if (payloadIntact && (await this.damaged.renew(id, record, held, what))) return 'intact'
      return (await this.handleCorrupt(id, record, what)) ? 'corrupt' : 'moved'
    } finally {
      held.release()
    }
  }

  /** The current record, if the chunk is still at that location. Stable only under the chunk's lock. */
  async #isAt(id: ChunkId, { location }: ChunkRecord): Promise<ChunkRecord | undefined> {
    const known = await this.#parts.index.get(id, true)
    if (known.kind !== 'held') return undefined
    const { extent, payload } = known.record.location
    return extent === location.extent && payload === location.payload ? known.record : undefined
  }

  /**
   * Rewrites a small chunk's corrupt copy in the index from `content`, the log's intact copy. The change is not logged:
   * if a crash loses it, the corruption is simply found again.
   */
  async healIndex(id: ChunkId, record: ChunkRecord, content: () => Promise<Uint8Array | undefined>): Promise<void> {
    if (record.inline === undefined || this.inlineIntact(record) || this.#gate.state === 'read-only') return
    const inline = await content()
    if (inline === undefined) return
    await this.#locks.run([id], async () => {
      const now = await this.#isAt(id, record)
      if (now === undefined) return
      const value = encodeChunkRecord(id, { ...now, inline }, this.#sum)
      await this.#parts.index.apply([{ type: 'put', key: indexKeys.chunk(id), value }])
      this.#noteHealed(id, 'its copy in the index does not match its checksum')
    })
  }

  /**
   * Removes the index's copies of small chunks. The caller has just verified their copies in the log. The change is not
   * logged: if a crash loses it, the next pass repeats it.
   */
  async dropCopies(verified: ReadonlyMap<ChunkId, ChunkRecord>): Promise<void> {
    await this.#locks.run(
      [...verified.keys()].sort((a, b) => a - b),
      async () => {
        const changes = await Promise.all(
          [...verified].map(async ([id, record]): Promise<IndexChange[]> => {
            const now = await this.#isAt(id, record)
            if (now?.inline === undefined) return []
            const value = encodeChunkRecord(id, { ...now, inline: undefined }, this.#sum)
            return [{ type: 'put', key: indexKeys.chunk(id), value }]
          }),
        )
        await this.#parts.index.apply(changes.flat())
      },
    )
  }

  /**
   * Appends a small chunk again from the index, because its log copy is corrupt. False if the index copy is corrupt
   * too. A read-only disk leaves the chunk as it is and serves it from the index.
   */
  async healLog(id: ChunkId, record: ChunkRecord, finding: string): Promise<boolean> {
    if (!this.inlineIntact(record)) return false
    if (this.#gate.state === 'read-only') return true
    return this.#locks.run([id], async () => {
      const now = await this.#isAt(id, record)
      const inline = now?.inline
      if (now === undefined || inline === undefined || !this.inlineIntact(now)) return false
      const { length, lease, root, blockSums, location } = now
      const frees = [freedBy(location, true)]
      const healed = { kind: 'put', id, length, lease, root, blockSums, frees } as const
      // This may be the last good copy, so it may use part of the reserve.
      await this.#parts.log.append({ record: healed, inline, move: true })
      this.#noteHealed(id, finding)
      return true
    })
  }

  #noteHealed(id: ChunkId, finding: string): void {
    this.#healed++
    this.#healedNotes.unshift(`chunk ${formatChunkId(id)}: ${finding}: written again from its intact copy`)
    this.#healedNotes.splice(healedNotesMax)
    this.#deps.log.warn('a chunk was healed from its other copy', {
      disk: this.#path,
      chunk: formatChunkId(id),
      finding,
    })
  }

  /** At startup: reports again the replicas that are still quarantined, in case meta missed them. */
  async reportQuarantined(): Promise<void> {
    for (const { id, finding } of await this.#parts.index.quarantines(findingsMax)) {
      if (finding === undefined || (await this.#parts.index.has(id))) continue
      this.#found++
      this.#findings.push([id, finding])
    }
  }

  /** Stops serving the replica, keeps its bytes and reports it. Returns false if it was moved or replaced meanwhile. */
  quarantine(id: ChunkId, record: ChunkRecord, finding: string): Promise<boolean> {
    return this.#locks.run([id], async () => {
      if ((await this.#isAt(id, record)) === undefined) return false
      // A read-only or full disk cannot log this. Every read then finds it again, and the report to meta leads to
      // repair.
      if (this.#gate.refusal === undefined || this.#gate.failure !== undefined) {
        const note = { kind: 'quarantine', id, location: record.location, finding } as const
        await this.#parts.log.append({ record: note }).catch((error: unknown) => {
          if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
        })
        this.recheck.add(id)
      }
      this.#report(id, finding)
      return true
    })
  }

  #report(id: ChunkId, finding: string): void {
    this.#found++
    this.#deps.log.error('corrupt replica', { disk: this.#path, chunk: formatChunkId(id), finding })
    this.#deps.metrics.count('holdfast_corrupt_replicas_total')
    if (this.#corruptHandler !== undefined) this.#corruptHandler(id, finding)
    else if (this.#findings.length < findingsMax) this.#findings.push([id, finding])
  }

  onCorrupt(handler: (id: ChunkId, finding: string) => void): void {
    this.#corruptHandler = handler
    const findings = this.#findings
    this.#findings = []
    for (const [id, finding] of findings) handler(id, finding)
  }
}
