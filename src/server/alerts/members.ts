/** A server's calls to the meta members about alerts. A silent member delays no other. */

import { withTimeout } from '../../base/async/timeout.ts'
import { syncChallenge } from '../../meta/alerts/exchange.ts'
import type { SyncReply, SyncRequest } from '../../model/alerts/sync.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { NetClient } from '../../ports/net.ts'
import { enrollmentMethods } from '../../wire/methods.ts'
import type { AlertEnv, AlertMembership } from './ports.ts'

/** A busy leader may need long for its status. */
const pollTimeoutMs = 30_000
const callTimeoutMs = 4000
/** Without an observation in this time, the leader may have changed. */
const leaderMs = 1000
/** A follower that has restarted gets the records again after this many polls. */
const skippedPollsMax = 4

export class AlertMembers {
  membership: AlertMembership | undefined
  readonly #env: AlertEnv
  readonly #request: () => SyncRequest
  readonly #onReply: (reply: SyncReply) => void
  readonly #polling = new Set<string>()
  /** Why the last call to an address failed. */
  readonly #errors = new Map<string, string>()
  /** The member whose last reply to a poll had an observation. */
  #leader: string | undefined
  /** What the last poll of all members has told them, and the number of polls since. */
  #told = { state: '', skipped: 0 }
  #client: { readonly ca: string; readonly net: NetClient } | undefined

  constructor(env: AlertEnv, request: () => SyncRequest, onReply: (reply: SyncReply) => void) {
    this.#env = env
    this.#request = request
    this.#onReply = onReply
  }

  /** In the same order on every machine. */
  get #addresses(): string[] {
    return (this.membership?.assignment.members ?? []).map(({ address }) => address).sort()
  }

  async #exchange(address: string, more: Partial<SyncRequest>, timeoutMs: number): Promise<SyncReply> {
    if (this.membership === undefined) throw new StoreError('SHUTTING_DOWN', 'the server is stopping')
    const { ca, key } = this.membership.credentials
    if (this.#client?.ca !== ca) {
      this.#client?.net.close().catch(() => undefined)
      this.#client = { ca, net: this.#env.network.connect(ca, this.#env.log) }
    }
    const body = JSON.stringify({ ...this.#request(), ...more })
    const signed = { body, publicKey: key.publicKey, signature: key.sign(syncChallenge(this.#env.crypto, body)) }
    const reply = await this.#client.net.call(address, enrollmentMethods.syncAlerts, signed, { timeoutMs })
    return JSON.parse(reply.body) as SyncReply
  }

  /** Undefined after a failure. */
  async #call(address: string, more: Partial<SyncRequest>, timeoutMs: number): Promise<SyncReply | undefined> {
    try {
      const reply = await this.#exchange(address, more, timeoutMs)
      this.#errors.delete(address)
      this.#onReply(reply)
      return reply
    } catch (error) {
      this.#errors.set(address, asStoreError(error, 'read the status').message.slice(0, 200))
      return undefined
    }
  }

  /** The leader's reply has an observation. While it answers and nothing is new, most polls leave the followers out. */
  poll(): void {
    const addresses = this.#addresses
    for (const address of this.#errors.keys()) if (!addresses.includes(address)) this.#errors.delete(address)
    const leader = this.#leader
    const state = JSON.stringify([addresses, this.#request()])
    const isQuiet = state === this.#told.state && this.#errors.size === 0 && this.#told.skipped++ < skippedPollsMax
    const pollAll = (except?: string): void => {
      this.#told = { state, skipped: 0 }
      for (const address of addresses) if (address !== except) this.#pollOne(address).catch(() => undefined)
    }
    if (!isQuiet || leader === undefined) return pollAll()
    withTimeout(this.#env.clock, leaderMs, this.#pollOne(leader), () => false)
      .then((isObserved) => isObserved || pollAll(leader))
      .catch(() => undefined)
  }

  /** Skips a member that has not answered its last poll. Resolves to true after an observation. */
  async #pollOne(address: string): Promise<boolean> {
    if (this.#polling.has(address)) return false
    this.#polling.add(address)
    const reply = await this.#call(address, { wantsObservation: true }, pollTimeoutMs)
    this.#polling.delete(address)
    if (reply?.observation !== undefined) this.#leader = address
    else if (this.#leader === address) this.#leader = undefined
    return this.#leader === address
  }

  /** `records` replaces those of the usual request. */
  async tellAll(records?: SyncRequest['records']): Promise<void> {
    await Promise.all(
      this.#addresses.map((address) => this.#call(address, { ...(records && { records }) }, callTimeoutMs)),
    )
  }

  /** The first member that answers decides. If none does, a duplicate is better than silence. */
  async lease(target: string): Promise<boolean> {
    for (const address of this.#addresses.filter((one) => !this.#errors.has(one))) {
      const reply = await this.#call(address, { lease: target }, callTimeoutMs)
      if (reply !== undefined) return reply.hasLease
    }
    return true
  }

  /** One phrase for each member that does not answer. */
  problems(): string[] {
    return (this.membership?.assignment.members ?? []).flatMap(({ id, address }) =>
      this.#errors.has(address) ? `meta ${id} does not answer (${this.#errors.get(address)})` : [],
    )
  }

  async close(): Promise<void> {
    this.membership = undefined
    await this.#client?.net.close()
  }
}
