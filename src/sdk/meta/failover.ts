/** A client's search for the leader (wire/leader-search.ts). It runs beside the retries of the calls, and cuts their waits short. */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import type { TimerClock } from '../../base/async/pause-aware-clock.ts'
import type { Env } from '../../ports/env.ts'
import { askOnce, type LeaderAnswer, LeaderSearch } from '../../wire/leader-search.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods } from '../../wire/methods.ts'
import type { MemberAddresses } from './member-addresses.ts'

/** The search ends this long after the last sign of a waiting call. Attempts and their delays are shorter. */
const lingerMs = 3000

/** A node that cannot check credentials, such as a witness, answers with a redirect. */
function answerOf(reply: holdfast.v1.MetaReply | undefined): LeaderAnswer | undefined {
  if (reply?.error?.code === 'NOT_LEADER') return { isLeader: false, fence: 0, leader: reply.error.leader }
  return reply?.body === 'findLeader' ? (reply.findLeader ?? undefined) : undefined
}

export class Failover {
  readonly #env: Env
  readonly #members: MemberAddresses
  readonly #search: LeaderSearch
  readonly #sleepers = new Set<() => void>()
  #untilMs = 0
  /** Of the leader that was found last. */
  #fence = 0

  /** `found` gets the leader's address, and whether it was unreachable earlier in the search. */
  constructor(env: Env, members: MemberAddresses, found: (address: string, hasFailed: boolean) => void) {
    this.#members = members
    this.#env = env
    this.#search = new LeaderSearch(env.clock, {
      ask: (address, unreachableFence, done) =>
        askOnce(
          env.clock,
          // These short streams share a connection, so that polling costs no handshakes.
          env.net.open(address, { ...metaMethods.session, frequent: false }),
          { call: 1, findLeader: { unreachableFence } },
          (reply) => {
            if (env.clock.monotonicMs() > this.#untilMs + allowanceMs(env.clock)) this.stop()
            else done(members.isForeign(reply?.clusterId ?? '') ? undefined : answerOf(reply))
          },
        ),
      found: (address, fence) => {
        const hasFailed = this.#search.hasFailed(address)
        this.stop()
        found(address, hasFailed)
        // Calls that fail although the same leader answers keep their backoff.
        if (hasFailed || fence !== this.#fence) for (const wake of this.#sleepers) wake()
        this.#fence = fence
      },
    })
  }

  /** Asks the learned addresses too. */
  search(addresses: readonly string[]): void {
    this.#untilMs = this.#env.clock.monotonicMs() + lingerMs
    this.#search.start([...addresses, ...this.#members.learned])
  }

  stop(): void {
    this.#search.stop()
  }

  /** Resolves after the delay, when the leader is found, or when the signal aborts. */
  sleep(clock: TimerClock, delayMs: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#sleepers.delete(wake)
        timer.cancel()
        stopListening()
        resolve()
      }
      const timer = clock.after(delayMs, wake)
      const stopListening = onAbort(signal, wake)
      this.#sleepers.add(wake)
    })
  }
}
