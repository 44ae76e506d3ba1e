/**
 * Makes one point: takes an image, inherits what the newest point or draft has of it, and sends the other chunks.
 *
 * Invariants: a point or draft names only files of its predecessor and files that this run wrote. It names no marked or
 * damaged file, and is written after all its files, with the lease confirmed.
 */

import { toHex } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import { sleep, throwIfAborted } from '../../sdk/call/scope.ts'
import { Pacer } from '../../sdk/wan/pacer.ts'
import { affectedObjects } from '../image/affected.ts'
import type { Image } from '../image/take.ts'
import { markedFiles } from '../prune/marks.ts'
import { wrongKey } from '../store/keys.ts'
import type { ArchiveEnv, ArchiveWriter, Point, PointList } from '../types.ts'
import { withClaimedImage } from './claim.ts'
import { Locks } from './locks.ts'
import { sendPacks, Shortfall } from './packs.ts'
import { halfDeadPacks, inherit, lackingChunks, missingPacks, type SentPack, withPacks } from './tables.ts'
import type { RunOptions, RunProgress, Tables } from './types.ts'

const draftEveryMs = 5 * 60_000
/** Bounds the locations that wait in memory for a draft. */
const unsavedBytesMax = 8 * 2 ** 20
/** Outlasts the restart of a machine. */
const patienceMs = 10 * 60_000
const pauseMs = { first: 1000, max: 60_000 }
/** A run gives up on deleted chunks after this many images in a row that were no closer to a complete point. */
const stalledImagesMax = 3

/** After a takeover, the newest point may lack the restored data. */
function baseOf(points: readonly Point[], { isBase }: RunOptions): Point | undefined {
  return (isBase && points.findLast(isBase)) ?? points.at(-1)
}

class Run {
  readonly #env: ArchiveEnv
  readonly #options: RunOptions
  /** Newest first. */
  readonly #earlier: readonly Point[]
  readonly #avoided: Set<string>
  readonly #locks: Locks
  readonly #pacer: Pacer
  readonly #startMs: number
  readonly #sequenceMin: number
  /** The newest point or draft in the store. */
  #saved: Point | undefined
  #savedMs: number
  #tables: Tables
  #progress: RunProgress = { phase: 'image', doneBytes: 0, totalBytes: 0, sentBytes: 0, scanMs: 0 }
  #leastLackingBytes = Infinity
  #stalledImages = 0

  constructor(env: ArchiveEnv, options: RunOptions, { points, unreadable }: PointList, avoided: Set<string>) {
    this.#env = env
    this.#options = options
    this.#earlier = points.toReversed()
    // The sequence of an unreadable point is unknown, but it is below the time at which that point was stored.
    this.#sequenceMin = unreadable.reduce((most, { storedMs }) => Math.max(most, Math.ceil(storedMs)), 0)
    this.#avoided = avoided
    this.#saved = points.at(-1)
    const base = baseOf(points, options)
    this.#tables = base ?? { records: [], locations: [], packs: [] }
    this.#locks = new Locks(env.clock, options.archive, options.lockMs, base)
    this.#pacer = new Pacer(env.clock, options.rate)
    this.#startMs = this.#savedMs = env.clock.monotonicMs()
  }

  /** Resolves to undefined if the run needs a new image. It then keeps its packs. */
  async tryImage(): Promise<Point | undefined> {
    const { clock } = this.#env
    const { rate } = this.#options
    const [startMs, sentBefore] = [clock.monotonicMs(), this.#progress.sentBytes]
    this.#report({ phase: 'image' })
    await this.#locks.readClock()
    return withClaimedImage(this.#env, this.#options, async (image) => {
      this.#report({ phase: 'tables' })
      const writer = this.#writer(image, () => this.#locks.nextDate())
      const from = { writer, image, previous: this.#tables }
      const { tables, storedBytes } = await inherit(this.#env, this.#options, from)
      this.#tables = tables
      const totalBytes = image.head.bytes - storedBytes
      this.#stalledImages = totalBytes < this.#leastLackingBytes ? 0 : this.#stalledImages + 1
      this.#leastLackingBytes = Math.min(this.#leastLackingBytes, totalBytes)
      const pacedMs = rate === 0 ? 0 : (1000 * (this.#progress.sentBytes - sentBefore)) / rate
      const scanMs = Math.max(1, Math.round(clock.monotonicMs() - startMs - pacedMs))
      this.#report({ phase: 'chunks', doneBytes: 0, totalBytes, scanMs })
      const shortfall = totalBytes === 0 ? new Shortfall() : await this.#sendPatiently(image, writer)
      if (this.#needsNewImage(shortfall) || !(await this.#extendLocks(image))) return undefined
      return this.#finish(image, shortfall)
    })
  }

  #needsNewImage({ deleted }: Shortfall): boolean {
    return deleted > 0 && this.#stalledImages < stalledImagesMax
  }

  /** Every failure gets a second pass, because a chunk that is moved or deleted during its read can seem lost. */
  async #sendPatiently(image: Image, writer: ArchiveWriter): Promise<Shortfall> {
    const { clock } = this.#env
    let [fewest, endMs] = [Infinity, Infinity]
    for (let pass = 0; ; pass++) {
      const shortfall = await this.#sendLacking(image, writer)
      if (shortfall.count === 0) return shortfall
      await this.#saveDraft(image)
      if (this.#needsNewImage(shortfall)) return shortfall
      if (shortfall.count < fewest) [fewest, endMs] = [shortfall.count, clock.monotonicMs() + patienceMs]
      if (pass > 0 && shortfall.refusal !== undefined) throw shortfall.refusal
      if (pass > 0 && (shortfall.unavailable === 0 || clock.monotonicMs() >= endMs)) return shortfall
      await sleep(clock, Math.min(pauseMs.max, pauseMs.first * 2 ** pass), this.#options.signal)
    }
  }

  async #sendLacking(image: Image, writer: ArchiveWriter): Promise<Shortfall> {
    const shortfall = new Shortfall()
    const lacking = lackingChunks(this.#options.archive, image, this.#tables)
    let [unsaved, unsavedBytes]: [SentPack[], number] = [[], 0]
    const record = async (): Promise<void> => {
      this.#tables = await withPacks(writer, this.#tables, unsaved)
      unsaved = []
      unsavedBytes = 0
    }
    const save = (): Promise<void> => record().then(() => this.#saveDraft(image))
    try {
      for await (const sent of sendPacks(this.#options, { writer, earlier: this.#earlier, shortfall }, lacking)) {
        unsaved.push(sent)
        unsavedBytes += sent.chunks.length
        this.#report({ doneBytes: this.#progress.doneBytes + sent.pack.bytes })
        if (unsavedBytes >= unsavedBytesMax || this.#env.clock.monotonicMs() - this.#savedMs >= draftEveryMs)
          await save()
      }
    } catch (error) {
      // A store that is too full for a pack often has room for a draft.
      if (unsaved.length > 0) await save().catch(() => undefined)
      throw error
    }
    await record()
    return shortfall
  }

  /** Resolves to false if files turn out to be missing. */
  async #extendLocks(image: Image): Promise<boolean> {
    if (!(await this.#locks.needsExtension())) return true
    this.#report({ phase: 'locks' })
    await this.#saveDraft(image)
    const missing = await this.#locks.extend(this.#draftOf(image))
    if (missing.length > 0 && this.#stalledImages >= stalledImagesMax) {
      throw new StoreError(
        'NOT_FOUND',
        `the archive's store keeps losing files, such as ${missing[0]}: check the store`,
      )
    }
    for (const name of missing) this.#avoided.add(name)
    return missing.length === 0
  }

  async #finish(image: Image, { count, ids }: Shortfall): Promise<Point> {
    let point: Point = { ...this.#draftOf(image), state: 'complete' }
    if (count > 0) {
      const affected = await affectedObjects(this.#options.archive.table(point.records), ids)
      point = { ...point, state: 'partial', missingChunks: count, affected }
    }
    await this.#save(
      point,
      this.#writer(image, () => Math.max(point.lockedUntilMs, this.#locks.nextDate())),
    )
    return point
  }

  /** A draft's own file has no lock, so that its successor can remove it. */
  async #saveDraft(image: Image): Promise<void> {
    if (this.#saved?.locations === this.#tables.locations) return
    await this.#save(
      this.#draftOf(image),
      this.#writer(image, () => 0),
    )
  }

  async #save(point: Point, writer: ArchiveWriter): Promise<void> {
    const replaced = this.#saved
    await writer.point(point, this.#options.confirmLease)
    this.#saved = point
    this.#savedMs = this.#env.clock.monotonicMs()
    if (replaced?.state !== 'draft') return
    // Pruning removes a draft that stays, and reports a store that refuses.
    await this.#options
      .confirmLease()
      .then(() => this.#options.archive.removePoint(replaced))
      .catch(() => undefined)
  }

  #draftOf({ head }: Image): Point {
    return {
      ...this.#tables,
      id: toHex(this.#env.entropy.bytes(6)),
      sequence: Math.max(this.#saved?.sequence ?? 0, this.#sequenceMin) + 1,
      state: 'draft',
      image: head,
      missingChunks: 0,
      affected: { count: 0, names: [] },
      sentBytes: this.#progress.sentBytes,
      tookMs: Math.round(this.#env.clock.monotonicMs() - this.#startMs),
      lockedUntilMs: this.#locks.untilMs,
    }
  }

  #writer({ head }: Image, lockDate: () => number): ArchiveWriter {
    const { archive, signal } = this.#options
    return archive.writer({
      keyCheck: head.masterKeyCheck,
      // A run can outlast the date with which it began.
      get lockedUntilMs() {
        return lockDate()
      },
      avoid: (name) => this.#avoided.has(name),
      beforeSend: async (bytes) => {
        throwIfAborted(signal)
        await this.#pacer.take(bytes, signal)
        this.#report({ sentBytes: this.#progress.sentBytes + bytes })
      },
    })
  }

  #report(change: Partial<RunProgress>): void {
    this.#progress = { ...this.#progress, ...change }
    this.#options.onProgress(this.#progress)
  }
}

/** Must not run beside a pruning of the same archive. */
export async function makePoint(env: ArchiveEnv, options: RunOptions): Promise<Point> {
  const { points, unreadable } = await options.archive.points()
  const previous = baseOf(points, options)
  const needed = unreadable.findLast(({ keyCheck }) => keyCheck !== undefined)?.keyCheck
  // Starting again would send everything, and begin a second sequence of points.
  if (previous === undefined && needed !== undefined) {
    const ways = "add it to this machine's master key file, or add an archive with another prefix"
    throw wrongKey(`the archive's points need the master key with the check value ${needed}: ${ways}`)
  }
  const missing = await missingPacks(options.archive, previous?.packs ?? [])
  const avoided = await markedFiles(options.archive)
  // Only a point stays in the store until its successor is complete, to supply chunks that the cluster has lost.
  const halfDead =
    previous === undefined || previous.state === 'draft' ? [] : await halfDeadPacks(options, previous.packs)
  for (const name of [...options.damaged, ...missing, ...halfDead]) avoided.add(name)
  const run = new Run(env, options, { points, unreadable }, avoided)
  for (;;) {
    const point = await run.tryImage()
    if (point !== undefined) return point
  }
}
