/**
 * Scrubs one disk: repeatedly reads and verifies all live data, at the rate that the scrub period requires.
 *
 * Each step (a window, a chunk or an index page) is followed by a pause (core/chunk/scrub.ts). Suspects come first. The
 * pass then continues in extent order, up to the extent that was active at its start. The cursor is saved on a manual
 * start and after each extent, and an interrupted pass resumes at the start of its extent.
 *
 * `replicas` quarantines and reports findings. A read-only disk is scrubbed too, because it is often dying while its
 * replicas still count. Its findings are only reported.
 */

import { brokenAssertionIn } from '../../../base/assert.ts'
import {
  debtMs,
  longPassDebtMs,
  neededRate,
  pauseMs,
  periodOf,
  RateMeter,
  restMs,
  type ScrubCursor,
  scrubRate,
  type ScrubTargets,
} from '../../../core/chunk/scrub.ts'
import { expectedIoMs } from '../../../core/health/disk-work.ts'
import { asStoreError } from '../../../model/errors.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Timer } from '../../../ports/clock.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import type { ScrubStatus } from '../../types.ts'
import type { DiskDigests } from '../digests/disk-digests.ts'
import type { OpenDisk } from '../parts.ts'
import type { Replicas } from '../replicas.ts'
import type { SmallCopies } from '../index/small-copies.ts'
import { IndexTables } from './index-tables.ts'
import { Suspects, suspectExtentsMax, type Walking } from './suspects.ts'
import { ExtentScrub, type WalkParts } from './walk.ts'

/** Delay after startup, when the node is busy. */
const firstStepMs = 10_000
/** Limit on the notes in the status. */
const notesMax = 16
const rateSpanMs = 60_000
/** A pause expires after this long. */
const pauseEndsMs = 24 * 60 * 60 * 1000
/** Pause after a step that read no extent. */
const emptyStepMs = 10

export interface ScrubberParts extends OpenDisk {
  readonly replicas: Replicas
  readonly digests: DiskDigests
  readonly copies: SmallCopies
  /** If undefined or not `on`, passes run only on request. */
  readonly options: (ScrubTargets & { readonly on: boolean }) | undefined
  /** True while clients use the disk, or did a moment ago. */
  busy(): boolean
}

/** The result of a step. `urgent`: it checked a suspect or the index, which the pass does not count. */
interface Done {
  readonly bytes: number
  readonly urgent: boolean
}
/** Time until there is work; undefined if none is scheduled. */
interface Idle {
  readonly waitMs: number | undefined
}

const targetsDefault: ScrubTargets = { periodMs: 7 * 24 * 60 * 60 * 1000, rateMin: 1 << 20, rateMax: 128 << 20 }

export class Scrubber {
  readonly #task: Task
  readonly #disk: ScrubberParts
  readonly #targets: ScrubTargets
  readonly #on: boolean
  readonly #walkParts: WalkParts
  readonly #meter = new RateMeter(rateSpanMs)
  readonly #notes = new Map<number, string>()
  #cursor: ScrubCursor = emptyCursor
  /** Extents of the pass that are left, in order. */
  #left: number[] = []
  readonly #suspects: Suspects
  #tables: IndexTables
  #walk: Walking | undefined
  #pausedUntilMs = 0
  #timer: Timer | undefined
  #stepping = false
  /** True during a step of the pass. */
  #walkStepping = false
  #again = false
  #stopped = false

  constructor(disk: ScrubberParts) {
    this.#disk = disk
    this.#task = taskOf(disk.deps, 'scrub a disk', { instance: disk.path })
    this.#targets = disk.options ?? targetsDefault
    this.#on = disk.options?.on === true
    const { table, index } = disk.parts
    const { replicas, sum } = disk
    this.#walkParts = {
      table,
      index,
      sum,
      verifier: replicas.verifier,
      replicas,
      dropsCopies: () => this.#tables.dropsCopies,
      onDamage: (extent, finding) => this.#note(extent, finding),
    }
    this.#tables = new IndexTables(disk)
    this.#suspects = new Suspects({ ...disk, beginWalk: (extent) => this.#beginWalk(extent) })
    replicas.onSuspect = (extent) => {
      // The pass is already checking this extent.
      if (this.#walkStepping && extent === this.#walk?.walk.extent) return
      this.#suspects.addExtent(extent)
      // Between passes, the suspect would otherwise wait for days.
      if (this.#on && !this.#cursor.running) this.#kick()
    }
    this.#countRead(0)
  }

  /** Resumes the pass that was running when the disk was closed. */
  async start(): Promise<void> {
    const { index } = this.#disk.parts
    this.#cursor = (await index.scrubCursor()) ?? emptyCursor
    for (const { extent } of await index.quarantines(suspectExtentsMax)) this.#suspects.addExtent(extent)
    if (this.#cursor.running) this.#loadRemaining()
    if (this.#on || this.#cursor.hurried) this.#arm(firstStepMs)
    if (this.#on) this.#disk.work.run(() => this.#suspects.addDenied()).catch(() => undefined)
  }

  get #periodMs(): number {
    return periodOf(this.#targets, this.#cursor.totalBytes)
  }

  /** Starts or restarts a pass at the maximum rate. */
  startPass(): void {
    this.#pausedUntilMs = 0
    this.#beginPass(true)
    // Save now, so that the request survives a crash in the first extent.
    this.#disk.work.run(() => this.save()).catch(() => undefined)
    this.#kick()
  }

  /** Pauses until `resume`, or for a day. */
  pause(): void {
    this.#pausedUntilMs = this.#disk.deps.clock.monotonicMs() + pauseEndsMs
    this.#meter.reset()
    this.#kick()
  }

  resume(): void {
    this.#pausedUntilMs = 0
    this.#kick()
  }

  suspect(id: ChunkId): void {
    this.#suspects.addChunk(id)
    this.#kick()
  }

  #note(extent: number, finding: string): void {
    this.#disk.deps.log.error('an extent is damaged', { disk: this.#disk.path, extent, finding })
    if (this.#notes.size < notesMax || this.#notes.has(extent)) this.#notes.set(extent, finding)
  }

  status(): ScrubStatus {
    const { deps, replicas } = this.#disk
    const { pass, startedMs, finishedMs, scannedBytes, totalBytes, running } = this.#cursor
    const scanned = Math.min(totalBytes, scannedBytes + this.#walkedBytes())
    const nowMs = deps.clock.wallMs()
    const state = { startedMs, remainingBytes: totalBytes - scanned }
    const paused = this.#pausedUntilMs > deps.clock.monotonicMs()
    const needed = neededRate(state, nowMs, this.#periodMs)
    const rate = paused ? 0 : (this.#meter.rate ?? 0)
    const [periodMs, expected] = [this.#periodMs, rate > 0 ? rate : needed]
    const isLong = periodMs > this.#targets.periodMs
    const debt = isLong
      ? longPassDebtMs(state, totalBytes, nowMs, expected, periodMs)
      : debtMs(state, nowMs, expected, periodMs)
    const active = this.#on || running
    return {
      state: !active ? 'off' : paused ? 'paused' : running ? 'running' : 'resting',
      pass,
      scannedBytes: scanned,
      totalBytes,
      bytesPerSecond: running ? Math.round(rate) : 0,
      debtSeconds: running ? Math.ceil(debt / 1000) : 0,
      startedMs,
      finishedMs,
      findings: replicas.found,
      healed: replicas.healed,
      suspects: this.#suspects.size,
      direct: deps.extents.mode === 'direct',
      notes: [
        ...replicas.healedNotes,
        ...this.#disk.digests.notes,
        ...[...this.#notes].map(([extent, finding]) => `extent ${extent}: ${finding}`),
      ].slice(0, notesMax),
    }
  }

  #walkedBytes(): number {
    const current = this.#walk
    return current === undefined ? 0 : Math.min(current.liveBytes, current.walk.seenBytes)
  }

  stop(): void {
    this.#task.close()
    this.#stopped = true
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Saves the cursor, if the disk is writable. */
  async save(): Promise<void> {
    if (this.#cursor.pass > 0 && this.#disk.gate.refusal === undefined)
      await this.#disk.parts.index.saveScrubCursor(this.#cursor)
  }

  #kick(): void {
    if (this.#stepping) this.#again = true
    else this.#arm(0)
  }

  #arm(delayMs: number): void {
    if (this.#stopped) return
    this.#timer?.cancel()
    this.#timer = this.#disk.deps.clock.after(delayMs, () => {
      this.#timer = undefined
      this.#run().catch((error: unknown) => {
        this.#task.failed(error)
        this.#disk.deps.log.error('the scrub stopped by a bug', { disk: this.#disk.path, reason: String(error) })
      })
    })
  }

  async #run(): Promise<void> {
    const { clock, log } = this.#disk.deps
    this.#stepping = true
    this.#again = false
    let waitMs: number | undefined
    try {
      const startMs = clock.monotonicMs()
      const mark = this.#disk.gate.work.mark(startMs)
      // Compute the rate before the step, so that the last window is paced like the others.
      const neededMin = this.#needed()
      const step = await this.#task.run(() => this.#disk.work.run(() => this.#step()))
      waitMs = 'bytes' in step ? this.#paceOf(step, startMs, neededMin, mark) : step.waitMs
    } catch (error) {
      // Retry unless the disk has failed or is closing.
      if (brokenAssertionIn(error)) throw error
      if (this.#disk.gate.failure === undefined && !this.#disk.gate.closing) {
        log.warn('the scrub could not go on', { disk: this.#disk.path, reason: asStoreError(error, 'scrub').message })
        waitMs = firstStepMs
      }
    }
    this.#stepping = false
    if (waitMs !== undefined || this.#again) this.#arm(this.#again ? 0 : (waitMs ?? 0))
  }

  #paceOf({ bytes, urgent }: Done, startMs: number, neededMin: number, workMark: number): number {
    const { clock } = this.#disk.deps
    const nowMs = clock.monotonicMs()
    this.#countRead(bytes)
    const { hurried, running } = this.#cursor
    if (running && !urgent) this.#meter.add(bytes, nowMs)
    if (bytes === 0) return emptyStepMs
    const busy = this.#disk.busy()
    // A pass can read more than it counted, and a rate of zero would never end it.
    const needed = Math.max(neededMin, this.#needed()) || this.#targets.rateMax
    const rate = scrubRate(this.#targets, needed, { busy, hurried: hurried || urgent })
    const queuedMs = Math.min(nowMs - startMs, this.#disk.gate.work.since(workMark)) - expectedIoMs(bytes)
    return pauseMs(bytes, nowMs - startMs, rate, busy, Math.max(0, queuedMs))
  }

  /** Bytes per second that the pass needs from here on. */
  #needed(): number {
    const { startedMs, totalBytes, scannedBytes } = this.#cursor
    const remainingBytes = Math.max(0, totalBytes - scannedBytes - this.#walkedBytes())
    return neededRate({ startedMs, remainingBytes }, this.#disk.deps.clock.wallMs(), this.#periodMs)
  }

  #countRead(bytes: number): void {
    this.#disk.deps.metrics.count('holdfast_scrub_read_bytes_total', bytes)
  }

  async #step(): Promise<Done | Idle> {
    const nowMs = this.#disk.deps.clock.monotonicMs()
    if (this.#pausedUntilMs > nowMs) return { waitMs: this.#pausedUntilMs - nowMs }
    const bytes = await this.#suspects.step(nowMs, this.#left.length === 0)
    return bytes === undefined ? this.#passStep() : { bytes, urgent: true }
  }

  async #passStep(): Promise<Done | Idle> {
    const nowMs = this.#disk.deps.clock.wallMs()
    // The wall clock went back. Restart the period, or no pass would be due until the clock catches up.
    if (this.#cursor.startedMs > nowMs) this.#cursor = { ...this.#cursor, startedMs: nowMs }
    if (!this.#cursor.running) {
      if (!this.#on) return { waitMs: undefined }
      const { pass, startedMs } = this.#cursor
      const dueMs = pass === 0 ? 0 : restMs(startedMs, nowMs, this.#periodMs)
      if (dueMs > 0) return { waitMs: dueMs }
      this.#beginPass(false)
    }
    const tables = this.#tables
    if (this.#cursor.extent === 0 || this.#left.length === 0) {
      const bytes = await tables.step(this.#cursor.extent === 0 ? 'check' : 'compact')
      // Other tables mean that the pass was restarted meanwhile.
      if (bytes !== undefined || tables !== this.#tables) return { bytes: bytes ?? 0, urgent: true }
    }
    const extent = this.#left[0]
    if (extent === undefined) {
      const { pass } = this.#cursor
      const waitMs = await this.#disk.digests.audit()
      // The pass may have been restarted meanwhile.
      if (waitMs !== undefined || pass !== this.#cursor.pass) return { waitMs: waitMs ?? 0 }
      await this.#finishPass()
      return { bytes: 0, urgent: false }
    }
    if (this.#walk === undefined) {
      this.#cursor = { ...this.#cursor, extent }
      this.#walk = this.#beginWalk(extent)
    }
    const walking = this.#walk
    if (walking === undefined) {
      await this.#extentDone(0)
      return { bytes: 0, urgent: false }
    }
    this.#walkStepping = true
    const bytes = await walking.walk.step().finally(() => {
      this.#walkStepping = false
    })
    // Skip this if the pass was restarted meanwhile.
    if (this.#walk === walking && walking.walk.ended) {
      this.#walk = undefined
      this.#suspects.walked(walking.walk)
      await this.#extentDone(walking.liveBytes)
    }
    return { bytes, urgent: false }
  }

  #beginPass(hurried: boolean): void {
    const { pass, finishedMs } = this.#cursor
    const until = this.#disk.parts.checkpointer.position.extent
    const startedMs = this.#disk.deps.clock.wallMs()
    this.#cursor = {
      pass: pass + 1,
      startedMs,
      finishedMs,
      running: true,
      hurried,
      extent: 0,
      until,
      scannedBytes: 0,
      totalBytes: 0,
    }
    this.#walk = undefined
    this.#tables = new IndexTables(this.#disk)
    this.#meter.reset()
    this.#loadRemaining()
    this.#disk.replicas.recheck.all()
    this.#disk.deps.log.info('scrub pass begins', {
      disk: this.#disk.path,
      pass: pass + 1,
      bytes: this.#cursor.totalBytes,
    })
  }

  /** Lists the extents left at the cursor and updates the total. */
  #loadRemaining(): void {
    const { table, ledger } = this.#disk.parts
    const { extent, until, scannedBytes } = this.#cursor
    this.#left = table.sequences(extent, until)
    let bytes = scannedBytes
    for (const sequence of this.#left) bytes += ledger.liveBytes(sequence)
    this.#cursor = { ...this.#cursor, totalBytes: bytes }
  }

  async #finishPass(): Promise<void> {
    const { deps, path } = this.#disk
    const finishedMs = deps.clock.wallMs()
    const { pass, startedMs, totalBytes } = this.#cursor
    this.#cursor = { ...this.#cursor, running: false, hurried: false, finishedMs, scannedBytes: totalBytes }
    this.#meter.reset()
    await this.save()
    deps.metrics.count('holdfast_scrub_passes_total')
    const seconds = Math.round(Math.max(0, finishedMs - startedMs) / 1000)
    deps.log.info('scrub pass done', {
      disk: path,
      pass,
      bytes: totalBytes,
      seconds,
      findings: this.#disk.replicas.found,
    })
  }

  /** Undefined when the extent is not in use any more. */
  #beginWalk(extent: number): Walking | undefined {
    const { table, ledger, checkpointer } = this.#disk.parts
    const { position } = checkpointer
    if (!table.has(extent) || extent > position.extent) return undefined
    const liveBytes = ledger.liveBytes(extent)
    const bound = extent === position.extent ? { limit: position.offset } : { expectedBytes: liveBytes }
    this.#notes.delete(extent)
    return { walk: new ExtentScrub(this.#walkParts, extent, bound), liveBytes }
  }

  async #extentDone(liveBytes: number): Promise<void> {
    this.#left.shift()
    const { scannedBytes, totalBytes } = this.#cursor
    const extent = this.#left[0] ?? this.#cursor.until + 1
    this.#cursor = { ...this.#cursor, extent, scannedBytes: Math.min(totalBytes, scannedBytes + liveBytes) }
    await this.save()
  }
}

const emptyCursor: ScrubCursor = {
  pass: 0,
  startedMs: 0,
  finishedMs: 0,
  running: false,
  hurried: false,
  extent: 0,
  until: 0,
  scannedBytes: 0,
  totalBytes: 0,
}
