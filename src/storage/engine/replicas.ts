/**
 * The replicas of a disk: finding one, holding its extent, checking it, and taking one that is not intact out of service.
 *
 * Invariants: what `find` gives is held, so its bytes are not recycled until it is released; a replica that is not intact
 * is kept, no longer served, and reported once; a place in an extent that is gone means "moved, look up again" unless the
 * file is gone too.
 */

import { equalBytes } from '../../base/bytes.ts'
import { type ChunkRecord, encodeChunkRecord, freedBy } from '../../core/chunk/index-record.ts'
import { indexKeys } from '../../core/chunk/keyspace.ts'
import { isIntact, type Sum } from '../../core/chunk/sums.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Held } from './index/chunk-index.ts'
import { DamagedRecords } from './scrub/damaged-records.ts'
import type { HeldExtent } from './log/extent-table.ts'
import { readIdentity } from './recovery/identity-file.ts'
import type { KeyedLocks } from './keyed-locks.ts'
import { lostAt, type LostExtents, walkLost } from './recovery/lost-extents.ts'
import type { DiskParts, OpenDisk } from './parts.ts'
import { isUnreadable } from './recovery/read-errors.ts'
import { SecondLooks } from './scrub/quarantine-recheck.ts'
import type { DiskDeps, DiskGate } from './types.ts'
import { Verifier, verifyBufferBytes } from './scrub/verify.ts'
import type { Work } from './work.ts'

/** Findings kept until somebody listens; what is more shows in the full report that follows every start of a node. */
const findingsMax = 1024

/** Healed chunks that are named; all are counted. */
const healedNotesMax = 8

/** With a root: whether it is that content. A damaged record shows in a verification, which reports it. */
export function holds(known: Held, root: Uint8Array | undefined): boolean {
  return known.kind === 'held' && root !== undefined && root.length > 0
    ? isRoot(known.record, root)
    : known.kind !== 'none'
}

/** True when the chunk has this root, or none is asked for. */
function isRoot(record: ChunkRecord, root: Uint8Array | undefined): boolean {
  return root === undefined || root.length === 0 || equalBytes(record.root, root)
}

/** What the system said, without what others have put around it. */
function wordsOf(error: unknown): string {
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
  readonly #work: Work
  readonly verifier: Verifier
  readonly damaged: DamagedRecords
  readonly secondLooks: SecondLooks
  /** Called when a reader or somebody's order met a replica that is not intact: what is near it is suspect. */
  onSuspect: ((extent: number) => void) | undefined
  #looking = 0
  #found = 0
  #healed = 0
  readonly #healedNotes: string[] = []
  #corruptHandler: ((id: ChunkId, finding: string) => void) | undefined
  #findings: [ChunkId, string][] = []
  /** Extents whose loss was met while running; each is looked through once. */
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
    this.secondLooks = new SecondLooks(disk)
  }

  /** Replicas out of service for what was found here, since the start or kept since before. */
  get found(): number {
    return this.#found
  }

  /** Small chunks of which one of the two copies was bad, and chunks whose index record was, that were written again. */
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

  /** The chunk's record with its extent held; `fresh`: as the index has it, whatever is remembered. A place in an extent that is gone means "moved": looked up again. */
  async find(id: ChunkId, fresh = false): Promise<Stored> {
    this.#looking++
    try {
      return await this.#find(id, fresh)
    } finally {
      this.#looking--
    }
  }

  /** The same at once, for a chunk whose record is remembered and whose file is open. */
  tryFind(id: ChunkId): Stored | undefined {
    const record = this.#parts.index.recall(id)
    const held = record === undefined ? undefined : this.#parts.table.tryHold(record.location.extent)
    return record === undefined || held === undefined ? undefined : { record, held }
  }

  /** True while somebody may know a place whose extent it does not hold yet. */
  get isLooking(): boolean {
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
        this.secondLooks.asked(id)
        throw new StoreError('NOT_FOUND', `chunk ${formatChunkId(id)} is not on disk ${this.#path}`)
      }
      const held = await this.#hold(id, known.record)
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

  /** The extent of a chunk, held; undefined when it moved. A file that is gone or does not open takes the chunk out of service: CORRUPT. */
  async #hold(id: ChunkId, record: ChunkRecord): Promise<HeldExtent | undefined> {
    const { extent } = record.location
    const { table } = this.#parts
    let finding = `its extent ${extent} is missing`
    try {
      const held = await table.hold(extent)
      // Not known and without a file: gone, not recycled under another number.
      if (held !== undefined || table.has(extent)) return held
      if ((await this.#deps.extents.sizeOf(extent)) !== undefined) return undefined
      const known = await this.#parts.index.get(id)
      if (known.kind !== 'held' || known.record.location.extent !== extent) return undefined
    } catch (error) {
      const isThere = (await this.#deps.extents.sizeOf(extent)) !== undefined
      // Only what lasts says something about the copy: not what the process lacks, nor a disk that is closed meanwhile.
      if (isThere && (!isUnreadable(error) || this.#gate.closing)) throw error
      if (isThere) finding = `its extent ${extent} cannot be opened: ${wordsOf(error)}`
    }
    await this.#checkThere()
    if (await this.#rescue(id, record, finding)) return undefined
    await this.bad(id, record, finding)
    throw this.#outOfReach(id, finding)
  }

  /** Files are gone: that is a finding only while the directory is the disk's (unmounted, unplugged: nothing is lost yet). */
  async #checkThere(): Promise<void> {
    const identity = await readIdentity(this.#deps.files, this.#path, this.#sum)
    if (identity === undefined) throw this.#gate.fail('looking for its identity file', 'it is gone')
  }

  /** A small chunk that the index has intact is appended again instead of being given up. False: it is not so. */
  async #rescue(id: ChunkId, record: ChunkRecord, finding: string): Promise<boolean> {
    return this.#gate.refusal === undefined && (await this.healLog(id, record, finding))
  }

  /**
   * A replica is not intact. When its file is gone or was cut off, the others in it are looked for too. False: the chunk is no longer
   * where `record` has it, and may be intact.
   */
  async bad(id: ChunkId, record: ChunkRecord, finding: string): Promise<boolean> {
    this.onSuspect?.(record.location.extent)
    const wasThere = await this.quarantine(id, record, finding)
    this.#work
      .run(() => this.#lookAtExtent(record.location.extent))
      .catch((error: unknown) => {
        if (this.#gate.closing) return
        const reason = asStoreError(error, 'look at an extent').message
        this.#deps.log.warn('an extent could not be looked through', { disk: this.#path, reason })
      })
    return wasThere
  }

  async #lookAtExtent(extent: number): Promise<void> {
    if (this.#swept.has(extent)) return
    const size = (await this.#deps.extents.sizeOf(extent)) ?? 0
    if (size > 0) {
      const held = await this.#parts.table.hold(extent).catch((error: unknown) => {
        if (!isUnreadable(error)) throw error
        return undefined
      })
      held?.release()
      // One that does not open is there: the scrub looks at what it holds, chunk by chunk.
      if (held === undefined || size >= (held.header?.size ?? held.file.size)) return
    }
    if (this.#swept.has(extent)) return
    if (size === 0) await this.#checkThere()
    this.#swept.add(extent)
    const lost = new Map([[extent, size]])
    await this.#sweep(lost, ({ location, length }) => lostAt(lost, location, length))
  }

  /** At the start: looks through the index for places that are not there. */
  async sweepAll(): Promise<void> {
    const { lost, table } = this.#parts
    await this.#sweep(lost, ({ location, length }) =>
      table.has(location.extent) ? lostAt(lost, location, length) : `its extent ${location.extent} is missing`,
    )
  }

  /** Takes every chunk with a finding out of service and reports it. */
  async #sweep(lost: LostExtents, findingOf: (record: ChunkRecord) => string | undefined): Promise<void> {
    const count = await walkLost(
      this.#parts.index,
      findingOf,
      async (id, record, finding) => {
        const kept = await this.#rescue(id, record, finding).catch((error: unknown) => {
          // Left as it is: whoever reads it tries again.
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
      // Its extent is gone or its index record damaged: it was reported on the way.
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
      return (await this.bad(id, record, what)) ? 'corrupt' : 'moved'
    } finally {
      held.release()
    }
  }

  /** True while the chunk is where `record` has it; only while its lock is held does it stay so. */
  async #isAt(id: ChunkId, { location }: ChunkRecord): Promise<ChunkRecord | undefined> {
    const known = await this.#parts.index.get(id, true)
    if (known.kind !== 'held') return undefined
    const { extent, payload } = known.record.location
    return extent === location.extent && payload === location.payload ? known.record : undefined
  }

  /**
   * A small chunk whose copy in the log is intact: when the one in the index is not, it is written again from `content`.
   * Not through the log, which has nothing new to say; lost in a crash, it is only found again.
   */
  async healIndex(id: ChunkId, record: ChunkRecord, content: () => Promise<Uint8Array | undefined>): Promise<void> {
    if (record.length > limits.inlineBytesMax || this.inlineIntact(record) || this.#gate.state === 'read-only') return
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
   * A small chunk whose copy in the index is intact and the one in the log is not: it is appended again. False: it is not so.
   * Where the disk takes no writes it stays as it is, and is served from the index.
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
      // Nothing else may be left of it: it may use a part of the reserve.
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

  /** At the start: what was taken out of service before and has not come back is told again; meta may not have heard it. */
  async recall(): Promise<void> {
    for (const { id, finding } of await this.#parts.index.quarantines(findingsMax)) {
      if (finding === undefined || (await this.#parts.index.has(id))) continue
      this.#found++
      this.#findings.push([id, finding])
    }
  }

  /** Takes the replica out of service, keeps its bytes, reports it. False, and nothing happens, when it was moved or replaced meanwhile. */
  quarantine(id: ChunkId, record: ChunkRecord, finding: string): Promise<boolean> {
    return this.#locks.run([id], async () => {
      if ((await this.#isAt(id, record)) === undefined) return false
      // A disk that is read-only or full to the last byte cannot note it: every reader finds it anew, and meta is told, which is
      // what heals it.
      if (this.#gate.refusal === undefined || this.#gate.failure !== undefined) {
        const note = { kind: 'quarantine', id, location: record.location, finding } as const
        await this.#parts.log.append({ record: note }).catch((error: unknown) => {
          if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
        })
        this.secondLooks.add(id)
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
