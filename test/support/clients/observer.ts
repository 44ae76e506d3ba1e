/**
 * An independent client that polls a cluster during a drill, to cross-check the drill's report.
 *
 * It only sees that something changed between two polls, so it reports spans. The true time is inside the span, however
 * busy the machine is.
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

export class Observer {
  readonly #store: Store
  readonly #looks: Look[] = []
  readonly #puts: Span[] = []
  #stopped = false
  #work: Promise<unknown> = Promise.resolve()

  private constructor(store: Store) {
    this.#store = store
  }

  static async start(meta: readonly string[]): Promise<Observer> {
    const onlooker = new Observer(await connect({ meta: [...meta], retryMs: 60_000 }))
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

  /** The span in which `sign` first appeared after `sinceMs`. Throws if it never did. */
  first(sinceMs: number, sign: (status: ClusterStatus | undefined) => boolean): Span {
    const at = this.#looks.findIndex((look) => look.toMs > sinceMs && sign(look.status))
    const look = this.#looks[at]
    if (look === undefined) throw new Error('the onlooker has not seen it')
    return { fromMs: Math.max(sinceMs, this.#looks[at - 1]?.fromMs ?? sinceMs), toMs: look.toMs }
  }

  /** The span from the last poll that showed `sign` to the next one. */
  last(sign: (status: ClusterStatus | undefined) => boolean): Span {
    const at = this.#looks.findLastIndex((look) => sign(look.status))
    const [look, next] = [this.#looks[at], this.#looks[at + 1]]
    if (look === undefined || next === undefined) throw new Error('the onlooker has not seen it, or not its end')
    return { fromMs: look.fromMs, toMs: next.toMs }
  }

  /**
   * The span in which put latency recovered from the event at `sinceMs`. It starts with the last second of far higher
   * latency than before, and ends with the last second of nearly that latency.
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
