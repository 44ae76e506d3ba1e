/**
 * Executes the meta leader's commands: report, digest, check, copy, combine, verify, delete, wipe and scrub.
 *
 * Each command has a deadline, shorter here than at the leader, and is answered exactly once while its stream lives.
 * When the stream ends, running commands are cancelled and the next leader reissues them. Copies and combines share one
 * limited queue. Other commands have one per disk, so neither a long copy nor another disk's hang delays a check.
 * Invariants: a delete starts only for the disk's current generation and before its deadline. A chunk is not copied to
 * a disk that is deleting it.
 */

import { LightSignal } from '../../base/async/light-signal.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { spansEnd, topLevel } from '../../core/chunk/digest-tree.ts'
import { type SpanDigest, SpanDigester } from '../../core/repair/span-digest.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { type ChunkId, type DiskNumber, leaseSpan } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { exactBytes, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { combineOrderOf } from '../combine/combine-order.ts'
import { Combiner } from '../combine/combiner.ts'
import { copyChunk } from '../copy/copier.ts'
import { copySourcesOf } from '../copy/copy-order.ts'
import type { Disks, DiskSlot } from '../disks.ts'
import { PullStreams } from '../copy/pull-streams.ts'

type MetaOrder = holdfast.v1.MetaOrder
type ResultOut = holdfast.v1.OrderResult.$Properties

/** Where answers go: the attach stream. */
export interface OrderReplies {
  result(result: ResultOut): void
  /** False: wait for `drained` before the next page. */
  report(report: holdfast.v1.RangeReport.$Properties): boolean
  drained(): Promise<void>
  /** Called before a copy's result is sent. `isLate`: it finished after its deadline or its stream. */
  copied(slot: DiskSlot, chunk: ChunkId, isLate: boolean): void
}

const queueMax = 1024
/** An upper limit. The leader sets the actual concurrency, which is low for large chunks. */
const copiesAtOnce = 128
/** While this many commands run, further ones start in groups of this size, which share lookups, messages and syncs. */
const groupSize = 32
const groupWaitMs = 20
const othersAtOnce = 4
const deadlineMsDefault = 60_000
/** Ids per digest reply: few enough to read in time on a slow disk, even with small chunks inline in the index. */
const digestedMax = 2 * leaseSpan
/** A slower disk replies with what it has read by then, so that the leader sees progress. */
const digestMs = 5000

interface Outcome {
  readonly ids?: readonly ChunkId[]
  readonly quarantined?: readonly ChunkId[]
  readonly bytes?: number
  readonly source?: DiskNumber
  readonly digests?: readonly SpanDigest[]
  readonly tree?: holdfast.v1.TreeDigest.$Properties[]
  readonly digestsUntil?: ChunkId
  readonly root?: Uint8Array
}

/** A limited FIFO queue that runs `atOnce` commands concurrently. */
class OrderQueue {
  readonly #atOnce: number
  readonly #queue: (() => Promise<void>)[] = []
  readonly #clock: Clock
  #timer: Timer | undefined
  #running = 0

  constructor(atOnce: number, clock: Clock) {
    this.#clock = clock
    this.#atOnce = atOnce
  }

  /** False when the queue is full. `work` must not reject. */
  add(work: () => Promise<void>): boolean {
    if (this.#queue.length >= queueMax) return false
    this.#queue.push(work)
    this.#startNext()
    return true
  }

  clear(): void {
    this.#queue.length = 0
    this.#timer?.cancel()
  }

  #startNext(): void {
    if (this.#queue.length === 0) return
    if (this.#running < groupSize || this.#queue.length >= groupSize) this.#startQueued()
    else this.#timer ??= this.#clock.after(groupWaitMs, () => this.#startQueued())
  }

  #startQueued(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    while (this.#running < this.#atOnce) {
      const work = this.#queue.shift()
      if (work === undefined) return
      this.#running += 1
      const ended = (): void => {
        this.#running -= 1
        this.#startNext()
      }
      work().then(ended, ended)
    }
  }
}

/** The commands of one attach stream. */
export class Orders {
  readonly #env: Env
  readonly #disks: Disks
  readonly #replies: OrderReplies
  readonly #copies: OrderQueue
  /** By disk; 0 for disks that this node does not have, which are answered at once. */
  readonly #others = new Map<DiskNumber, OrderQueue>()
  readonly #over = new AbortController()
  readonly #streams: PullStreams
  readonly #combiner: Combiner

  constructor(env: Env, disks: Disks, replies: OrderReplies) {
    this.#env = env
    this.#disks = disks
    this.#replies = replies
    this.#copies = new OrderQueue(copiesAtOnce, env.clock)
    this.#streams = new PullStreams(env)
    this.#combiner = new Combiner({ env, streams: this.#streams })
  }

  /** Queues a command. It is answered later, unless the stream ends first. */
  take(message: MetaOrder): void {
    const order = safeCounter(message.order, 'order')
    const deadlineMs = safeCounter(message.deadlineMs, 'deadline_ms') || deadlineMsDefault
    const due = this.#env.clock.monotonicMs() + deadlineMs
    const queue = message.copy || message.combine ? this.#copies : this.#queueOf(message)
    if (!queue.add(() => this.#run(order, message, due))) {
      const full = new StoreError(
        'OVERLOADED',
        `order ${order}: ${queueMax} similar orders are already queued on this node`,
      )
      this.#answer(order, 0, full)
    }
  }

  #queueOf(message: MetaOrder): OrderQueue {
    const named = bodyOf(message)?.disk ?? 0
    const disk = this.#disks.find(named) === undefined ? 0 : named
    const queue = this.#others.get(disk) ?? new OrderQueue(othersAtOnce, this.#env.clock)
    this.#others.set(disk, queue)
    return queue
  }

  /** Cancels everything, when the stream ends. */
  stop(): void {
    this.#copies.clear()
    for (const queue of this.#others.values()) queue.clear()
    this.#over.abort()
    this.#streams.close()
  }

  async #run(order: number, message: MetaOrder, due: number): Promise<void> {
    if (this.#over.signal.aborted) return
    const stop = new LightSignal()
    const abort = (): void => stop.abort(tooLate())
    const unlisten = onAbort(this.#over.signal, abort)
    const leftMs = due - this.#env.clock.monotonicMs()
    // Abort now if it expired in the queue: the timer would let it start first.
    if (leftMs <= 0) abort()
    const timer = this.#env.clock.after(Math.max(0, leftMs), abort)
    let slot: DiskSlot | undefined
    try {
      slot = this.#slotOf(message)
      const outcome = await this.#carryOut(order, message, slot, stop.signal)
      if (outcome !== undefined) this.#answer(order, slot.generation, undefined, outcome)
    } catch (error) {
      this.#answer(order, slot?.generation ?? 0, asStoreError(error, `order ${order}`))
    } finally {
      timer.cancel()
      unlisten()
    }
  }

  #answer(order: number, generation: number, error: StoreError | undefined, outcome: Outcome = {}): void {
    if (this.#over.signal.aborted) return
    this.#replies.result({
      order,
      generation,
      code: error?.code ?? '',
      message: error?.message ?? '',
      ids: [...(outcome.ids ?? [])],
      quarantined: [...(outcome.quarantined ?? [])],
      bytes: outcome.bytes ?? 0,
      source: outcome.source ?? 0,
      digests: [...(outcome.digests ?? [])],
      tree: outcome.tree ?? [],
      digestsUntil: outcome.digestsUntil ?? 0,
      ...(outcome.root === undefined ? {} : { root: outcome.root }),
    })
  }

  #slotOf(message: MetaOrder): DiskSlot {
    const body = bodyOf(message)
    if (!body) throw new StoreError('INCOMPATIBLE_VERSION', 'this node does not support this kind of order')
    const slot = this.#disks.find(safeCounter(body.disk, 'disk'))
    if (slot === undefined) throw new StoreError('NOT_FOUND', `this node has no disk ${body.disk}`)
    if (slot.failed) throw new StoreError('DISK_FAILED', `disk ${body.disk} is out of service`)
    return slot
  }

  async #carryOut(
    order: number,
    message: MetaOrder,
    slot: DiskSlot,
    signal: AbortSignal,
  ): Promise<Outcome | undefined> {
    if (message.reportRange) return this.#reportRange(order, slot, message.reportRange, signal)
    if (message.digestIds) return digestIds(slot, message.digestIds, this.#env.clock, signal)
    if (message.readDigests) return readDigests(slot, message.readDigests)
    if (message.check?.listQuarantined === true) return { ids: [], quarantined: await slot.engine.quarantined() }
    if (message.check) {
      const ids = await slot.engine.missing(chunkIds(message.check.ids), chunkRoots(message.check))
      return { ids, quarantined: await slot.engine.quarantined(ids) }
    }
    if (message.verify) return this.#verify(slot, chunkIds(message.verify.ids), chunkRoots(message.verify), signal)
    if (message.delete) return this.#delete(slot, message.delete, signal)
    if (message.copy) return this.#copy(slot, message.copy, signal)
    if (message.combine) return this.#combine(slot, message.combine, signal)
    if (message.wipe) return { bytes: slot.engine.wipe(message.wipe.request) }
    if (message.scrub) return controlScrub(slot, message.scrub)
    throw new StoreError('INCOMPATIBLE_VERSION', 'this node does not support this kind of order')
  }

  async #reportRange(
    order: number,
    slot: DiskSlot,
    range: holdfast.v1.ReportRange,
    signal: AbortSignal,
  ): Promise<undefined> {
    const to = safeCounter(range.to, 'to')
    let from = safeCounter(range.from, 'from')
    for (;;) {
      const page = await slot.engine.list(from, to, limits.reportPageMax)
      checkTime(signal)
      const until = from >= to ? to : page.until
      const more = this.#replies.report({ order, disk: slot.number ?? 0, ids: page.ids, until })
      if (until >= to) return undefined
      from = until
      if (!more) await this.#replies.drained()
      checkTime(signal)
    }
  }

  async #verify(
    slot: DiskSlot,
    ids: readonly ChunkId[],
    roots: readonly Uint8Array[],
    signal: AbortSignal,
  ): Promise<Outcome> {
    const broken: ChunkId[] = []
    for (const [i, id] of ids.entries()) {
      checkTime(signal)
      if ((await slot.engine.verify(id, roots[i])) !== 'intact') broken.push(id)
    }
    return { ids: broken }
  }

  async #delete(slot: DiskSlot, order: holdfast.v1.Delete, signal: AbortSignal): Promise<Outcome> {
    if (order.generation !== slot.generation) {
      throw new StoreError(
        'FENCED',
        `delete on disk ${order.disk}: ordered for generation ${order.generation}, it is ${slot.generation}`,
      )
    }
    const ids = chunkIds(order.ids)
    // After the deadline, the leader may have copied the chunks here again.
    checkTime(signal)
    const under = new Set(ids)
    slot.deleting.add(under)
    try {
      return { ids: await slot.engine.delete(ids) }
    } finally {
      slot.deleting.delete(under)
    }
  }

  async #copy(slot: DiskSlot, order: holdfast.v1.Copy, signal: AbortSignal): Promise<Outcome> {
    const copy = {
      chunk: safeCounter(order.chunk, 'chunk'),
      length: safeCounter(order.length, 'length', limits.chunkBytesMax),
      root: exactBytes(order.root, 'root', 8).slice(),
      sources: copySourcesOf(order.sources),
      replace: order.replace,
      freesSpace: order.freesSpace,
    }
    checkNotDeleting(slot, copy.chunk)
    const parts = { env: this.#env, engine: slot.engine, streams: this.#streams }
    const { bytes, source, without } = await copyChunk(parts, copy, signal)
    this.#replies.copied(slot, copy.chunk, signal.aborted)
    return { bytes, source, ids: without }
  }

  async #combine(slot: DiskSlot, message: holdfast.v1.Combine, signal: AbortSignal): Promise<Outcome> {
    const order = combineOrderOf(message)
    if (order.purpose === 'proof') return this.#combiner.run(slot.engine, order, signal)
    checkNotDeleting(slot, order.target.chunk)
    const done = await this.#combiner.run(slot.engine, order, signal)
    this.#replies.copied(slot, order.target.chunk, signal.aborted)
    return done
  }
}

/** A delete that its leader has abandoned may still be running on a slow disk. */
function checkNotDeleting(slot: DiskSlot, chunk: ChunkId): void {
  if ([...slot.deleting].some((ids) => ids.has(chunk))) {
    throw new StoreError('OVERLOADED', `copy chunk ${chunk}: an older copy is still being deleted here`)
  }
}

/** The command's body; undefined if this node does not know its kind. */
function bodyOf(message: MetaOrder): { readonly disk: DiskNumber } | null | undefined {
  const { reportRange, digestIds: digest, check, copy, combine, verify, scrub, readDigests: tree, wipe } = message
  return reportRange ?? digest ?? check ?? copy ?? combine ?? verify ?? message.delete ?? scrub ?? tree ?? wipe
}

/** Digests of the non-empty spans from `order.from` on, as many as fit one reply. */
async function digestIds(
  slot: DiskSlot,
  order: holdfast.v1.DigestIds,
  clock: Clock,
  signal: AbortSignal,
): Promise<Outcome> {
  const digester = new SpanDigester()
  const digests: SpanDigest[] = []
  let from = safeCounter(order.from, 'from')
  let ids = 0
  const { engine } = slot
  const { checkedGeneration } = order
  if (checkedGeneration > 0) slot.checked = { checkedGeneration, checkedUntil: from }
  const dueMs = clock.monotonicMs() + digestMs
  while (from < Number.MAX_SAFE_INTEGER) {
    const page = await engine.list(from, Number.MAX_SAFE_INTEGER, limits.reportPageMax)
    checkTime(signal)
    for (const id of page.ids) {
      const ended = digester.add(id)
      if (ended === undefined) continue
      ids += ended.ids
      if (digests.push(ended) === limits.reportPageMax || ids >= digestedMax)
        return { digests, digestsUntil: id - (id % leaseSpan) }
    }
    from = page.until
    const open = from < Number.MAX_SAFE_INTEGER && clock.monotonicMs() >= dueMs ? digester.end() : undefined
    if (open === undefined) continue
    if (digests.length > 0) return { digests, digestsUntil: open.from }
    // Even one span takes too long. A digest that matches nothing makes the leader list it page by page.
    return { digests: [{ from: open.from, ids: 0, crc: 0 }], digestsUntil: open.from + leaseSpan }
  }
  const last = digester.end()
  return { digests: last === undefined ? digests : [...digests, last] }
}

async function readDigests(slot: DiskSlot, order: holdfast.v1.ReadDigests): Promise<Outcome> {
  const level = safeCounter(order.level, 'level', topLevel)
  const to = safeCounter(order.to, 'to', spansEnd(level))
  const range = { level, from: safeCounter(order.from, 'from', to), to }
  const { checkedGeneration } = order
  const checkedUntil = safeCounter(order.checkedUntil, 'checked_until')
  if (checkedGeneration > 0) slot.checked = { checkedGeneration, checkedUntil }
  const page = await slot.engine.digests(range, chunkIds(order.without))
  if (page === undefined)
    throw new StoreError('CONDITION_FAILED', `disk ${order.disk} has no valid digests: list its chunks`)
  return { tree: [...page.digests].map(([span, digest]) => ({ span, ...digest })), digestsUntil: page.until }
}

function controlScrub({ engine }: DiskSlot, { action }: holdfast.v1.Scrub): Outcome {
  if (action === 'start') engine.startScrub()
  else if (action === 'pause') engine.pauseScrub()
  else if (action === 'resume') engine.resumeScrub()
  else throw new StoreError('INCOMPATIBLE_VERSION', `this node cannot ${JSON.stringify(action.slice(0, 20))} its scrub`)
  return {}
}

function chunkIds(ids: readonly number[]): ChunkId[] {
  if (ids.length > limits.reportPageMax) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `an order names ${ids.length} chunks: at most ${limits.reportPageMax} are allowed`,
    )
  }
  return ids.map((id) => safeCounter(id, 'ids'))
}

/** Roots in id order, where an empty root matches any. The list is empty if the leader compares none. */
function chunkRoots({
  ids,
  roots,
}: {
  readonly ids: readonly number[]
  readonly roots: readonly Uint8Array[]
}): Uint8Array[] {
  if (roots.length !== 0 && roots.length !== ids.length) {
    throw new StoreError('INVALID_ARGUMENT', `an order names ${ids.length} chunks and ${roots.length} roots`)
  }
  return roots.map((root) => (root.length === 0 ? root : exactBytes(root, 'roots', 8)))
}

function checkTime(signal: AbortSignal): void {
  if (signal.aborted) throw tooLate()
}

function tooLate(): StoreError {
  return new StoreError('TIMEOUT', "not done before the order's deadline")
}
