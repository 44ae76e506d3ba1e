/**
 * Replays the log into the index at startup: from the last checkpoint, because a crash may keep any subset of unsynced
 * index changes, or from the beginning if the index is lost.
 *
 * A first pass over the group heads finds the highest watermark. A second applies the groups that are valid by
 * core/chunk/recovery.ts. Payloads are verified only past the watermark, where writes may be torn. Memory is constant.
 */

import { type FoundGroup, groupEnd } from '../../../core/chunk/group.ts'
import { freedBy, indexChanges, type IndexChange, quarantineChange } from '../../../core/chunk/index-record.ts'
import { firstGroupOffset, laterOf, type Position, sectorBytes } from '../../../core/chunk/position.ts'
import { type Damage, RecoveryWalk } from '../../../core/chunk/recovery.ts'
import type { Freed, Location, LogRecord, PutRecord, QuarantineLogRecord } from '../../../core/chunk/record.ts'
import { firstBadBlock, isIntact, type Sum } from '../../../core/chunk/sums.ts'
import { equalBytes } from '../../../base/bytes.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { ChunkIndex } from '../index/chunk-index.ts'
import type { ExtentTable, HeldExtent } from '../log/extent-table.ts'
import { type Content, ExtentScanner, scanBufferBytes } from '../log/extent-walk.ts'
import type { FailedReads } from './failed-reads.ts'
import type { SpaceAccounting } from '../index/space-accounting.ts'
import { isUnreadable } from './read-errors.ts'

export interface ReplayParts {
  readonly table: ExtentTable
  readonly index: ChunkIndex
  readonly ledger: SpaceAccounting
  readonly sum: Sum
  /** False if the index has no room for copies of small chunks. */
  readonly copiesSmallChunks?: () => boolean
}

export interface ReplayStart {
  readonly from: Position
  /** Undefined when the index is rebuilt from nothing. */
  readonly chain: Uint8Array | undefined
  /** The log before this was synced. It is either valid or damage, and is never overwritten. */
  readonly indexed: Position
  /** Sequence numbers of the extents that may hold groups from there on, ascending. */
  readonly extents: readonly number[]
}

export interface ReplayResult {
  /** Where the next group goes. */
  readonly end: Position
  readonly chain: Uint8Array
  readonly groups: number
  readonly damage: readonly Damage[]
  /** Chunks whose bytes or head in the log are corrupt. The caller verifies them, which heals or quarantines them. */
  readonly suspects: readonly ChunkId[]
  /** True if unacknowledged groups were dropped from the tail. */
  readonly torn: boolean
  /** End of the last intact group in the extent of `end`. Past `end` if groups were dropped. */
  readonly tail: number
}

/** Returns fewer bytes at the end of the file, and none if they are unreadable. */
async function readExactly(held: HeldExtent, offset: number, length: number): Promise<Uint8Array> {
  const into = new Uint8Array(length)
  const read = await held.file.read(into, offset).catch((error: unknown) => {
    if (isUnreadable(error)) return 0
    throw error
  })
  return read < length ? into.subarray(0, read) : into
}

/** Verifies all payloads of a group that may be torn. */
async function isComplete(held: HeldExtent, contents: readonly Content[], sum: Sum): Promise<boolean> {
  for (const { record, location, inline } of contents) {
    if (record.kind !== 'put') continue
    if (inline !== undefined) {
      if (!isIntact(sum, inline, record)) return false
      continue
    }
    for (let at = 0; at < record.length; at += limits.frameBytes) {
      const length = Math.min(limits.frameBytes, record.length - at)
      const piece = await readExactly(held, location.payload + at, length)
      if (piece.length < length) return false
      if (firstBadBlock(sum, piece, at / limits.blockBytes, record.blockSums) !== undefined) return false
    }
  }
  return true
}

/**
 * True if a large payload was hole-punched, which happens only after a delete or move: it reads as zeros although its
 * checksums say otherwise. Blocks that really are zeros are skipped.
 */
async function isPunched(held: HeldExtent, record: PutRecord, payload: number, sum: Sum): Promise<boolean> {
  for (let at = 0; at < record.length; at += limits.blockBytes) {
    const length = Math.min(limits.blockBytes, record.length - at)
    // The first sector is nearly always non-zero.
    const sector = await readExactly(held, payload + at, Math.min(sectorBytes, length))
    if (sector.some((byte) => byte !== 0)) return false
    const zeros = new Uint8Array(length)
    if (firstBadBlock(sum, zeros, at / limits.blockBytes, record.blockSums) === undefined) continue
    return equalBytes(await readExactly(held, payload + at, length), zeros)
  }
  return false
}

/** Applies records to the index and the space accounting. */
class Replayer {
  readonly #parts: ReplayParts
  readonly #rebuilding: boolean
  readonly suspects = new Set<ChunkId>()

  constructor(parts: ReplayParts, rebuilding: boolean) {
    this.#parts = parts
    this.#rebuilding = rebuilding
  }

  async repeat(contents: readonly Content[], held: HeldExtent): Promise<void> {
    const changes: IndexChange[] = []
    for (const content of contents) {
      if (this.#rebuilding && content.record.kind === 'quarantine') {
        changes.push(...(await this.#quarantine(content.record, content.location)))
        continue
      }
      const record = this.#rebuilding ? await this.#fromIndex(content, held) : content.record
      changes.push(...indexChanges(record, content.location, await this.#inlineOf(content), this.#parts.sum))
      this.#parts.ledger.apply(record, content.location)
      if (record.kind !== 'put') this.suspects.delete(record.id)
      else if (content.isCorrected === true) this.suspects.add(record.id)
    }
    const { index } = this.#parts
    if (changes.length > 0) await (this.#rebuilding ? index.apply(changes) : index.applyAgain(changes))
  }

  /** The inline bytes for the index. Corrupt bytes stay in the log only, and make the chunk suspect. */
  async #inlineOf({ record, inline }: Content): Promise<Uint8Array | undefined> {
    if (record.kind !== 'put') return undefined
    this.suspects.delete(record.id)
    if (inline === undefined || isIntact(this.#parts.sum, inline, record))
      return this.#parts.copiesSmallChunks?.() === false ? undefined : inline
    this.suspects.add(record.id)
    const known = await this.#parts.index.get(record.id)
    const kept = known.kind === 'held' ? known.record.inline : undefined
    return kept !== undefined && isIntact(this.#parts.sum, kept, record) ? kept : undefined
  }

  /** Recomputes what the record frees from the index so far, because its original targets may have been recycled. */
  async #fromIndex({ record, location, inline }: Content, held: HeldExtent): Promise<LogRecord> {
    if (record.kind === 'quarantine') return record
    const { index, sum } = this.#parts
    const place = await this.#placeOf(record.id)
    const frees = place === undefined ? [] : [freedBy(place, true)]
    const large = record.kind === 'put' && inline === undefined
    // A punched chunk is dead, and so is every older copy of it.
    if (large && (await isPunched(held, record, location.payload, sum))) return { kind: 'delete', id: record.id, frees }
    // A delete frees all quarantined bytes of the chunk; a put frees only those that it lists.
    const isFreed = ({ extent, payload }: Freed): boolean =>
      record.kind === 'delete' || record.frees.some((freed) => freed.extent === extent && freed.payload === payload)
    frees.push(...(await index.quarantinesOf(record.id)).filter(isFreed))
    return { ...record, frees }
  }

  async #placeOf(id: ChunkId): Promise<Location | undefined> {
    const known = await this.#parts.index.get(id)
    return known.kind === 'held' ? known.record.location : undefined
  }

  /**
   * Applies a quarantine record, original or repeated, in a rebuild. If the chunk has moved or its record is damaged,
   * only the bytes are kept.
   */
  async #quarantine(record: QuarantineLogRecord, at: Location): Promise<IndexChange[]> {
    const { index, ledger, table, sum } = this.#parts
    const { id, location } = record
    const held = await this.#placeOf(id)
    if (held?.extent === location.extent && held.payload === location.payload) {
      const first = { ...record, location: held }
      ledger.apply(first, at)
      this.suspects.delete(id)
      return indexChanges(first, at, undefined, sum)
    }
    const { extent, payload } = location
    if (!table.has(extent) || (await index.isQuarantined(id, extent, payload))) return []
    ledger.keep(record, at)
    return [quarantineChange(record, sum)]
  }
}

interface HeaderScan {
  readonly watermark: Position
  /**
   * Where to stop in each extent: after its last intact group, or where the next extent says that it ended. Groups past
   * that point are an old torn tail.
   */
  readonly ends: ReadonlyMap<number, number>
  /** End of each extent's last intact group, including torn tails. */
  readonly tails: ReadonlyMap<number, number>
}

/** True for the first group after a switch of extents. */
const isFirst = ({ offset, before }: FoundGroup): boolean => offset === firstGroupOffset && before.extent > 0

async function scanHeaders(
  parts: ReplayParts,
  start: ReplayStart,
  buffer: Uint8Array,
  reads: FailedReads,
): Promise<HeaderScan> {
  let watermark = laterOf(start.from, start.indexed)
  const ends = new Map<number, number>()
  const tails = new Map<number, number>()
  for (const extent of start.extents) {
    const held = await parts.table.hold(extent)
    if (held === undefined) continue
    try {
      const from = extent === start.from.extent ? start.from.offset : firstGroupOffset
      const walk = new ExtentScanner(reads.follow(held), parts.sum, buffer, 'correcting')
      for await (const group of walk.groups(from, held.file.size - sectorBytes)) {
        watermark = laterOf(watermark, group.watermark)
        // The previous extent was recycled, so the chain cannot be checked. But recycling needs a checkpoint in a later
        // extent, so this group was synced.
        if (isFirst(group) && !parts.table.has(group.before.extent)) watermark = laterOf(watermark, groupEnd(group))
        ends.set(extent, groupEnd(group).offset)
        tails.set(extent, groupEnd(group).offset)
        const before = ends.get(group.before.extent)
        if (before !== undefined) ends.set(group.before.extent, Math.min(before, group.before.offset))
      }
    } finally {
      held.release()
    }
  }
  return { watermark, ends, tails }
}

/** Replays the log from `start`. Writes only the index, and syncs the groups it accepts. Failed reads go to `reads`. */
export async function replay(parts: ReplayParts, start: ReplayStart, reads: FailedReads): Promise<ReplayResult> {
  const buffer = new Uint8Array(scanBufferBytes)
  const { watermark, ends, tails } = await scanHeaders(parts, start, buffer, reads)
  const walk = new RecoveryWalk({ from: start.from, chain: start.chain, watermark })
  const replayer = new Replayer(parts, start.chain === undefined)
  let groups = 0
  let torn = false
  let synced = 0
  const damage: Damage[] = []

  const step = async (held: HeldExtent, extentWalk: ExtentScanner, group: FoundGroup): Promise<boolean> => {
    const verdict = walk.judge(group)
    if (verdict === 'stop') return false
    const { contents, whole } = await extentWalk.contents(group)
    if (verdict === 'check') {
      if (!whole || !(await isComplete(held, contents, parts.sum))) return false
      walk.accept(group)
      // After a process crash the group may be only in the page cache. The index must never be ahead of the log, so
      // sync first. One sync covers the extent.
      if (synced !== group.extent) await held.file.sync()
      synced = group.extent
    } else if (!whole) {
      damage.push({ from: { extent: group.extent, offset: group.offset }, to: groupEnd(group) })
    }
    await replayer.repeat(contents, held)
    groups++
    return true
  }

  for (const [extent, until] of ends) {
    const found = torn ? undefined : await parts.table.hold(extent)
    if (found === undefined) continue
    const held = reads.follow(found)
    try {
      const from = extent === start.from.extent ? start.from.offset : firstGroupOffset
      const extentWalk = new ExtentScanner(held, parts.sum, buffer, 'correcting')
      for await (const group of extentWalk.groups(from, until)) {
        torn = !(await step(held, extentWalk, group))
        if (torn) break
      }
    } finally {
      held.release()
    }
  }
  walk.finish()
  damage.push(...walk.damage)
  const suspects = [...replayer.suspects].sort((a, b) => a - b)
  const { end, chain = new Uint8Array(8) } = walk
  return { end, chain, groups, damage, suspects, torn, tail: tails.get(end.extent) ?? 0 }
}

/**
 * Erases the group headers past the end of the log, before any append. The next extent marks them invalid only while it
 * exists; a later rebuild would accept them. `blank` is a sector of zeros.
 */
export async function dropTail(
  parts: ReplayParts,
  { end, tail }: Pick<ReplayResult, 'end' | 'tail'>,
  blank: Uint8Array,
): Promise<void> {
  const held = end.offset < tail ? await parts.table.hold(end.extent) : undefined
  if (held === undefined) return
  try {
    const buffer = new Uint8Array(scanBufferBytes)
    // Repeat, because erasing a header may expose an older group under it.
    for (let found = true; found;) {
      found = false
      for await (const group of new ExtentScanner(held, parts.sum, buffer, 'correcting').groups(end.offset, tail)) {
        await held.file.write(blank, group.offset)
        found = true
      }
    }
    await held.file.sync()
  } finally {
    held.release()
  }
}
