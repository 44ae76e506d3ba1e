/**
 * Follower reads: `connect({ reads: 'any' })` spreads metadata reads over all meta nodes.
 *
 * They stay linearizable, because a follower gets a read index from the leader and answers after applying it. Each read
 * goes to the less busy of two random nodes. After a retryable failure it goes to the leader, and the node is avoided
 * for a while. There is at most one stream per address, opened on first use.
 */

import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { SessionCall } from '../../wire/methods.ts'
import type { MetaCaller, MetaCallOptions, MetaReplyOf, MetaRequestOf } from './calls.ts'
import { askLink, type Link } from './link.ts'
import { type MetaClient, isRetryable } from './session.ts'
import { abortReason } from '../call/scope.ts'

/** Beyond this, asking the leader is faster. */
const attemptTimeoutMs = 1_000
const avoidMs = 5_000

interface Reader {
  readonly address: string
  link: Link | undefined
  avoidUntilMs: number
}

export class FollowerReadClient implements MetaCaller {
  readonly #env: Env
  readonly #leader: MetaClient
  readonly #readers: readonly Reader[]
  #closed = false

  constructor(env: Env, leader: MetaClient, addresses: readonly string[]) {
    this.#env = env
    this.#leader = leader
    this.#readers = [...new Set(addresses)].map((address) => ({
      address,
      link: undefined,
      avoidUntilMs: Number.NEGATIVE_INFINITY,
    }))
  }

  async call<K extends SessionCall>(
    kind: K,
    request: MetaRequestOf<K>,
    options: MetaCallOptions<K>,
  ): Promise<MetaReplyOf<K>> {
    const { signal, trace, onUnconfirmed } = options
    await this.#leader.checked(signal)
    const reader = this.#choose()
    if (reader === undefined || this.#leader.refusal() !== undefined) return this.#leader.call(kind, request, options)
    try {
      const reply = await askLink(this.#linkOf(reader), kind, request, {
        signal,
        timeoutMs: attemptTimeoutMs,
        trace,
        onUnconfirmed,
      })
      const refusal = this.#leader.refusal()
      if (refusal !== undefined) throw refusal
      return reply
    } catch (error) {
      if (signal.aborted) throw abortReason(signal)
      const failure = asStoreError(error, kind)
      // The leader's client can renew a temporary key.
      if (failure.code === 'UNAUTHENTICATED' && this.#leader.renewsKey) return this.#leader.call(kind, request, options)
      if (!isRetryable(failure.code)) throw failure
      this.#avoid(reader, failure)
      return this.#leader.call(kind, request, options)
    }
  }

  #choose(): Reader | undefined {
    if (this.#closed) return undefined
    const nowMs = this.#env.clock.monotonicMs()
    const rested = this.#readers.filter((reader) => reader.avoidUntilMs <= nowMs)
    const first = Math.floor(this.#env.entropy.unit() * rested.length)
    const second = (first + 1 + Math.floor(this.#env.entropy.unit() * (rested.length - 1))) % rested.length
    const [one, other] = [rested[first], rested[second]]
    if (one === undefined || other === undefined) return one
    return (other.link?.waiting ?? 0) < (one.link?.waiting ?? 0) ? other : one
  }

  #linkOf(reader: Reader): Link {
    if (reader.link?.closed === true || reader.link?.hasOldCertificate === true) {
      reader.link.retire()
      reader.link = undefined
    }
    reader.link ??= this.#leader.openLink(reader.address)
    return reader.link
  }

  #avoid(reader: Reader, why: StoreError): void {
    reader.avoidUntilMs = this.#env.clock.monotonicMs() + avoidMs
    if (why.code === 'TIMEOUT' || why.code === 'UNAVAILABLE') {
      reader.link?.retire()
      reader.link = undefined
    }
    this.#env.log.debug('reads leave a meta node alone for a while', { address: reader.address, code: why.code })
  }

  close(): void {
    this.#closed = true
    for (const { link } of this.#readers) link?.destroy()
  }
}
