/**
 * Pins a client to one cluster. Otherwise a seed list that mixes two clusters would use whichever answered first.
 *
 * The first cluster id in any reply is permanent. A reply with another id makes every call fail with WRONG_CLUSTER.
 * With several seeds, each is probed before the first call, so that a mixed list is found before anything changes.
 *
 * Invariants: at most one probe per seed, and none with a single seed. Every probe ends within `askMs` and the
 * allowance for observed delay.
 */

import { afterAllowingDelay } from '../../base/async/peer-timeout.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { metaMethods } from '../../wire/methods.ts'

/** How long the first call waits for silent seeds. A later reply is still checked. */
const firstCallWaitMs = 500
const askMs = 1_500

export class ClusterPin {
  readonly #env: Env
  readonly #seeds: readonly string[]
  readonly #onForeign: (error: StoreError) => void
  /** The cluster, and the node that named it first. */
  #pinned: { readonly clusterId: string; readonly address: string } | undefined
  #foreign: string | undefined
  #asked = false
  #waiting: Promise<void> | undefined
  readonly #giveUp = new Map<string, () => void>()

  /** `onForeign` is called once, with the error for calls in progress, when a node belongs to another cluster. */
  constructor(env: Env, seeds: readonly string[], onForeign: (error: StoreError) => void) {
    this.#env = env
    this.#seeds = [...new Set(seeds)]
    this.#onForeign = onForeign
  }

  /** Records the cluster id of a reply. An empty id, from a cluster not yet formed, is ignored. */
  see(address: string, clusterId: string): void {
    if (clusterId === '' || this.#foreign !== undefined) return
    this.#pinned ??= { clusterId, address }
    if (this.#pinned.clusterId === clusterId) return
    this.#foreign = `meta node ${address} belongs to cluster ${clusterId}, but ${this.#pinned.address} belongs to ${this.#pinned.clusterId}: name nodes of one cluster`
    // Calls already sent may have been executed by the wrong cluster.
    this.#onForeign(new StoreError('WRONG_CLUSTER', this.#foreign, { outcome: 'unknown' }))
  }

  /** The error for all further calls; undefined while all nodes belong to one cluster. */
  refusal(): StoreError | undefined {
    return this.#foreign === undefined ? undefined : new StoreError('WRONG_CLUSTER', this.#foreign)
  }

  /** Probes the seeds on first use. Returns a promise that calls must await, if any. Never rejects. */
  checked(): Promise<void> | undefined {
    if (!this.#asked) {
      this.#asked = true
      if (this.#seeds.length > 1) this.#waiting = this.#askAll()
    }
    return this.#waiting
  }

  /** True if the probe of this seed is still unanswered. */
  isSilent(address: string): boolean {
    return this.#giveUp.has(address)
  }

  close(): void {
    for (const giveUp of this.#giveUp.values()) giveUp()
  }

  async #askAll(): Promise<void> {
    const answers = Promise.all(this.#seeds.map((address) => this.#ask(address)))
    await new Promise<void>((resolve) => {
      const timer = this.#env.clock.after(firstCallWaitMs, resolve)
      const finish = (): void => {
        timer.cancel()
        resolve()
      }
      answers.then(finish, finish)
    })
    this.#waiting = undefined
  }

  /** Resolves when the node answers, is unreachable or times out. */
  #ask(address: string): Promise<void> {
    return new Promise((resolve) => {
      const stream = this.#env.net.open(address, metaMethods.session)
      const finish = (): void => {
        if (!this.#giveUp.delete(address)) return
        timer.cancel()
        stream.destroy(new StoreError('CANCELLED', `meta node ${address} no longer needs to be probed`))
        resolve()
      }
      const timer = afterAllowingDelay(this.#env.clock, askMs, finish)
      this.#giveUp.set(address, finish)
      stream.onMessage((reply) => {
        this.see(address, reply.clusterId)
        finish()
      })
      stream.onEnd(finish)
      stream.onClose(finish)
      // Any node rejects a request without a body immediately, and its reply has the cluster id.
      stream.send({ call: 1 })
    })
  }
}
