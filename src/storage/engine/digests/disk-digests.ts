/**
 * Serves the digests of an open disk, and recomputes them from the index while writes go on (docs/RULES.md, scale rules
 * 4 and 5). The same scan builds void digests in the background, and audits valid ones for the scrub.
 *
 * The scan overwrites whatever it finds, so void records need no clearing. Checkpoints save its cursor with the
 * records, so it resumes after a kill.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import {
  addToSpan,
  digestOfId,
  type DigestPage,
  fanOut,
  firstIdOf,
  leafIds,
  type SpanDigests,
  spanOf,
  type SpanRange,
  spansEnd,
  topLevel,
} from '../../../core/chunk/digest-tree.ts'
import { asStoreError } from '../../../model/errors.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Timer } from '../../../ports/clock.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import type { OpenDisk } from '../parts.ts'
import { isUnreadable } from '../recovery/read-errors.ts'
import type { DigestStore } from './digest-store.ts'

/** The cluster version that brings the digest records. */
const digestsVersion = 5
/** More than a leaf has, so that each step completes one. */
const stepIds = leafIds + 1
/** A kill repeats at most this many steps. */
const stepsPerCheckpoint = 256
/** The scan pauses after each step for this multiple of the step's duration. */
const pauses = 3
/** Retries slow down, because repeated reads of one bad sector would fail the disk. */
const retryFirstMs = 60_000
const retryMaxMs = 24 * 60 * 60_000

export class DiskDigests {
  readonly #disk: OpenDisk
  readonly #store: DigestStore
  readonly #stepping = new Mutex()
  #task: Task | undefined
  /** Set while the build runs. */
  #timer: Timer | undefined
  #retryMs = retryFirstMs
  #steps = 0
  /** Wrong digests that the scrub has corrected since the start. */
  #corrected = 0

  constructor(disk: OpenDisk) {
    this.#disk = disk
    this.#store = disk.parts.index.digests
  }

  /** Resumes an unfinished build. */
  start(): void {
    this.#store.onInvalid = () => this.#scheduleBuild(0)
    this.#scheduleBuild(0)
  }

  configure(clusterVersion: number): void {
    if (clusterVersion < digestsVersion) return
    this.#store.enable()
    this.#scheduleBuild(0)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#task?.close()
  }

  /** For the scrub's status. */
  get notes(): string[] {
    return this.#corrected === 0 ? [] : [`digests of chunk ids did not match the index: ${this.#corrected} corrected`]
  }

  /** After a failed write, the index may have changes that the digests lack. */
  get #isValid(): boolean {
    return this.#store.scan?.isBuilt === true && this.#disk.gate.refusal === undefined
  }

  /** See `DiskEngine.digests`. */
  async read(range: SpanRange, without: readonly ChunkId[]): Promise<DigestPage | undefined> {
    const { work, locks, parts } = this.#disk
    if (!this.#isValid) return undefined
    const ids = [...new Set(without)].sort((a, b) => a - b)
    const read = async (): Promise<DigestPage | undefined> => {
      const page = await this.#store.read(range, fanOut)
      for await (const [id, known] of parts.index.getAll(ids)) {
        const span = spanOf(id, range.level)
        if (known.kind !== 'none' && span >= range.from && span < page.until)
          addToSpan(page.digests, span, digestOfId(id), -1)
      }
      return this.#isValid ? page : undefined
    }
    return work.run(() => locks.run(ids, read)).catch((error: unknown) => this.#unreadable(error))
  }

  /** One step of the scrub's audit. Returns the pause before the next, or undefined after the last. */
  async audit(): Promise<number | undefined> {
    return this.#isValid ? this.#step().catch((error: unknown) => this.#unreadable(error)) : undefined
  }

  #unreadable(error: unknown): undefined {
    if (this.#disk.gate.closing || !isUnreadable(error)) throw error
    this.#store.invalidate()
  }

  #scheduleBuild(delayMs: number): void {
    const { deps, gate, path, work } = this.#disk
    if (this.#timer !== undefined || this.#store.scan?.isBuilt !== false || gate.closing || gate.refusal) return
    const task = (this.#task ??= taskOf(deps, 'build the digests of a disk', { instance: path }))
    const resume = (pauseMs: number = 0): void => {
      this.#timer = undefined
      this.#scheduleBuild(pauseMs)
    }
    const failed = (error: unknown): void => {
      const reason = asStoreError(error, 'read the index').message
      if (gate.obstacle === undefined) deps.log.warn('the digests of a disk could not be built', { disk: path, reason })
      resume(this.#retryMs)
      this.#retryMs = Math.min(retryMaxMs, 2 * this.#retryMs)
    }
    this.#timer = deps.clock.after(delayMs, () => {
      task.run(() => work.run(() => this.#step())).then(resume, failed)
    })
  }

  /** Returns like `audit`. */
  #step(): Promise<number | undefined> {
    const { deps, gate, parts, path } = this.#disk
    return this.#stepping.run(async () => {
      const { scan } = this.#store
      if (scan === undefined) return undefined
      const startMs = deps.clock.monotonicMs()
      const leaves = await this.#correctLeaves(scan.nextLeaf)
      const wrong = leaves.wrong + (await this.#correctParents(scan.nextLeaf, leaves.until))
      // The digests became void meanwhile.
      if (this.#store.scan !== scan || gate.refusal !== undefined) return undefined
      const isLast = leaves.until === spansEnd(0)
      this.#store.scan = { isBuilt: scan.isBuilt || isLast, nextLeaf: isLast ? 0 : leaves.until }
      if (scan.isBuilt && wrong > 0) {
        this.#corrected += wrong
        deps.log.error('digests did not match the index and were corrected', { disk: path, spans: wrong })
      }
      if (isLast && !scan.isBuilt) deps.log.info('digests built', { disk: path })
      const mustSave = scan.isBuilt ? wrong > 0 || (isLast && scan.nextLeaf > 0) : isLast || this.#store.needsCheckpoint
      if (mustSave || (!isLast && ++this.#steps % stepsPerCheckpoint === 0)) parts.checkpointer.request()
      return isLast ? undefined : pauses * (deps.clock.monotonicMs() - startMs)
    })
  }

  async #correctLeaves(from: number): Promise<{ until: number; wrong: number }> {
    const { index, log } = this.#disk.parts
    const touched = new Map<ChunkId, boolean>()
    this.#store.touched = touched
    try {
      const listed = await index.list(firstIdOf(from, 0), Number.MAX_SAFE_INTEGER, stepIds)
      // The list may show a batch that the digests have not seen yet.
      await log.batchAccounted()
      const last = listed[stepIds - 1]
      const to = last === undefined ? spansEnd(0) : spanOf(last, 0)
      return await this.#store.correct({ level: 0, from, to }, stepIds, () => {
        const leaves: SpanDigests = new Map()
        for (const id of listed) if (!touched.has(id)) addToSpan(leaves, spanOf(id, 0), digestOfId(id))
        for (const [id, isHeld] of touched) if (isHeld) addToSpan(leaves, spanOf(id, 0), digestOfId(id))
        return leaves
      })
    } finally {
      this.#store.touched = undefined
    }
  }

  /** Recomputes the spans whose last leaf is in the range. Returns how many were wrong. */
  async #correctParents(fromLeaf: number, toLeaf: number): Promise<number> {
    let wrong = 0
    for (let level = 1; level <= topLevel; level++) {
      const [from, to] = [Math.floor(fromLeaf / fanOut ** level), Math.floor(toLeaf / fanOut ** level)]
      if (from === to) break
      const children = { level: level - 1, from: from * fanOut, to: to * fanOut }
      wrong += (await this.#store.correct({ level, from, to }, Number.POSITIVE_INFINITY, parentsOf, children)).wrong
    }
    return wrong
  }
}

function parentsOf(children: SpanDigests): SpanDigests {
  const parents: SpanDigests = new Map()
  for (const [span, digest] of children) addToSpan(parents, Math.floor(span / fanOut), digest)
  return parents
}
