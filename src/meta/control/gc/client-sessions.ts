/**
 * Expires client sessions through the log (docs/RULES.md, rule 14).
 *
 * Calls extend a session without notifying this controller, so they cost nothing here. A session is checked at its last
 * known expiry, and is then either expired or rescheduled.
 */

import { IndexedHeap } from '../../../base/heap.ts'
import { sessionsForgottenMax } from '../../../core/meta/sessions.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'

const pageSessions = 1024
const firstId = '0'.repeat(32)
/** Retry delay for a session that survived its expiry command. */
const retryMs = 1000

export class ClientSessions {
  readonly #context: LeaderContext
  /** Ordered by last known expiry, in wall time. */
  readonly #ends = new IndexedHeap<string, number>((a, b) => a - b)
  readonly #worker: Worker
  readonly #alarm: Alarm

  constructor(context: LeaderContext) {
    this.#context = context
    this.#worker = new Worker(context, 'forget client sessions', () => this.#forget())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
  }

  async load(): Promise<void> {
    let from: string | undefined = firstId
    while (from !== undefined) {
      const page = await this.#context.queries.sessions(from, pageSessions)
      for (const { id, record } of page) if (!this.#ends.has(id)) this.#ends.set(id, record.expiresMs)
      const last = page.at(-1)
      if (last === undefined || page.length < pageSessions) break
      from = after(last.id)
    }
    this.#schedule()
  }

  /** A committed entry opened or ended the session. */
  changed(id: string, open: boolean, expiresMs: number): void {
    if (open) this.#ends.set(id, expiresMs)
    else this.#ends.delete(id)
    this.#schedule()
  }

  #schedule(): void {
    const first = this.#ends.peek()
    this.#alarm.set(first === undefined ? undefined : this.#context.fromWallMs(first.value) + 1)
  }

  async #forget(): Promise<void> {
    for (;;) {
      this.#worker.progressed()
      const over = await this.#due()
      if (over.length === 0) break
      await this.#context.propose({ kind: 'expireSessions', sessions: over })
      this.#context.log.debug('client sessions forgotten', { sessions: over.length })
    }
    this.#schedule()
  }

  /** Returns a batch of expired sessions, and reschedules those that were extended. */
  async #due(): Promise<string[]> {
    const nowMs = this.#context.env.clock.wallMs()
    const over: string[] = []
    while (over.length < sessionsForgottenMax) {
      const first = this.#ends.peek()
      if (first === undefined || first.value > nowMs) break
      const record = await this.#context.queries.session(first.key)
      if (record === undefined) this.#ends.delete(first.key)
      else if (record.expiresMs > nowMs) this.#ends.set(first.key, record.expiresMs)
      else {
        // A last-moment call may still extend it, so keep it until the entry is applied.
        this.#ends.set(first.key, nowMs + retryMs)
        over.push(first.key)
      }
    }
    return over
  }
}

/** The next possible id. Undefined after the last. */
function after(id: string): string | undefined {
  const next = (BigInt(`0x${id}`) + 1n).toString(16).padStart(32, '0')
  return next.length > 32 ? undefined : next
}
