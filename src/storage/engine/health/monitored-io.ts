/**
 * Monitors every I/O of a disk for latency, errors and hangs, and answers the caller even if the I/O never returns. The
 * engine's ports are wrapped once, so nothing can bypass this. Results go to the gate (src/core/health/disk.ts).
 *
 * At most `atOnce` I/Os run, with two slots kept from reads. A hung I/O occupies an I/O thread permanently, so this
 * limit leaves threads for other disks.
 * Invariants: a failed disk gets no more I/O. The result of an abandoned I/O is ignored. A file is not closed during
 * its I/O, because the descriptor could be reused. Ages exclude process pauses, so a pause is never taken for a hang.
 */

import { ChurnSet } from '../../../base/churn-map.ts'
import { countedMs, type IoKind, ioErrorClass } from '../../../core/health/disk.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import type { ExtentFile, ExtentFiles } from '../../../ports/extents.ts'
import type { Files, NoteFile } from '../../../ports/files.ts'
import type { DiskDeps, DiskGate } from '../types.ts'

const tickMsMax = 1000
/** A failed read is retried once after this delay: enough for a multipath failover, while a bad sector stays bad. */
const readRetryMs = 100
/** Retry delay for an index write that ran out of descriptors. */
const shortageRetryMs = 250
/** Timeout multiplier for slow operations: creating an extent, flushing or opening the index. */
export const slowIoFactor = 4

export interface IoTask {
  readonly kind: IoKind
  /** Set for a write that also syncs. Its errors are those of a write, and its latency is that of a sync. */
  readonly syncs?: boolean
  /** Location on the disk. Read errors are counted per distinct location. */
  readonly place: string
  /** Offset within `place`; formatted only on failure. */
  readonly offset?: number
  /** The bytes that it transfers, if known. */
  readonly bytes?: number
  /** Multiplies the slow and hung thresholds. */
  readonly thresholdFactor?: number
  /** Its errors and latency do not affect disk health. */
  readonly quiet?: boolean
  /** The driver batches such I/Os, and limits their threads itself. */
  readonly needsNoSlot?: boolean
  /** Called when the I/O returns, even if it was abandoned. */
  readonly landed?: () => void
}

interface PendingIo {
  readonly task: IoTask
  readonly startMs: number
  /** Running time of the process at the start. */
  readonly startRunMs: number
  readonly workMark: number
  readonly reject: (error: Error) => void
}

interface Waiting {
  readonly start: () => void
  readonly reject: (error: Error) => void
}

export class IoMonitor {
  readonly #gate: DiskGate
  readonly #clock: Clock
  readonly #atOnce: number
  readonly #tickMs: number
  readonly #lackingMs: number
  readonly #underWay: DiskDeps['underWay'] | undefined
  /** Oldest first. */
  readonly #flights = new ChurnSet<PendingIo>()
  #running = 0
  #reading = 0
  #slotless = 0
  #urgent: Waiting[] = []
  #reads: Waiting[] = []
  /** At most one for each open file. */
  readonly #closes: (() => Promise<void>)[] = []
  #runMs = 0
  #seenMs = 0
  #timer: Timer | undefined

  constructor(
    gate: DiskGate,
    clock: Clock,
    failMs: number,
    atOnce: number = Number.POSITIVE_INFINITY,
    underWay?: DiskDeps['underWay'],
  ) {
    this.#gate = gate
    this.#clock = clock
    this.#atOnce = atOnce
    this.#tickMs = Math.min(tickMsMax, Math.max(10, failMs / 20))
    this.#lackingMs = failMs / 2
    this.#underWay = underWay
    gate.onFailed(() => this.#refuseWaiting())
  }

  /** True while an abandoned I/O is outstanding. It still holds its buffers. */
  get hung(): boolean {
    return this.#running > this.#flights.size
  }

  /** Runs `io` when a slot is free. Rejects with DISK_FAILED if the disk fails first or the I/O times out. */
  run<T>(task: IoTask, io: () => Promise<T>): Promise<T> {
    if (this.#gate.failure !== undefined) return Promise.reject(this.#gate.failure)
    return new Promise((resolve, reject) => {
      const low = task.kind === 'read'
      const start = (): void => this.#start(task, io, resolve, reject)
      if (task.needsNoSlot === true || this.#mayStart(low)) start()
      else (low ? this.#reads : this.#urgent).push({ start, reject })
    })
  }

  /** Rejects at once when the disk has failed. */
  pause(ms: number): Promise<void> {
    const { failure } = this.#gate
    if (failure !== undefined) return Promise.reject(failure)
    return new Promise((resolve) => this.#clock.after(ms, resolve))
  }

  /**
   * Retries `io` while the process is out of descriptors or memory. The time is limited: after failing to create a
   * table, LevelDB refuses all writes until it is reopened.
   */
  async retryOnShortage<T>(io: () => Promise<T>): Promise<T> {
    const untilMs = this.#clock.monotonicMs() + this.#lackingMs
    for (;;) {
      try {
        return await io()
      } catch (error) {
        const over = this.#gate.closing || this.#clock.monotonicMs() >= untilMs
        if (over || ioErrorClass(error) !== 'other') throw error
      }
      await this.pause(shortageRetryMs)
    }
  }

  /** Monitors work that has already started and must finish even on a failed disk. */
  outlast<T>(task: IoTask, work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => this.#start(task, () => work, resolve, reject))
  }

  /** Closes a file, even on a failed disk. A close can hang too, so on a hung disk it is put off until the disk answers. */
  async close(place: string, close: () => Promise<void>, thresholdFactor = 1): Promise<void> {
    if (this.hung) return void this.#closes.push(close)
    await this.outlast({ kind: 'lookup', place, quiet: true, thresholdFactor }, close()).catch((error: unknown) => {
      if (error !== this.#gate.failure) throw error
    })
  }

  #mayStart(low: boolean): boolean {
    if (this.#running - this.#slotless >= this.#atOnce) return false
    return !low || this.#reading < Math.max(1, this.#atOnce - 2)
  }

  #start<T>(task: IoTask, io: () => Promise<T>, resolve: (value: T) => void, reject: (error: unknown) => void): void {
    const startMs = this.#clock.monotonicMs()
    const { work } = this.#gate
    const flight: PendingIo = { task, startMs, workMark: work.mark(startMs), startRunMs: this.#runMs, reject }
    this.#flights.add(flight)
    this.#underWay?.add(flight)
    this.#running++
    if (task.kind === 'read') this.#reading++
    if (task.needsNoSlot === true) this.#slotless++
    this.#arm()
    io().then(
      (value) => {
        this.#landed(flight)
        if (!this.#flights.delete(flight)) return
        const tookMs = this.#took(flight)
        work.done(timedKind(task), task.bytes ?? 0, tookMs)
        if (task.quiet !== true)
          this.#gate.ioDone(timedKind(task), tookMs, task.thresholdFactor, work.since(flight.workMark))
        resolve(value)
      },
      (error: unknown) => {
        this.#landed(flight)
        if (!this.#flights.delete(flight)) return
        if (task.quiet !== true) this.#gate.ioError(task.kind, error, placeOf(task))
        reject(error)
      },
    )
  }

  #landed(flight: PendingIo): void {
    const { task } = flight
    task.landed?.()
    this.#underWay?.delete(flight)
    this.#running--
    if (task.kind === 'read') this.#reading--
    if (task.needsNoSlot === true) this.#slotless--
    if (this.#running === 0)
      while (this.#closes.length > 0)
        this.#closes
          .pop()?.()
          .catch(() => undefined)
    while (this.#urgent.length > 0 && this.#mayStart(false)) this.#urgent.shift()?.start()
    while (this.#reads.length > 0 && this.#mayStart(true)) this.#reads.shift()?.start()
  }

  /** Elapsed time, excluding process pauses. */
  #took({ startMs, startRunMs }: PendingIo): number {
    const ranMs = this.#runMs - startRunMs + 2 * this.#tickMs
    return Math.min(this.#clock.monotonicMs() - startMs, ranMs)
  }

  #arm(): void {
    if (this.#timer !== undefined) return
    this.#seenMs = this.#clock.monotonicMs()
    this.#timer = this.#clock.after(this.#tickMs, () => this.#tick())
  }

  #tick(): void {
    this.#timer = undefined
    const nowMs = this.#clock.monotonicMs()
    this.#runMs += Math.min(nowMs - this.#seenMs, 2 * this.#tickMs)
    for (const { task, startRunMs, workMark } of this.#flights) {
      const waitedMs = countedMs(task.kind, this.#runMs - startRunMs, this.#gate.work.since(workMark))
      const ageMs = waitedMs / (task.thresholdFactor ?? 1)
      if (ageMs > 0 && this.#gate.ioWaiting(timedKind(task), ageMs)) this.#abandonAll()
    }
    if (this.#flights.size > 0) this.#arm()
  }

  /** Rejects all pending I/Os. Their later results are ignored. */
  #abandonAll(): void {
    const { failure } = this.#gate
    if (failure === undefined) return
    const flights = [...this.#flights]
    this.#flights.clear()
    for (const { reject } of flights) reject(failure)
  }

  #refuseWaiting(): void {
    const { failure } = this.#gate
    const waiting = [...this.#urgent, ...this.#reads]
    this.#urgent = []
    this.#reads = []
    if (failure !== undefined) for (const { reject } of waiting) reject(failure)
  }
}

function timedKind({ kind, syncs }: IoTask): IoKind {
  return syncs === true ? 'sync' : kind
}

function placeOf({ place, offset }: IoTask): string {
  return offset === undefined ? place : `${place}:${offset}`
}

function bytesOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0)
}

class MonitoredFile implements ExtentFile {
  readonly number: number
  readonly size: number
  readonly durable?: boolean
  readonly readDirect?: (into: Uint8Array, offset: number, spot?: number) => Promise<number>
  readonly writeAll?: (pieces: readonly Uint8Array[], offset: number) => Promise<void>
  readonly writeSynced?: NonNullable<ExtentFile['writeSynced']>
  readonly hasName?: () => Promise<boolean>
  readonly writeBack?: () => Promise<void>
  readonly #file: ExtentFile
  readonly #watch: IoMonitor
  readonly #place: string
  /** I/Os in flight on the descriptor, including abandoned ones. */
  #using = 0
  #unused: (() => void) | undefined
  readonly #landed = (): void => {
    this.#using--
    if (this.#using === 0) this.#unused?.()
  }

  constructor(file: ExtentFile, watch: IoMonitor) {
    this.number = file.number
    this.size = file.size
    this.#file = file
    this.#watch = watch
    this.#place = String(file.number)
    if (file.durable !== undefined) this.durable = file.durable
    const readDirect = file.readDirect?.bind(file)
    const writeAll = file.writeAll?.bind(file)
    const writeSynced = file.writeSynced?.bind(file)
    const hasName = file.hasName?.bind(file)
    if (readDirect !== undefined) {
      this.readDirect = (into, offset, spot = offset) =>
        this.#readTwice(spot, into.length, () => readDirect(into, offset))
    }
    if (writeAll !== undefined) {
      this.writeAll = (pieces, offset) => this.#run('write', offset, bytesOf(pieces), () => writeAll(pieces, offset))
    }
    if (writeSynced !== undefined) {
      this.writeSynced = (pieces, offset) =>
        this.#run('write', offset, bytesOf(pieces), () => writeSynced(pieces, offset), true)
    }
    if (hasName !== undefined) this.hasName = () => this.#run('lookup', 0, 0, hasName)
    const writeBack = file.writeBack?.bind(file)
    // Not a `write`, because the disk is read-only by then.
    const copying = { kind: 'lookup', place: this.#place, thresholdFactor: slowIoFactor, quiet: true } as const
    if (writeBack !== undefined) this.writeBack = () => watch.run(copying, writeBack)
  }

  #run<T>(kind: IoKind, offset: number, bytes: number, io: () => Promise<T>, syncs = false): Promise<T> {
    return this.#watch.run({ kind, syncs, place: this.#place, offset, bytes, landed: this.#landed }, () => {
      this.#using++
      return io()
    })
  }

  write(bytes: Uint8Array, offset: number): Promise<void> {
    return this.#run('write', offset, bytes.length, () => this.#file.write(bytes, offset))
  }

  sync(): Promise<void> {
    return this.#run('sync', 0, 0, () => this.#file.sync())
  }

  read(into: Uint8Array, offset: number, spot: number = offset): Promise<number> {
    return this.#readTwice(spot, into.length, () => this.#file.read(into, offset))
  }

  /** Retries once, because callers treat unreadable data as lost. */
  async #readTwice(offset: number, bytes: number, io: () => Promise<number>): Promise<number> {
    try {
      return await this.#run('read', offset, bytes, io)
    } catch (error) {
      if (ioErrorClass(error) !== 'io') throw error
      await this.#watch.pause(readRetryMs)
      return this.#run('read', offset, bytes, io)
    }
  }

  async close(): Promise<void> {
    if (this.#using > 0) {
      const unused = new Promise<void>((resolve) => {
        this.#unused = resolve
      })
      if (this.#watch.hung) {
        // The I/O may never return. Close the descriptor if it does.
        unused.then(() => this.#file.close()).catch(() => undefined)
        return
      }
      await unused
    }
    await this.#watch.close(this.#place, () => this.#file.close())
  }
}

export function monitorExtents(files: ExtentFiles, watch: IoMonitor): ExtentFiles {
  const run = <T>(kind: IoKind, place: string, io: () => Promise<T>, thresholdFactor = 1): Promise<T> =>
    watch.run({ kind, place, thresholdFactor }, io)
  const look = <T>(place: string, io: () => Promise<T>): Promise<T> =>
    watch.run({ kind: 'lookup', place, quiet: true }, io)
  const wrap = (file: ExtentFile): ExtentFile => new MonitoredFile(file, watch)
  const sizeOf = (number: number): Promise<number | undefined> => look(`${number}`, () => files.sizeOf(number))
  const open = (number: number, durable: boolean | undefined): Promise<ExtentFile> =>
    run('lookup', `${number}`, () => files.open(number, durable))
  /** Retries once like a read, unless the file does not exist. */
  const openTwice = async (number: number, durable?: boolean): Promise<ExtentFile> => {
    try {
      return await open(number, durable)
    } catch (error) {
      if (ioErrorClass(error) !== 'io' || (await sizeOf(number)) === undefined) throw error
      await watch.pause(readRetryMs)
      return open(number, durable)
    }
  }
  const probe = files.openProbe?.bind(files)
  const punch = files.punch?.bind(files)
  const upgradeNames = files.upgradeNames?.bind(files)
  const mayOpen = files.mayOpen?.bind(files)
  const holesOf = files.holesOf?.bind(files)
  const ballast = files.ballast?.bind(files)
  const balanceInodes = files.balanceInodes?.bind(files)
  const namesStamp = files.namesStamp?.bind(files)
  const scratch = files.scratch?.bind(files)
  const directScratch = files.directScratch?.bind(files)
  return {
    ...(probe === undefined ? {} : { openProbe: async () => wrap(await run('write', 'probe', probe)) }),
    // Quiet: a failure costs space, not data.
    ...(punch === undefined
      ? {}
      : {
          punch: (number, ranges) =>
            watch.run({ kind: 'write', place: `${number}`, thresholdFactor: slowIoFactor, quiet: true }, () =>
              punch(number, ranges),
            ),
        }),
    ...(upgradeNames && {
      upgradeNames: (countMax) =>
        watch.run({ kind: 'write', place: 'names', thresholdFactor: slowIoFactor, quiet: true }, () =>
          upgradeNames(countMax),
        ),
    }),
    ...(mayOpen === undefined ? {} : { mayOpen: (number) => look(`${number}`, () => mayOpen(number)) }),
    ...(holesOf === undefined ? {} : { holesOf: (number) => look(`${number}`, () => holesOf(number)) }),
    ...(ballast === undefined
      ? {}
      : {
          ballast: (bytes) =>
            watch.run({ kind: 'write', place: 'ballast', thresholdFactor: slowIoFactor, quiet: true }, () =>
              ballast(bytes),
            ),
        }),
    ...(balanceInodes === undefined ? {} : { balanceInodes: () => look('inodes', balanceInodes) }),
    ...(namesStamp && { namesStamp: () => look('names', namesStamp) }),
    ...(scratch === undefined ? {} : { scratch }),
    ...(directScratch === undefined ? {} : { directScratch }),
    alignment: files.alignment,
    mode: files.mode,
    overwritesInPlace: files.overwritesInPlace,
    arena: (size) => files.arena(size),
    list: () => look('list', () => files.list()),
    sizeOf,
    create: async (number, size) =>
      wrap(await run('write', `${number}`, () => files.create(number, size), slowIoFactor)),
    open: async (number, durable) => wrap(await openTwice(number, durable)),
    rename: (from, to) => run('write', `${from}`, () => files.rename(from, to)),
    remove: (number) => run('write', `${number}`, () => files.remove(number)),
    space: () => look('space', () => files.space()),
  }
}

/** Detects hangs only. The caller decides whether an error matters. */
export function monitorFiles(files: Files, watch: IoMonitor): Files {
  const run = <T>(name: string, io: () => Promise<T>): Promise<T> =>
    watch.run({ kind: 'lookup', place: name, quiet: true }, io)
  const openNote = files.openNote?.bind(files)
  const wrap = (name: string, note: NoteFile): NoteFile => ({
    write: (bytes) => watch.run({ kind: 'write', place: name, quiet: true }, () => note.write(bytes)),
    close: () => watch.close(name, () => note.close()).catch(() => undefined),
  })
  return {
    ...(openNote === undefined ? {} : { openNote: async (name) => wrap(name, await run(name, () => openNote(name))) }),
    read: (name) => run(name, () => files.read(name)),
    write: (name, bytes) => run(name, () => files.write(name, bytes)),
    overwrite: (name, bytes) => run(name, () => files.overwrite(name, bytes)),
    remove: (name) => run(name, () => files.remove(name)),
    list: () => run('list', () => files.list()),
    freeBytes: () => run('space', () => files.freeBytes()),
  }
}
