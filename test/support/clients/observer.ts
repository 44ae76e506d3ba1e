/**
 * A client of its own that looks at a cluster while a drill runs: what the drill reports is compared with what it saw.
 *
 * It cannot see the moment of anything, only that it was not yet so at one look and so at the next: what it says is a span, and
 * the truth lies in it, however busy the machine is.
 */

import { connect } from '../../../src/main/index.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { content } from '../content.ts'

const bucket = 'onlooker'
const putters = 3
const secondMs = 1000

/** Times on the wall clock. */
export interface Span {
  readonly fromMs: number
  readonly toMs: number
}

interface Look extends Span {
  /** Undefined: no answer in time. */
  readonly status: ClusterStatus | undefined
}

export class Onlooker {
  readonly #store: Store
  readonly #looks: Look[] = []
  readonly #puts: Span[] = []
  #stopped = false
  #work: Promise<unknown> = Promise.resolve()

  private constructor(store: Store) {
    this.#store = store
  }

  static async start(meta: readonly string[]): Promise<Onlooker> {
    const onlooker = new Onlooker(await connect({ meta: [...meta], retryMs: 60_000 }))
    await onlooker.#store.buckets.create(bucket).catch(() => undefined)
    const lanes = Array.from({ length: putters }, (_, lane) => onlooker.#put(lane))
    onlooker.#work = Promise.all([onlooker.#look(), ...lanes])
    return onlooker
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#work
    await this.#store.close()
  }

  async #look(): Promise<void> {
    while (!this.#stopped) {
      const fromMs = Date.now()
      const status = await this.#store.admin.status({ timeoutMs: 500 }).catch(() => undefined)
      this.#looks.push({ fromMs, toMs: Date.now(), status })
      await new Promise((done) => setTimeout(done, 50))
    }
  }

  async #put(lane: number): Promise<void> {
    for (let i = 0; !this.#stopped; i++) {
      const fromMs = Date.now()
      await this.#store.put(bucket, `${lane}/${i % 50}`, content(i + 1, 2000), { timeoutMs: 60_000 })
      this.#puts.push({ fromMs, toMs: Date.now() })
      await new Promise((done) => setTimeout(done, 20))
    }
  }

  /** When `sign` was first to be seen after `sinceMs`; fails when it never was. */
  first(sinceMs: number, sign: (status: ClusterStatus | undefined) => boolean): Span {
    const at = this.#looks.findIndex((look) => look.toMs > sinceMs && sign(look.status))
    const look = this.#looks[at]
    if (look === undefined) throw new Error('the onlooker has not seen it')
    return { fromMs: Math.max(sinceMs, this.#looks[at - 1]?.fromMs ?? sinceMs), toMs: look.toMs }
  }

  /** When `sign` was seen last, up to when it was gone. */
  last(sign: (status: ClusterStatus | undefined) => boolean): Span {
    const at = this.#looks.findLastIndex((look) => sign(look.status))
    const [look, next] = [this.#looks[at], this.#looks[at + 1]]
    if (look === undefined || next === undefined) throw new Error('the onlooker has not seen it, or not its end')
    return { fromMs: look.fromMs, toMs: next.toMs }
  }

  /**
   * Until when its puts were held up by what happened at `sinceMs`: from the end of the last second in which they took far
   * longer than ever before, to that of the last in which they took nearly as long.
   */
  heldUp(sinceMs: number): Span {
    const before = this.#puts.filter(({ toMs }) => toMs <= sinceMs)
    const worstMs = Math.max(...before.map((put) => meanOfSecond(before, put.toMs)))
    const lastOver = (limitMs: number): number => {
      const after = this.#puts.filter(({ toMs }) => toMs > sinceMs)
      return after.findLast((put) => meanOfSecond(after, put.toMs) > limitMs)?.toMs ?? sinceMs
    }
    return { fromMs: lastOver(8 * worstMs), toMs: lastOver(worstMs / 4) }
  }
}

/** Mean time of the puts that ended in the second up to `endMs`. */
function meanOfSecond(puts: readonly Span[], endMs: number): number {
  const ended = puts.filter(({ toMs }) => toMs > endMs - secondMs && toMs <= endMs)
  return ended.reduce((sum, { fromMs, toMs }) => sum + toMs - fromMs, 0) / ended.length
}
