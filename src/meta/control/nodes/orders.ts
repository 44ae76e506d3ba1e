/**
 * The leader's end of a storage node's stream: sends commands ("orders") and matches their results.
 *
 * Each command carries the fencing token, a number unique in the term, and a deadline. The leader waits longer than
 * that deadline, so it never abandons a command that the node may still run. Results match only on the same stream.
 * The stream is never paused, because heartbeats and replies that a page's consumer needs arrive behind report pages.
 * `ordersMax` limits outstanding commands and `pagesMax` unprocessed pages instead.
 */

import type { SpanDigest } from '../../../core/repair/span-digest.ts'
import { isErrorCode, StoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, leaseSpan, type NodeId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { Duplex } from '../../../ports/net.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export type NodeStream = Duplex<holdfast.v1.MetaOrder.$Properties, holdfast.v1.NodeMessage>
export type OrderBody = Pick<
  holdfast.v1.MetaOrder.$Properties,
  'check' | 'copy' | 'combine' | 'verify' | 'delete' | 'scrub' | 'digestIds' | 'readDigests' | 'wipe'
>

export interface OrderDone {
  /** The disk generation under which the node produced the result. */
  readonly generation: number
  readonly ids: readonly ChunkId[]
  /** The subset of `ids` that is missing because it is quarantined. */
  readonly quarantined: readonly ChunkId[]
  readonly bytes: number
  /** The source disk of a copy. 0: none, or an older node did not report it. */
  readonly source: DiskNumber
  /** The root of the member that a combine stored. Otherwise empty. */
  readonly root: Uint8Array
  readonly digests: readonly SpanDigest[]
  readonly tree: readonly holdfast.v1.TreeDigest[]
  /** The span to ask for next; 0: there are no more. */
  readonly digestsUntil: ChunkId
}

/** All chunk ids that the disk holds in [from, until). */
export interface ReportPage {
  readonly from: ChunkId
  readonly until: ChunkId
  readonly ids: readonly ChunkId[]
}

/** The progress made by one report command. */
interface ReportPart {
  readonly until: ChunkId
  readonly ids: number
  /** Pages beyond `pagesMax` were dropped. */
  readonly cut: boolean
}

interface Outstanding {
  readonly timer: Timer
  done(result: OrderDone): void
  page(report: holdfast.v1.RangeReport): void
  fail(error: StoreError): void
}

const ordersMax = 256
/** Enough for all ids of one lease. */
const pagesMax = 16
/** Target number of ids per report command. */
const partIds = (pagesMax / 2) * limits.reportPageMax
const spanGrowthMax = 1024

export class Orders {
  readonly node: NodeId
  readonly #context: LeaderContext
  readonly #stream: NodeStream
  readonly #nextOrder: () => number
  readonly #outstanding = new Map<number, Outstanding>()
  #closed: StoreError | undefined

  constructor(context: LeaderContext, node: NodeId, stream: NodeStream, nextOrder: () => number) {
    this.node = node
    this.#context = context
    this.#stream = stream
    this.#nextOrder = nextOrder
  }

  /**
   * Sends one command. Rejects with the node's error, TIMEOUT, OVERLOADED if too many are outstanding, or UNAVAILABLE
   * if the stream closed (the command may have run).
   */
  send(body: OrderBody, deadlineMs: number): Promise<OrderDone> {
    return new Promise((resolve, reject) => {
      const page = (): void => undefined
      this.#send(body, deadlineMs, { done: resolve, page, fail: reject })
    })
  }

  /**
   * Lists the ids that a disk holds in [from, to), passing pages to `take` in order, one at a time. Requests parts
   * estimated to fit `pagesMax`; excess pages are dropped and requested again. `deadlineMs` applies to each part.
   */
  async report(
    disk: DiskNumber,
    from: ChunkId,
    to: ChunkId,
    deadlineMs: number,
    take: (page: ReportPage) => Promise<void>,
  ): Promise<void> {
    let cursor = from
    let span = leaseSpan
    while (cursor < to) {
      const part = await this.#reportPart(disk, cursor, to - cursor > span ? cursor + span : to, deadlineMs, take)
      cursor = part.until
      span = part.cut ? leaseSpan : nextSpan(span, part.ids)
    }
  }

  #reportPart(
    disk: DiskNumber,
    from: ChunkId,
    to: ChunkId,
    deadlineMs: number,
    take: (page: ReportPage) => Promise<void>,
  ): Promise<ReportPart> {
    return new Promise((resolve, reject) => {
      let order = 0
      let cursor = from
      let waiting = 0
      let ids = 0
      let cut = false
      let taken: Promise<void> = Promise.resolve()
      order = this.#send({ reportRange: { disk, from, to } }, deadlineMs, {
        done: () => reject(new StoreError('INTERNAL', `report of disk ${disk}: node ${this.node} ended it early`)),
        fail: reject,
        page: (report) => {
          const page = pageOf(report, cursor, to)
          if (page === undefined) {
            this.close(new StoreError('INVALID_ARGUMENT', `report of disk ${disk}: the page is out of order`))
            return
          }
          if (waiting === pagesMax) {
            cut = true
            this.#take(order)
            return
          }
          waiting++
          ids += page.ids.length
          cursor = page.until
          if (cursor >= to) this.#take(order)
          taken = taken
            .then(() => take(page))
            .then(() => {
              waiting--
              if (waiting === 0 && (cut || cursor >= to)) resolve({ until: cursor, ids, cut })
            })
          taken.catch((error: unknown) => {
            this.#take(order)
            reject(error)
          })
        },
      })
    })
  }

  onResult(result: holdfast.v1.OrderResult): void {
    const waiting = this.#take(result.order)
    if (waiting === undefined) return
    if (result.code !== '') {
      const code = isErrorCode(result.code) ? result.code : 'INTERNAL'
      waiting.fail(new StoreError(code, result.message === '' ? `node ${this.node} failed a command` : result.message))
      return
    }
    const { generation, ids, quarantined, bytes, source, digests, digestsUntil } = result
    const lists = { ids: [...ids], quarantined: [...quarantined], digests: [...digests], tree: result.tree }
    waiting.done({ generation, ...lists, bytes, source, root: Uint8Array.from(result.root), digestsUntil })
  }

  onReport(report: holdfast.v1.RangeReport): void {
    this.#outstanding.get(report.order)?.page(report)
  }

  /** Ends the stream; every outstanding order rejects. */
  close(error: StoreError): void {
    if (this.#closed !== undefined) return
    this.gone(error)
    this.#stream.destroy(error)
  }

  /** The stream is gone; every outstanding order rejects. */
  gone(error: StoreError): void {
    if (this.#closed !== undefined) return
    this.#closed = new StoreError('UNAVAILABLE', `node ${this.node} is not attached: ${error.message}`)
    for (const order of this.#outstanding.keys()) this.#take(order)?.fail(this.#closed)
  }

  #take(order: number): Outstanding | undefined {
    const waiting = this.#outstanding.get(order)
    this.#outstanding.delete(order)
    waiting?.timer.cancel()
    return waiting
  }

  /** Returns the command's number, or 0 if it was rejected. */
  #send(
    body: Omit<holdfast.v1.MetaOrder.$Properties, 'body'>,
    deadlineMs: number,
    waiting: Omit<Outstanding, 'timer'>,
  ): number {
    if (this.#closed !== undefined) {
      waiting.fail(this.#closed)
      return 0
    }
    if (this.#outstanding.size >= ordersMax) {
      waiting.fail(new StoreError('OVERLOADED', `node ${this.node} already has ${ordersMax} outstanding commands`))
      return 0
    }
    const order = this.#nextOrder()
    const timer = this.#context.after(deadlineMs * 1.5 + 1000, () => {
      this.#take(order)?.fail(new StoreError('TIMEOUT', `node ${this.node} did not answer a command in time`))
    })
    // The spreads come last: V8 makes a new object shape each time a field is added after one.
    this.#outstanding.set(order, { timer, ...waiting })
    this.#stream.send({ order, term: this.#context.fence, deadlineMs, ...body })
    return order
  }
}

/** The size of the next id range, given that the last `span` contained `ids` chunks. */
function nextSpan(span: number, ids: number): number {
  const growth = Math.min(spanGrowthMax, partIds / Math.max(1, ids))
  return Math.min(Math.max(leaseSpan, Math.floor(span * growth)), Number.MAX_SAFE_INTEGER)
}

/** Undefined if the page does not continue the previous one, or its ids are unsorted or out of range. */
function pageOf(report: holdfast.v1.RangeReport, from: ChunkId, to: ChunkId): ReportPage | undefined {
  if (report.ids.length > limits.reportPageMax || report.until <= from || report.until > to) return undefined
  let last = from - 1
  for (const id of report.ids) {
    if (!Number.isSafeInteger(id) || id <= last || id >= report.until) return undefined
    last = id
  }
  return { from, until: report.until, ids: [...report.ids] }
}
