/**
 * Opens a disk: identity, lock, index, replay, first checkpoint, engine.
 *
 * Order matters. The identity is checked before anything is opened for writing, and the index lock is taken before any
 * write. Before the first append, everything past the valid end of the log is invalidated and a checkpoint marked "not
 * clean" is synced.
 */

import { fromHex } from '../../base/bytes.ts'
import { assert } from '../../base/assert.ts'
import type { DiskIdentity } from '../../core/chunk/identity.ts'
import { ExtentRanking } from '../../core/chunk/compaction.ts'
import { recoverGroupHeader, groupHeadBytesMax } from '../../core/chunk/group.ts'
import { firstGroupOffset, isBefore, type Position, sectorBytes } from '../../core/chunk/position.ts'
import type { Sum } from '../../core/chunk/sums.ts'
import { diskHealthTimes } from '../../core/health/disk.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { fileError, systemCode } from '../../model/disks/file-errors.ts'
import { taskOf } from '../../ports/tasks.ts'
import { Checkpointer } from './log/checkpointer.ts'
import { Disk } from './disk.ts'
import { earlyBytesDefault } from './log/early-writes.ts'
import { ExtentTable } from './log/extent-table.ts'
import { examinedAtStart, fullestFirst, sealExtent, sealUnexamined } from './recovery/extent-sizes.ts'
import { FailedReads } from './recovery/failed-reads.ts'
import { IoMonitor, monitorExtents, monitorFiles } from './health/monitored-io.ts'
import { monitorKv } from './health/monitored-kv.ts'
import { checkOwner, createIdentity, identityGone, readIdentity } from './recovery/identity-file.ts'
import { hasRoomForCopies, indexBytesDefault } from './index/small-copies.ts'
import { countReturnedRecords, endCounting, needsCounting } from './index/returned-records.ts'
import { SpaceAccounting } from './index/space-accounting.ts'
import { useOf } from './log/read-header.ts'
import { type IndexState, loadIndex, rebuildDone, refuseInUse, requestRebuild } from './index/state.ts'
import { cameBack, findLostExtents, hasGroups } from './recovery/lost-extents.ts'
import { ZeroFill } from './log/zero-fill.ts'
import { LogWriter, urgentTailBytes } from './log/writer.ts'
import type { DiskParts } from './parts.ts'
import { isUnreadable, TransientReadError } from './recovery/read-errors.ts'
import { dropTail, replay } from './recovery/replay.ts'
import { FilesystemSpace } from './space/filesystem-space.ts'
import { type DiskDeps, DiskGate, type DiskOptions } from './types.ts'

const idleMsDefault = 1000
/** Larger batches are synced separately, so that the next write overlaps with the sync. */
const syncedWriteBytesDefault = 256 * 1024
/** Some 60 chunks of 4 KiB share one index write, which then takes less time than a sync. */
const indexBufferBytesDefault = 256 * 1024
/** Attempts, and the delay between them, to open a disk with intermittent read errors. */
const triesMax = 3
const againMs = 1000
/** Sequence numbers that a rebuild skips: an unknown number of the log's last files may be missing and reappear. */
const missingMax = 1000

/** Registers each file with the table as used or free. Returns the extents to replay. */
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
      // Another disk may need the file. Its number is never reused here.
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
      // An unreadable file may hold live data, so it is left alone.
      if (isLog === false) await table.discard(number)
    }
    if (number >= from) toReplay.push(number)
  }
  return toReplay
}

/**
 * Frees the extents past the end of the log. They are renumbered at once, so their headers no longer match and their
 * content stays invalid even after a crash.
 */
async function freeBeyond(table: ExtentTable, end: number, numbers: readonly number[]): Promise<void> {
  table.reserveSequence(end)
  // Last one first, in case power fails: an extent's first group counts as synced once the previous extent is gone.
  for (const number of numbers.toReversed()) if (number > end) await table.discard(number)
}

/**
 * Opens or creates the disk; throws like `openDisk`. If index damage shows during opening, returns its description. The
 * caller then retries with `distrust` and a new gate, because the damage may have failed this one.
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
  if (found !== undefined) await deps.extents.balanceInodes?.().catch(() => undefined)
  await refuseInUse(deps, path)
  // Replay may renumber files, which must not give them their old names.
  if (found?.format !== undefined) await deps.extents.upgradeNames?.(0)
  const used = (await deps.extents.list()).length > 0
  if (found === undefined && used) throw identityGone(path)
  const asked = options.rebuildIndex === true ? 'it was asked for' : undefined
  const state = await loadIndex(deps, path, sum, used, distrust ?? asked)
  try {
    // List again: on a full disk, opening the index may have removed a free extent.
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
  const space = new FilesystemSpace(deps.extents, deps.clock)
  space.refreshBackupRoom(deps.backupRoom)
  await space.refresh()
  const { extentBytes, extentStepBytes, hasLowPreallocation, reserveBytes } = options
  const sizes = { extentBytes, extentStepBytes, hasLowPreallocation, reserveBytes, diskId }
  const recycling = taskOf(deps, 'recycle empty extents', { instance: options.path })
  const table = new ExtentTable(deps.extents, sizes, space, deps.entropy, sum, deps.clock, recycling)
  const payloadMax = Math.min(limits.chunkBytesMax + sectorBytes + urgentTailBytes, extentBytes / 2 + extentBytes / 16)
  try {
    return await assembleOver(deps, options, gate, sum, { numbers, state, table, space, payloadMax, identity, diskId })
  } catch (error) {
    // A retry opens the files again.
    await table.close()
    throw error
  }
}

interface Begun {
  readonly numbers: readonly number[]
  readonly state: IndexState
  readonly table: ExtentTable
  readonly space: FilesystemSpace
  readonly payloadMax: number
  readonly identity: DiskIdentity
  readonly diskId: Uint8Array
}

async function assembleOver(
  deps: DiskDeps,
  { path, extentBytes, idleMs, earlyBytes, syncedWriteBytes, indexBufferBytes, reserveBytes }: DiskOptions,
  gate: DiskGate,
  sum: Sum,
  { numbers, state, table, space, payloadMax, identity, diskId }: Begun,
): Promise<DiskParts> {
  const { index, checkpoint, live, indexed, rebuilt } = state
  const ledger = new SpaceAccounting(checkpoint?.chunks ?? 0, live, new ExtentRanking(payloadMax), index.digests)
  const isCounted = await needsCounting(deps.files, state.isInherited)
  await index.digests.load(checkpoint)
  const extents = await sortExtents(deps, table, state, numbers, sum, diskId)
  const from = { extent: checkpoint?.extent ?? 0, offset: checkpoint?.offset ?? firstGroupOffset }
  const inUse = [...live].flatMap(([extent, bytes]) => (bytes > 0 ? [extent] : []))
  const unexamined = new Set(table.sequences(0, from.extent - 1).slice(0, -examinedAtStart))
  const wanted = new Set([...inUse.filter((extent) => !unexamined.has(extent)), ...extents])
  if (from.extent > 0) wanted.add(from.extent)
  const lost = await findLostExtents(deps.extents, table, wanted, extentBytes)
  const chain = rebuilt ? undefined : (checkpoint?.chain.slice() ?? new Uint8Array(8))
  const isCovered = checkpoint?.clean === true && !isBefore(from, indexed)
  const stopped = isCovered && !(await logContinues(table, from, extents, sum))
  // The cluster version is not known yet, and below 4 the copies must stay. The log since a checkpoint has few of them.
  const copiesSmallChunks = (): boolean =>
    (hasRoomForCopies(ledger, space) && index.unflushedBytes < indexBytesDefault) ||
    (!rebuilt && space.freeBytes - 2 * index.unflushedBytes > reserveBytes)
  const reads = new FailedReads()
  const replayed = stopped
    ? { end: from, chain: chain ?? new Uint8Array(8), groups: 0, damage: [], suspects: [], torn: false, tail: 0 }
    : await replay({ table, index, ledger, sum, copiesSmallChunks }, { from, chain, indexed, extents }, reads)
  await reads.retry(table, deps.clock)
  await freeBeyond(table, replayed.end.extent, extents)
  await dropTail({ table, index, ledger, sum }, replayed, deps.extents.arena(sectorBytes))
  // Later records free records that are lost, so the log's accounting is wrong. Recount from the index.
  if (replayed.damage.length > 0 || lost.size > 0) ledger.recount(await index.recount())
  else if (isCounted) await countReturnedRecords(deps.log, path, index, ledger)
  table.addLiveBytes(ledger.totalLiveBytes)

  const task = taskOf(deps, 'save the index', { instance: path })
  const checkpointer = new Checkpointer(
    { index, task, ledger, table, gate, clock: deps.clock },
    replayed.end,
    replayed.chain,
  )
  const begun = { index, ledger, table, checkpointer, unexamined }
  const { idMax, active } = await startAccounting(deps, begun, numbers, replayed.end.extent, rebuilt).catch(
    (error: unknown) => {
      // Otherwise it could save into a closed or rebuilt index.
      checkpointer.stop()
      throw error
    },
  )
  if (isCounted && !state.isInherited) await endCounting(deps.files)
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
      zeroFill: new ZeroFill(deps.extents),
      salt: deps.entropy.bytes(8),
      idleMs: idleMs ?? idleMsDefault,
      earlyBytes: earlyBytes ?? earlyBytesDefault,
      syncedWriteBytes: syncedWriteBytes ?? syncedWriteBytesDefault,
      indexBufferBytes: indexBufferBytes ?? indexBufferBytesDefault,
    },
    active,
    replayed.end,
    replayed.chain,
  )
  // After a crash only the index knows that the last writes are valid, so write a watermark for future rebuilds. After
  // a rebuild, that write also starts the next extent, so that a restart cannot reuse its number.
  if (!stopped && numbers.length > 0) log.scheduleWatermark()
  // A file missing from the middle of the log breaks the chain, which shows as damage.
  const suspicious = lost.size > 0 || replayed.damage.length > 0
  const clean = stopped || (checkpoint === undefined && !rebuilt)
  const unsized = fullestFirst(ledger, unexamined)
  const accounting = { unsized, index, ledger, table, checkpointer, log, space, idMax, guard: state.guard }
  return { ...accounting, identity, clean, rebuilt: rebuilt || state.unreported, replayed, lost, suspicious }
}

/**
 * True if the log has groups past the checkpoint's end position. The index then lost a later checkpoint: LevelDB
 * silently drops corrupt records of its own log.
 */
async function logContinues(
  table: ExtentTable,
  from: Position,
  extents: readonly number[],
  sum: Sum,
): Promise<boolean> {
  const sector = new Uint8Array(sectorBytes)
  for (const extent of extents) {
    const held = await table.hold(extent)
    if (held === undefined) continue
    try {
      const offset = extent === from.extent ? from.offset : firstGroupOffset
      const nonce = held.header?.nonce
      if (nonce === undefined) continue
      if ((await held.file.read(sector, offset)) < sectorBytes) continue
      if (recoverGroupHeader(sector, { extent, offset }, nonce, sum) !== undefined) return true
    } catch (error) {
      // Unknown, so replay to be safe.
      if (isUnreadable(error)) return true
      throw error
    } finally {
      held.release()
    }
  }
  return false
}

type Accounting = Pick<DiskParts, 'index' | 'ledger' | 'table' | 'checkpointer'> & {
  readonly unexamined: ReadonlySet<number>
}

/** Sets up space accounting, saves the first checkpoint and picks the active extent. */
async function startAccounting(
  deps: DiskDeps,
  accounting: Accounting,
  numbers: readonly number[],
  end: number,
  rebuilt: boolean,
) {
  await loadAccounting(deps, accounting, numbers, end)
  await accounting.checkpointer.save(false)
  if (rebuilt) await rebuildDone(deps)
  const idMax = await accounting.index.highest()
  await accounting.table.trim()
  // After a rebuild, start a new extent. If a missing successor file came back, it would invalidate later appends here.
  const active = rebuilt && accounting.table.hasRoom ? undefined : await activeExtent(accounting.table, end)
  if (active === undefined) await sealExtent(deps.extents, accounting, end)
  return { idMax, active }
}

/** Registers the sealed extents and finds the empty ones. */
async function loadAccounting(
  deps: DiskDeps,
  accounting: Accounting,
  numbers: readonly number[],
  end: number,
): Promise<void> {
  const { index, ledger, table } = accounting
  ledger.setPinned(await index.quarantinedBytes())
  const files = new Set(numbers)
  // Files that were recycled after the last checkpoint.
  for (const extent of ledger.extents())
    if (extent < end && !files.has(extent) && ledger.liveBytes(extent) === 0) ledger.recycled(extent)
  for (const number of table.sequences(0, end - 1)) {
    if (accounting.unexamined.has(number) && !ledger.isEmpty(number)) sealUnexamined(accounting, number)
    else await sealExtent(deps.extents, accounting, number)
  }
  // For the active extent, only tombstones since the last checkpoint were seen.
  ledger.tombstones.unknown(end)
}

/** The extent to append to; undefined if it is missing, truncated or has a damaged header. */
async function activeExtent(table: ExtentTable, sequence: number) {
  const held = await table.hold(sequence)
  if (held?.header !== undefined && held.header.size <= held.file.size) return held
  held?.release()
  return undefined
}

/** Wraps the disk's ports so that all I/O is monitored and reported to a new gate. */
function watched(ports: DiskDeps, options: DiskOptions): { deps: DiskDeps; gate: DiskGate } {
  const { clock, metrics, log } = ports
  const times = options.health ?? diskHealthTimes
  const gate = new DiskGate(options.path, { clock, metrics, times })
  gate.onHealth((state, reason) => {
    if (state !== 'failed') log.warn('disk state changed', { disk: options.path, state, reason })
  })
  const watch = new IoMonitor(gate, clock, times.failMs, options.ioAtOnce, ports.underWay)
  const files = monitorFiles(ports.files, watch)
  const deps = { ...ports, files, extents: monitorExtents(ports.extents, watch), kv: monitorKv(ports.kv, watch) }
  return { deps, gate }
}

/** Assembles the disk. Retries once with an index rebuild if the index is damaged, and after transient read errors. */
async function assembled(ports: DiskDeps, options: DiskOptions, sum: Sum) {
  let distrust: string | undefined
  for (let tries = 1; ; tries++) {
    const around = watched(ports, options)
    try {
      const parts = await assembleDisk(around.deps, options, around.gate, sum, distrust)
      if (typeof parts !== 'string') return { ...around, parts }
      assert(distrust === undefined, 'an index is made anew once')
      distrust = parts
    } catch (error) {
      if (!(error instanceof TransientReadError) || tries >= triesMax) throw error
      ports.log.warn('the disk is opened once more', { disk: options.path, reason: error.message })
      await new Promise<void>((resolve) => ports.clock.after(againMs, resolve))
    }
  }
}

async function startDisk(ports: DiskDeps, options: DiskOptions): Promise<Disk> {
  const sum: Sum = (bytes, out, at) => ports.hasher.sumInto(bytes, out, at)
  const { deps, gate, parts } = await assembled(ports, options, sum)
  const { clean, rebuilt, replayed } = parts
  options.onReplayed?.(replayed)
  options.onIndexBuffer?.((id) => parts.index.buffered.peek(id))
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
    // Bypasses the gate, which is about to fail the disk.
    parts.guard.marked = parts.guard.marks.run(() => requestRebuild(ports.files, error.message)).catch(() => undefined)
    return gate.fail('reading its index', error)
  }
  const disk = new Disk(deps, options, parts, gate, sum, parts.idMax)
  try {
    await disk.maintainIdentity()
    await disk.recall()
    if (parts.suspicious) await disk.sweepAll()
    for (const suspect of replayed.suspects) {
      await disk.verify(suspect).catch((error: unknown) => {
        // The chunk can be read where it is, and the scrub heals it later.
        if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
      })
    }
    await disk.begin()
  } catch (error) {
    // Release the lock for a retry.
    await disk.close().catch(() => undefined)
    throw error
  }
  return disk
}

/**
 * Opens the disk in a directory, or creates one in an empty directory. Rejects with LOCKED, INCOMPATIBLE_VERSION,
 * CORRUPT (identity), NO_SPACE or IO.
 */
export function openDisk(ports: DiskDeps, options: DiskOptions): Promise<Disk> {
  return startDisk(ports, options).catch((error: unknown) => {
    // The ports pass some errors on as the system gave them.
    const isRaw = !isStoreError(error) && /^E[A-Z]+$/.test(systemCode(error) ?? '')
    throw isRaw ? fileError(error, `open disk ${options.path}`) : error
  })
}
