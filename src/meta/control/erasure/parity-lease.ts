/**
 * The leader's own writer lease, which gives ids to parity chunks (docs/RULES.md, rule 1).
 *
 * Parity that was never sealed has no record, and is swept only after its lease has expired. So a lease is given up
 * after a failure, when conversion is idle, and at a fixed age. The lease of a deposed leader lapses by itself.
 */

import { StoreError } from '../../../model/errors.ts'
import type { ChunkId, LeaseId } from '../../../model/ids.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'

const ttlMs = 30_000
const renewMs = ttlMs / 3
/** Each expiry makes every disk list the lease's ids, so short pauses keep the lease. */
const idleMs = 2000
const ageMaxMs = 600_000

interface Held {
  readonly id: LeaseId
  readonly end: ChunkId
  readonly grantedMs: number
  next: ChunkId
  /** Conversions that have ids of this lease. */
  users: number
}

export interface ParityIds {
  readonly lease: LeaseId
  readonly ids: readonly ChunkId[]
  /** Must be called once, when no command that names the ids is in flight. */
  release(isSealed: boolean): void
}

export class ParityLease {
  readonly #context: LeaderContext
  readonly #open = new Set<Held>()
  readonly #renewal: Alarm
  readonly #idle: Alarm
  /** The lease that new ids come from. The other open ones only wait for their users. */
  #current: Held | undefined
  #granting: Promise<void> | undefined

  constructor(context: LeaderContext) {
    this.#context = context
    this.#renewal = new Alarm(context, () => context.run('renew the lease for parity', () => this.#renew()))
    this.#idle = new Alarm(context, () => {
      if (this.#current?.users === 0) this.#retire(this.#current)
    })
  }

  async take(count: number): Promise<ParityIds> {
    for (;;) {
      const held = this.#current
      if (held === undefined) await (this.#granting ??= this.#grant().finally(() => (this.#granting = undefined)))
      else if (held.next + count > held.end || held.grantedMs + ageMaxMs < this.#context.nowMs()) this.#retire(held)
      else {
        held.users++
        const ids = Array.from({ length: count }, () => held.next++)
        return { lease: held.id, ids, release: (isSealed) => this.#release(held, isSealed) }
      }
    }
  }

  async #grant(): Promise<void> {
    const reply = await this.#context.propose({ kind: 'grantLease', ttlMs })
    if (!reply.ok) throw new StoreError(reply.code, reply.message)
    if (reply.kind !== 'lease') throw new StoreError('INTERNAL', 'the request for a lease got another reply')
    const nowMs = this.#context.nowMs()
    this.#current = { id: reply.id, end: reply.id + reply.count, grantedMs: nowMs, next: reply.id, users: 0 }
    this.#open.add(this.#current)
    this.#renewal.setEarlier(nowMs + renewMs)
  }

  #release(held: Held, isSealed: boolean): void {
    held.users--
    if (!isSealed || held !== this.#current) this.#retire(held)
    else this.#idle.set(this.#context.nowMs() + idleMs)
  }

  #retire(held: Held): void {
    if (held === this.#current) this.#current = undefined
    if (held.users > 0 || !this.#open.delete(held)) return
    if (this.#open.size === 0) this.#renewal.set(undefined)
    this.#context.run('give up the lease for parity', async () => {
      await this.#context.propose({ kind: 'expireLease', id: held.id })
    })
  }

  async #renew(): Promise<void> {
    this.#renewal.set(this.#context.nowMs() + renewMs)
    for (const held of this.#open) {
      const reply = await this.#context.propose({ kind: 'renewLease', id: held.id, ttlMs })
      if (!reply.ok) this.#retire(held)
    }
  }
}
