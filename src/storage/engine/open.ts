/**
 * Opens a disk: identity, lock, index, replay, first checkpoint, and the engine over them.
 *
 * Order matters: the identity is checked before anything is opened for writing; the index's lock is taken before anything
 * is written; everything beyond the believed end of the log is made unreadable before the first append; and a synced
 * checkpoint that says "not stopped in order" is down before that too.
 */

import { fromHex } from '../../base/bytes.ts'
import { assert } from '../../base/assert.ts'
import type { DiskIdentity } from '../../core/chunk/identity.ts'
import { ExtentRanking } from '../../core/chunk/compaction.ts'
import { decodeGroupHeader, groupHeadBytesMax } from '../../core/chunk/group.ts'
import { firstGroupOffset, isBefore, type Position, sectorBytes } from '../../core/chunk/position.ts'
import type { Sum } from '../../core/chunk/sums.ts'
import { diskHealthTimes } from '../../core/health/disk.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { DiskEngine } from '../types.ts'
import { Checkpointer } from './log/checkpointer.ts'
import { Disk } from './disk.ts'
import { earlyBytesDefault } from './log/early-writes.ts'
import { ExtentTable } from './log/extent-table.ts'
import { FailedReads } from './recovery/failed-reads.ts'
import { IoWatch, watchExtents, watchFiles, watchKv } from './health/monitored-io.ts'
import { checkOwner, createIdentity, identityGone, readIdentity } from './recovery/identity-file.ts'
import { Ledger } from './index/space-accounting.ts'
import { useOf } from './log/read-header.ts'
import { type IndexState, loadIndex, rebuildDone, refuseInUse, wantRebuild } from './index/state.ts'
import { cameBack, findLostExtents, hasGroups } from './recovery/lost-extents.ts'
import { LogWriter, urgentTailBytes } from './log/writer.ts'
import type { DiskParts } from './parts.ts'
import { isUnreadable, PassingError } from './recovery/read-errors.ts'
import { dropTail, replay } from './recovery/replay.ts'
import { Space } from './space/filesystem-space.ts'
import { type DiskDeps, DiskGate, type DiskOptions } from './types.ts'

const idleMsDefault = 1000
/** A disk that can be read now and then only is given up after so many tries, with so long between them. */
const triesMax = 3
const againMs = 1000
/** Numbers that a rebuild leaves free: the last files of the log may be missing and come back, and nothing says how many. */
const missingMax = 1000

/** Bytes of a file that were given back; what the filesystem rounds is none. */
async function holesIn({ extents }: DiskDeps, number: number): Promise<number> {
  const bytes = (await extents.holesOf?.(number)) ?? 0
  return bytes < sectorBytes ? 0 : bytes
}

/** Tells the table which files hold records and which are free. Gives those that replay has to look at. */
async function sortExtents(
  deps: DiskDeps,
  table: ExtentTable,
  state: IndexState,
  numbers: readonly number[],
  sum: Sum,
  diskId: Uint8Array,
): Promise<number[]> {
  const from = state.checkpoint?.extent ?? 0
  const toReplay: number[] = []
  const highest = Math.max(from, state.indexed.extent, numbers.at(-1) ?? 0)
  table.reserveSequence(highest + (state.rebuilt ? missingMax : 0))
  for (const number of numbers) {
    const use = state.live.has(number) ? 'log' : await useOf(deps.extents, number, sum, diskId)
    if (use === 'foreign') {
      // Somebody may miss it. No extent of ours gets its number.
      deps.log.error('an extent file of another disk is left alone', { extent: number })
      continue
    }
    if (state.live.has(number)) table.addUsed(number)
    else if (use === 'free') {
      const size = (await deps.extents.sizeOf(number)) ?? 0
      if (size % sectorBytes === 0) table.addFree(number, size)
      else await table.discard(number)
      continue
    } else if (number >= from) table.addUsed(number)
    else {
      const isLog = await hasGroups(deps.extents, number, sum).catch(() => undefined)
      if (isLog === true) throw new StoreError('CORRUPT', cameBack(number))
      // What cannot be read now may be of use, and is left alone.
      if (isLog === false) await table.discard(number)
    }
    if (number >= from) toReplay.push(number)
  }
  return toReplay
}

/**
 * Extents beyond the end of the log are free. They get new numbers at once, which their headers do not name: nothing in
 * them is believed any more, whatever happens before they are written again.
 */
async function freeBeyond(table: ExtentTable, end: number, numbers: readonly number[]): Promise<void> {
  table.reserveSequence(end)
  // The last one first: what begins an extent is taken for synced when the one before is gone, and the power may fail in between.
  for (const number of numbers.toReversed()) if (number > end) await table.discard(number)
}

/**
 * Opens or creates the disk. See openDisk for what it throws. Gives what is wrong with the index when that showed only in use: it is
 * to be made anew then, by a second call that is told so, with a gate of its own, for the damage may have closed this one.
 */
async function assembleDisk(
  deps: DiskDeps,
  options: DiskOptions,
  gate: DiskGate,
  sum: Sum,
  distrust?: string,
): Promise<DiskParts | string> {
  const { path } = options
  const found = await readIdentity(deps.files, path, sum)
  if (found !== undefined && options.nodeId !== undefined) checkOwner(path, found, options.nodeId)
  await refuseInUse(deps, path)
  const used = (await deps.extents.list()).length > 0
  if (found === undefined && used) throw identityGone(path)
  const asked = options.rebuildIndex === true ? 'it was asked for' : undefined
  const state = await loadIndex(deps, path, sum, used, distrust ?? asked)
  try {
    // On a full disk there is one less, maybe.
    const numbers = (await deps.extents.list()).sort((a, b) => a - b)
    return await assembleWithIndex(deps, options, gate, sum, { found, numbers, state })
  } catch (error) {
    await state.index.close().catch(() => undefined)
    if (state.rebuilt || !isStoreError(error) || error.code !== 'CORRUPT') throw error
    return error.message
  }
}

interface Found {
  readonly found: DiskIdentity | undefined
  readonly numbers: readonly number[]
  readonly state: IndexState
}

async function assembleWithIndex(
  deps: DiskDeps,
  options: DiskOptions,
  gate: DiskGate,
  sum: Sum,
  { found, numbers, state }: Found,
): Promise<DiskParts> {
  const identity = found ?? (await createIdentity(deps.files, deps.entropy, sum))
  const diskId = fromHex(identity.diskId)
  assert(diskId !== undefined, 'a disk id is hex')
  const space = new Space(deps.extents, deps.clock)
  await space.refresh()
  const { extentBytes, reserveBytes } = options
  const sizes = { extentBytes, reserveBytes, diskId }
  const table = new ExtentTable(deps.extents, sizes, space, deps.entropy, sum, deps.clock)
  const payloadMax = Math.min(limits.chunkBytesMax + sectorBytes + urgentTailBytes, extentBytes / 2 + extentBytes / 16)
  try {
    return await assembleOver(deps, options, gate, sum, { numbers, state, table, space, payloadMax, identity, diskId })
  } catch (error) {
    // Whoever tries again opens the files anew.
    await table.close()
    throw error
  }
}

interface Begun {
  readonly numbers: readonly number[]
  readonly state: IndexState
  readonly table: ExtentTable
  readonly space: Space
  readonly payloadMax: number
  readonly identity: DiskIdentity
  readonly diskId: Uint8Array
}

async function assembleOver(
  deps: DiskDeps,
  { extentBytes, idleMs, earlyBytes }: DiskOptions,
  gate: DiskGate,
  sum: Sum,
  { numbers, state, table, space, payloadMax, identity, diskId }: Begun,
): Promise<DiskParts> {
  const { index, checkpoint, live, indexed, rebuilt } = state
  const ledger = new Ledger(checkpoint?.chunks ?? 0, live, new ExtentRanking(payloadMax))
  const extents = await sortExtents(deps, table, state, numbers, sum, diskId)
  const from = { extent: checkpoint?.extent ?? 0, offset: checkpoint?.offset ?? firstGroupOffset }
  const inUse = [...live].flatMap(([extent, bytes]) => (bytes > 0 ? [extent] : []))
  const wanted = new Set([...inUse, ...extents])
  if (from.extent > 0) wanted.add(from.extent)
  const lost = await findLostExtents(deps.extents, table, wanted, extentBytes)
  const chain = rebuilt ? undefined : (checkpoint?.chain.slice() ?? new Uint8Array(8))
  const isCovered = checkpoint?.clean === true && !isBefore(from, indexed)
  const stopped = isCovered && !(await goesOn(table, from, extents, sum))
  const reads = new FailedReads()
  const replayed = stopped
    ? { end: from, chain: chain ?? new Uint8Array(8), groups: 0, damage: [], suspects: [], torn: false, tail: 0 }
    : await replay({ table, index, ledger, sum }, { from, chain, indexed, extents }, reads)
  await reads.lookAgain(table, deps.clock)
  await freeBeyond(table, replayed.end.extent, extents)
  await dropTail({ table, index, ledger, sum }, replayed, deps.extents.arena(sectorBytes))
  // Records are missing that later ones free: what the log says of the books does not add up any more.
  if (replayed.damage.length > 0 || lost.size > 0) ledger.recount(await index.recount())

  const checkpointer = new Checkpointer({ index, ledger, table, gate, clock: deps.clock }, replayed.end, replayed.chain)
  const begun = { index, ledger, table, checkpointer }
  const { idMax, active } = await beginBooks(deps, begun, numbers, replayed.end.extent, rebuilt).catch(
    (error: unknown) => {
      // Else it would save into an index that is closed, or made anew meanwhile.
      checkpointer.stop()
      throw error
    },
  )
  const log = new LogWriter(
    {
      table,
      index,
      ledger,
      checkpointer,
      gate,
      clock: deps.clock,
      sum,
      packing: deps.extents.arena(groupHeadBytesMax),
      salt: deps.entropy.bytes(8),
      idleMs: idleMs ?? idleMsDefault,
      earlyBytes: earlyBytes ?? earlyBytesDefault,
    },
    active,
    replayed.end,
    replayed.chain,
  )
  // Of what was written last before a crash only the index knows that it counts, and a rebuild has to. After a rebuild it begins the next
  // extent, so that its number is not given out again by a start that comes before anything is written.
  if (!stopped && numbers.length > 0) log.oweMark()
  // A file that is gone from the middle of the log breaks its chain, which is damage.
  const suspicious = lost.size > 0 || replayed.damage.length > 0
  const clean = stopped || (checkpoint === undefined && !rebuilt)
  const books = { index, ledger, table, checkpointer, log, space, idMax, guard: state.guard }
  return { ...books, identity, clean, rebuilt: rebuilt || state.unreported, replayed, lost, suspicious }
}

/**
 * True when the log has groups behind a place that a checkpoint calls its end. Then that is an earlier checkpoint, and the
 * index lost a later one: LevelDB drops records of its own log that do not check out.
 */
async function goesOn(table: ExtentTable, from: Position, extents: readonly number[], sum: Sum): Promise<boolean> {
  const sector = new Uint8Array(sectorBytes)
  for (const extent of extents) {
    const held = await table.hold(extent)
    if (held === undefined) continue
    try {
      const offset = extent === from.extent ? from.offset : firstGroupOffset
      const nonce = held.header?.nonce
      if (nonce === undefined) continue
      if ((await held.file.read(sector, offset)) < sectorBytes) continue
      if (decodeGroupHeader(sector, { extent, offset }, nonce, sum) !== undefined) return true
    } catch (error) {
      // It cannot be told: what comes behind it is looked at.
      if (isUnreadable(error)) return true
      throw error
    } finally {
      held.release()
    }
  }
  return false
}

type Books = Pick<DiskParts, 'index' | 'ledger' | 'table' | 'checkpointer'>

/** The first checkpoint of this start, and what rests on it. */
async function beginBooks(deps: DiskDeps, books: Books, numbers: readonly number[], end: number, rebuilt: boolean) {
  await openBooks(deps, books, numbers, end)
  await books.checkpointer.save(false)
  if (rebuilt) await rebuildDone(deps)
  const idMax = await books.index.highest()
  await books.table.trim()
  // The file that came next may be missing. It says where the log left this one: if it came back, nothing behind that would count.
  const active = rebuilt && books.table.hasRoom ? undefined : await activeExtent(books.table, end)
  if (active === undefined) await sealExtent(deps, books, end)
  return { idMax, active }
}

/** Enters the extents that the log has left, and looks which of them are empty. */
async function openBooks(deps: DiskDeps, books: Books, numbers: readonly number[], end: number): Promise<void> {
  const { index, ledger, table } = books
  ledger.setPinned(await index.quarantinedBytes())
  const files = new Set(numbers)
  // Files that were recycled after the last checkpoint.
  for (const extent of ledger.extents())
    if (extent < end && !files.has(extent) && ledger.liveBytes(extent) === 0) ledger.recycled(extent)
  for (const number of table.sequences(0, end - 1)) await sealExtent(deps, books, number)
  // The log goes on in this one, and of what it notes there only the records since the last checkpoint were seen.
  ledger.tombstones.unknown(end)
}

async function sealExtent(deps: DiskDeps, { ledger, table, checkpointer }: Books, number: number): Promise<void> {
  ledger.tombstones.unknown(number)
  const size = await deps.extents.sizeOf(number)
  const holes = await holesIn(deps, number)
  if (holes > 0) table.notePunched(number)
  if (size !== undefined) ledger.seal(number, size, undefined, holes)
  checkpointer.emptied(number)
}

/** The extent that the log goes on in; undefined when it is missing, cut off, or its header is damaged: a new one is begun. */
async function activeExtent(table: ExtentTable, sequence: number) {
  const held = await table.hold(sequence)
  if (held?.header !== undefined && held.header.size <= held.file.size) return held
  held?.release()
  return undefined
}

/** The disk's world with every I/O watched, and the gate that hears of it. */
function watched(world: DiskDeps, options: DiskOptions): { deps: DiskDeps; gate: DiskGate } {
  const { clock, metrics, log } = world
  const times = options.health ?? diskHealthTimes
  const gate = new DiskGate(options.path, { clock, metrics, times })
  gate.onHealth((state, reason) => {
    if (state !== 'failed') log.warn('disk state changed', { disk: options.path, state, reason })
  })
  const watch = new IoWatch(gate, clock, times.failMs, options.ioAtOnce, world.underWay)
  const files = watchFiles(world.files, watch)
  const deps = { ...world, files, extents: watchExtents(world.extents, watch), kv: watchKv(world.kv, watch) }
  return { deps, gate }
}

/**
 * The disk in parts; when its index turns out damaged on the way, once more with the index made from the log, and again after errors of
 * reading that may pass.
 */
async function assembled(world: DiskDeps, options: DiskOptions, sum: Sum) {
  let distrust: string | undefined
  for (let tries = 1; ; tries++) {
    const around = watched(world, options)
    try {
      const parts = await assembleDisk(around.deps, options, around.gate, sum, distrust)
      if (typeof parts !== 'string') return { ...around, parts }
      assert(distrust === undefined, 'an index is made anew once')
      distrust = parts
    } catch (error) {
      if (!(error instanceof PassingError) || tries >= triesMax) throw error
      world.log.warn('the disk is opened once more', { disk: options.path, reason: error.message })
      await new Promise<void>((resolve) => world.clock.after(againMs, resolve))
    }
  }
}

/**
 * Opens the disk in a directory, or makes a new one in an empty directory.
 * Rejects: LOCKED, INCOMPATIBLE_VERSION, CORRUPT (identity), NO_SPACE, IO; each says in one line what to do.
 */
export async function openDisk(world: DiskDeps, options: DiskOptions): Promise<DiskEngine> {
  const sum: Sum = (bytes, out, at) => world.hasher.sumInto(bytes, out, at)
  const { deps, gate, parts } = await assembled(world, options, sum)
  const { clean, rebuilt, replayed } = parts
  options.onReplayed?.(replayed)
  deps.log.info('disk opened', {
    disk: options.path,
    clean,
    rebuilt,
    mode: deps.extents.mode,
    groups: replayed.groups,
    torn: replayed.torn,
    chunks: parts.ledger.chunks,
  })
  for (const { from, to } of replayed.damage) {
    deps.log.error('the extent log is damaged', {
      disk: options.path,
      from: `${from.extent}:${from.offset}`,
      to: `${to.extent}:${to.offset}`,
    })
  }
  parts.guard.onDamage = (error) => {
    // Past the gate, which is about to close.
    parts.guard.marked = parts.guard.marks.run(() => wantRebuild(world.files, error.message)).catch(() => undefined)
    return gate.fail('reading its index', error)
  }
  const disk = new Disk(deps, options, parts, gate, sum, parts.idMax)
  try {
    await disk.recall()
    if (parts.suspicious) await disk.sweepAll()
    for (const suspect of replayed.suspects) await disk.verify(suspect)
    await disk.begin()
  } catch (error) {
    // Whoever tries again must not find the lock taken.
    await disk.close().catch(() => undefined)
    throw error
  }
  return disk
}
