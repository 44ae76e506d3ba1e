/**
 * Makes claims on deleted data yield where space is short (docs/RULES.md, rule 27), and tells placement which disks will
 * have room again. core/space/ has the order and the amounts.
 *
 * Each pass takes the oldest manifests that have replicas on a filesystem that lacks room. The grace period yields by
 * the heartbeats alone. Backups and downloads yield only to a writer or to repair, and only on full filesystems.
 * Undo yields before them, but never by the heartbeats alone. Its recent versions yield only to a last replica and to a
 * put that would fail.
 */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { leastGraceMs, type YieldingClaim, yieldsWith } from '../../../core/space/claims.ts'
import {
  expectedBytes,
  type FilesystemRoom,
  isUnderPressure,
  lackingBytes,
  lackingForPuts,
} from '../../../core/space/pressure.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { Garbage } from '../gc/garbage.ts'
import { graceTimeMs } from '../gc/grace.ts'
import type { RangeCursor, Verdict } from '../gc/range-cursor.ts'
import type { TrashEntry } from '../../state/queries.ts'
import type { Topology } from '../nodes/topology.ts'
import { type DiskView, isWritable, keptForClients } from '../nodes/views.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'
import { type Footprint, footprintOf, hasParts } from './footprint.ts'
import type { RepairDemand } from './repair-demand.ts'
import type { Undo } from '../undo/undo.ts'

export interface PressureParts {
  readonly topology: Topology
  readonly garbage: Garbage
  readonly undo: Undo
  isDeleting(disk: DiskNumber): boolean
  repairDemand(): RepairDemand
  /** Starts erasure coding early. True if that is about to free space. */
  hurryConversion(): boolean
  /** True while objects wait for stripes on disks that are short of space. */
  conversionWaits(): boolean
}

type Room = { -readonly [Field in keyof FilesystemRoom]: FilesystemRoom[Field] }
/** The disks under pressure. Those of one filesystem share an object. */
type Rooms = ReadonlyMap<DiskNumber, Room>

interface Release {
  bytes: number
  /** When the last of them was marked for deletion. Infinite until then. */
  atMs: number
}

const passMs = 100
/** How long a placement waits for a pass. */
const answerMs = 500
/** Writers wait for a grace period that ends this soon. */
const expiringMs = 15_000
const expiringPage = 256
/** Released bytes count at most this long, in case their deletion is stuck. */
const releasedMs = 10_000
/**
 * A disk counts as full only after it was quiet for this long. Its new chunks may belong to overwrites that are about to
 * commit, deletions take a heartbeat to show, and an older node does not report its compaction.
 */
const settleMs = 3000

/** A drain stops before the disks are full. */
function roomsForMoves(rooms: Rooms): Rooms {
  const less = new Map(
    [...rooms.values()].map((room) => [room, { ...room, roomBytes: room.roomBytes - room.keptBytes }]),
  )
  return new Map([...rooms].map(([disk, room]) => [disk, less.get(room) ?? room]))
}

export class SpacePressure {
  readonly #context: LeaderContext
  readonly #parts: PressureParts
  readonly #cursors: Record<YieldingClaim, RangeCursor<TrashEntry>>
  readonly #passes = new Coalescer(() => this.#pass())
  readonly #alarm: Alarm
  readonly #released = new Map<DiskNumber, Release>()
  /** Each disk's last report, and when a chunk's worth of bytes was last written, deleted or about to be deleted. */
  readonly #reported = new Map<DiskNumber, { liveBytes: number; activeMs: number }>()
  /** The claims that writers have asked to yield since the last pass. */
  readonly #demands = new Set<YieldingClaim>()
  #stripeWaits = false
  #isConverting = false

  constructor(context: LeaderContext, parts: PressureParts) {
    this.#context = context
    this.#parts = parts
    const trash = parts.garbage.manifests
    this.#cursors = { grace: trash.cursor(), backup: trash.cursor(), download: trash.cursor() }
    this.#alarm = new Alarm(context, () => context.run('reclaim space', () => this.#passes.run()))
  }

  /** Call after the topology has taken a heartbeat with this disk. */
  heard(number: DiskNumber): void {
    const disk = this.#parts.topology.disks.get(number)
    if (disk === undefined) return
    const nowMs = this.#context.nowMs()
    const before = this.#reported.get(number) ?? { liveBytes: disk.liveBytes, activeMs: Number.NEGATIVE_INFINITY }
    const deletedBytes = Math.max(0, before.liveBytes - disk.liveBytes)
    const activeMs = Math.abs(before.liveBytes - disk.liveBytes) >= limits.chunkBytesDefault ? nowMs : before.activeMs
    this.#reported.set(number, { liveBytes: disk.liveBytes, activeMs })
    const release = this.#released.get(number)
    if (release !== undefined) {
      release.bytes -= deletedBytes
      // New chunks hide deleted ones in the report, so the end of the deletion counts too.
      const isDone = nowMs - release.atMs > (this.#parts.isDeleting(number) ? releasedMs : passMs)
      if (release.bytes <= 0 || isDone) this.#released.delete(number)
    }
    const room = this.#roomOf(disk)
    disk.isShort = isUnderPressure(room)
    this.#parts.undo.space.heard(disk, lackingForPuts(room))
    this.#parts.undo.marks.check()
    if (disk.isShort) this.#alarm.setEarlier(nowMs + passMs)
    else Object.assign(disk, { expectsRoom: false, comingBytes: 0 })
  }

  /** Full disks cost a new chunk a replica. Resolves when `DiskView.expectsRoom` says whether waiting helps. */
  async demand(isBlocked: boolean): Promise<void> {
    this.#demands.add('backup')
    if (isBlocked) this.#demands.add('download')
    await this.#answer()
  }

  /** Full disks keep a writer from a stripe. Undo yields to it as to a conversion, and no backup does. */
  demandForStripe(): Promise<void> {
    this.#stripeWaits = true
    return this.#answer()
  }

  async #answer(): Promise<void> {
    if (await this.#context.within(answerMs, this.#passes.run())) return
    for (const disk of this.#parts.topology.disks.values()) disk.expectsRoom = disk.isShort
  }

  #roomOf(disk: DiskView): Room {
    const group = this.#parts.topology.filesystems.groupOf(disk)
    const sum = (bytesOf: (one: DiskView) => number): number => group.reduce((all, one) => all + bytesOf(one), 0)
    return {
      storedBytes: sum(({ liveBytes }) => liveBytes),
      roomBytes: disk.freeForNewBytes + sum(({ compactableBytes }) => compactableBytes),
      releasedBytes: sum(({ number }) => this.#released.get(number)?.bytes ?? 0),
      expiringBytes: 0,
      keptBytes: keptForClients(disk),
    }
  }

  /** Leaves out the disks that would take no chunk even if they were empty. */
  #rooms(): Rooms {
    const { topology } = this.#parts
    const rooms = new Map<DiskNumber, Room>()
    for (const disk of topology.disks.values()) {
      if (!disk.isShort || rooms.has(disk.number) || !isWritable(disk, topology.nodeOf(disk.number))) continue
      const room = this.#roomOf(disk)
      for (const { number } of topology.filesystems.groupOf(disk)) rooms.set(number, room)
    }
    return rooms
  }

  async #pass(): Promise<void> {
    await this.#context.marksPending
    const context = this.#context
    const { garbage, topology } = this.#parts
    if (context.nowMs() < garbage.manifests.opensMs && (await this.#hasDeletedData())) {
      await context.sleep(Math.max(0, garbage.manifests.opensMs - context.nowMs()))
    }
    const { lacksSpace: repairLacksSpace, isLastCopy, hasMoves } = this.#parts.repairDemand()
    const metaLacksSpace = context.replicator.refusesGrowth()
    const putFails =
      this.#demands.has('download') || (this.#demands.has('backup') && this.#parts.undo.space.putsWouldFail())
    const takesRecent = isLastCopy || putFails
    if (repairLacksSpace) this.#demands.add('backup')
    const demanded = (['backup', 'download'] as const).filter((claim) => this.#demands.delete(claim))
    const stripeWaits = this.#stripeWaits
    this.#stripeWaits = false
    const rooms = this.#rooms()
    this.#isConverting = rooms.size > 0 && this.#parts.hurryConversion()
    if (rooms.size > 0) {
      const fromMs = this.#dueBeforeMs()
      await this.#release('grace', rooms)
      if (!context.deletesHeld) await this.#countExpiring('grace', rooms, fromMs)
      const needsHeadroom = repairLacksSpace || metaLacksSpace
      if (needsHeadroom || demanded.length > 0 || stripeWaits || this.#parts.conversionWaits()) {
        const upTo = needsHeadroom ? 'grace' : 'backup'
        // A disk that still has room keeps its spare replicas. The last ones would otherwise end up on the full disk.
        const full = new Map([...rooms].filter(([, room]) => metaLacksSpace || lackingBytes('backup', room) > 0))
        await this.#releaseKept('grace', full, fromMs, { upTo, takesRecent: metaLacksSpace })
      }
      if (takesRecent) await this.#releaseKept('grace', rooms, fromMs, { upTo: 'backup', takesRecent })
      if (repairLacksSpace && [...topology.disks.keys()].some((disk) => topology.isDraining(disk))) {
        const forMoves = roomsForMoves(rooms)
        await this.#release('backup', forMoves)
        await this.#releaseKept('backup', forMoves, fromMs)
      } else if (hasMoves) await this.#releaseKept('grace', roomsForMoves(rooms), fromMs, { upTo: 'backup' })
      for (const claim of demanded) {
        // Waiting for quiet disks at each step would stall writers for a backup that is incomplete anyway.
        const isGivenUp = garbage.manifests.holders.get(claim)?.isGivenUp?.() === true
        // A running conversion may free almost nothing, so a backup's data stays only while the disk reports progress.
        const waits = (disk: DiskNumber, room: Room): boolean =>
          claim === 'backup' ? this.#isChanging(disk, room) : this.#expectsRoom(disk, room)
        const full = new Map([...rooms].filter(([disk, room]) => isGivenUp || !waits(disk, room)))
        await this.#release(claim, full)
        // Data under this claim may still be within the floor. Writers and stronger claims wait for it.
        if (full.size > 0 && !context.deletesHeld) await this.#countExpiring(claim, full, fromMs)
        await this.#releaseKept(claim, full, fromMs, { takesRecent })
      }
    }
    for (const disk of topology.disks.values()) {
      const room = rooms.get(disk.number)
      disk.expectsRoom = room !== undefined && this.#expectsRoom(disk.number, room)
      disk.comingBytes = room === undefined ? 0 : room.releasedBytes + room.expiringBytes
      const reported = this.#reported.get(disk.number)
      if (reported !== undefined && disk.comingBytes >= limits.chunkBytesDefault) reported.activeMs = context.nowMs()
      if (room !== undefined && room.expiringBytes > 0) this.#alarm.setEarlier(context.nowMs() + 2 * passMs)
    }
  }

  async #hasDeletedData(): Promise<boolean> {
    return (await this.#cursors.grace.next()) !== undefined || (await this.#parts.undo.queues.oldest(1)).length > 0
  }

  /** Takes from undo what the trash could not give, up to the room that a claim of the kind `upTo` gives way to. */
  async #releaseKept(
    last: YieldingClaim,
    rooms: Rooms,
    fromMs: number,
    { upTo = last, takesRecent = false }: { upTo?: YieldingClaim; takesRecent?: boolean } = {},
  ): Promise<void> {
    const needOf = (room: Room): number => lackingBytes(upTo, room) - (upTo === 'grace' ? room.expiringBytes : 0)
    const shared = new Map([...rooms.values()].map((room) => [room, { bytes: needOf(room) }]))
    const needs = new Map([...rooms].map(([disk, room]) => [disk, shared.get(room) ?? { bytes: 0 }]))
    const trimmed: Footprint = new Map()
    const hasForgotten = await this.#parts.undo.space.release(
      needs,
      { last, aheadMs: expiringMs, takesRecent },
      trimmed,
    )
    if (!hasForgotten && trimmed.size === 0) return
    this.#countReleased(trimmed, rooms)
    await this.#release(last, rooms)
    await this.#countExpiring(last, rooms, fromMs)
  }

  #expectsRoom(disk: DiskNumber, room: Room): boolean {
    return this.#isConverting || this.#isChanging(disk, room)
  }

  /** True if room for a chunk is on its way, or the disk has not been quiet for long enough to tell. */
  #isChanging(disk: DiskNumber, room: Room): boolean {
    if (expectedBytes(room) >= limits.chunkBytesMax) return true
    const activeMs = this.#reported.get(disk)?.activeMs ?? Number.NEGATIVE_INFINITY
    return this.#context.nowMs() - activeMs < settleMs
  }

  /** Deleted data up to this wall time is past the part of its grace period that never yields. */
  #dueBeforeMs(): number {
    const graceMs = leastGraceMs(this.#context.config)
    return Math.max(0, graceTimeMs(this.#context, graceMs) - graceMs)
  }

  /** Drops manifests whose claims yield with `last`, until no room lacks bytes or none is left. */
  async #release(last: YieldingClaim, rooms: Rooms): Promise<void> {
    if (rooms.size === 0) return
    const { points, config, log } = this.#context
    const { garbage } = this.#parts
    const trash = garbage.manifests
    const cursor = this.#cursors[last]
    const lacks = (room: Room | undefined): boolean => room !== undefined && lackingBytes(last, room) > 0
    for (const [disk, room] of rooms) if (lacks(room)) cursor.retry(disk)
    let awaitsParts = false
    const judge = (entry: TrashEntry): Verdict => {
      if (awaitsParts) return 'stop'
      const claim = trash.claimOn(entry)
      if (claim === 'fixed') return 'stop'
      if (!yieldsWith(claim, last)) return ['claimed']
      // Its bytes were counted with its first page.
      if (entry.nextPage > 0) return 'take'
      if (![...rooms.values()].some(lacks)) return 'stop'
      const footprint = footprintOf(points, entry)
      const disks = [...footprint.keys()]
      const helps = disks.some((disk) => lacks(rooms.get(disk))) || (disks.length === 0 && last === 'grace')
      if (!helps) return disks
      awaitsParts = hasParts(points, entry)
      if (!awaitsParts) this.#countReleased(footprint, rooms)
      return 'take'
    }
    for (;;) {
      awaitsParts = false
      this.#context.task('reclaim space').progressed()
      const entries = await trash.batch(cursor, leastGraceMs(config), judge)
      if (entries.length > 0) {
        if (last !== 'grace') {
          await trash.giveUp(entries)
          if (this.#context.deletesHeld) continue
        }
        await trash.drop(entries)
        log.debug('deleted data released for space', { claim: last, manifests: entries.length })
      }
      await garbage.reclaim(leastGraceMs(config))
      for (const release of this.#released.values()) release.atMs = Math.min(release.atMs, this.#context.nowMs())
      if (entries.length === 0) return
    }
  }

  #countReleased(footprint: Footprint, rooms: Rooms): void {
    for (const [disk, bytes] of footprint) {
      this.#released.set(disk, {
        bytes: bytes + (this.#released.get(disk)?.bytes ?? 0),
        atMs: Number.POSITIVE_INFINITY,
      })
      const room = rooms.get(disk)
      if (room !== undefined) room.releasedBytes += bytes
    }
  }

  /** Counts the manifests from `fromMs` on that are released within seconds, as far as a decision depends on it. */
  async #countExpiring(last: YieldingClaim, rooms: Rooms, fromMs: number): Promise<void> {
    const { points, queries } = this.#context
    const all = [...rooms.values()]
    for (const room of all) room.expiringBytes = 0
    const beforeMs = this.#dueBeforeMs() + expiringMs
    let after: TrashEntry | undefined
    do {
      const entries = await queries.trash(beforeMs, expiringPage, fromMs, after)
      for (const entry of entries) {
        if (all.every((room) => room.expiringBytes >= lackingBytes('grace', room))) return
        if (!yieldsWith(this.#parts.garbage.manifests.claimOn(entry, expiringMs), last)) continue
        for (const [disk, bytes] of footprintOf(points, entry)) {
          const room = rooms.get(disk)
          if (room !== undefined) room.expiringBytes += bytes
        }
      }
      after = entries[expiringPage - 1]
    } while (after !== undefined && all.some((room) => expectedBytes(room) < limits.chunkBytesMax))
  }
}
