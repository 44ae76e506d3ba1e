/**
 * An independent client that polls a cluster during a drill, to cross-check the drill's report.
 *
 * It only sees that something changed between two answered polls, so it reports spans. The true time is inside the span,
 * however busy the machine is.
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

export interface Look extends Span {
  /** Undefined: no answer in time. */
  readonly status: ClusterStatus | undefined
}

type Sign = (status: ClusterStatus | undefined) => boolean

function isAnswered({ status }: Look): boolean {
  return status !== undefined
}

/** The span in which `sign` first appeared after `sinceMs`. A poll that timed out does not show that it was absent. */
export function firstSpan(looks: readonly Look[], sinceMs: number, sign: Sign): Span {
  const at = looks.findIndex((look) => look.toMs > sinceMs && sign(look.status))
  const look = looks[at]
  if (look === undefined) throw new Error('the onlooker has not seen it')
  return { fromMs: Math.max(sinceMs, looks.slice(0, at).findLast(isAnswered)?.fromMs ?? sinceMs), toMs: look.toMs }
}

/** The span from the last poll that showed `sign` to the next one that was answered. */
export function lastSpan(looks: readonly Look[], sign: Sign): Span {
  const at = looks.findLastIndex((look) => sign(look.status))
  const [look, next] = [looks[at], looks.slice(at + 1).find(isAnswered)]
  if (look === undefined || next === undefined) throw new Error('the onlooker has not seen it, or not its end')
  return { fromMs: look.fromMs, toMs: next.toMs }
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

  /** `timeoutMs` is that of each poll. */
  static async start(meta: readonly string[], timeoutMs: number): Promise<Observer> {
    const onlooker = new Observer(await connect({ meta: [...meta], retryMs: 60_000 }))
    await onlooker.#store.buckets.create(bucket).catch(() => undefined)
    const lanes = Array.from({ length: putters }, (_, lane) => onlooker.#put(lane))
    onlooker.#work = Promise.all([onlooker.#look(timeoutMs), ...lanes])
    return onlooker
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#work
    await this.#store.close()
  }

  async #look(timeoutMs: number): Promise<void> {
    while (!this.#stopped) {
      const fromMs = Date.now()
      const status = await this.#store.admin.status({ timeoutMs }).catch(() => undefined)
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

  first(sinceMs: number, sign: Sign): Span {
    return firstSpan(this.#looks, sinceMs, sign)
  }

  last(sign: Sign): Span {
    return lastSpan(this.#looks, sign)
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
