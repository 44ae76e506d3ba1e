/**
 * Looks for a newer cluster incarnation at the configured meta addresses that the current leader does not list.
 *
 * After a restore, old meta nodes may come back, fail to reach the restored one, and elect a leader. Storage nodes that
 * have followed the restored cluster refuse them. A node that was down cannot know, and without this probe its replicas
 * would be missing from the restored cluster for as long as the old nodes run.
 */

import { incarnationMax } from '../../model/fence.ts'
import type { Env } from '../../ports/env.ts'
import { raftMethods } from '../../wire/methods.ts'

/** There is rarely an address to ask, because leaders list all meta nodes. */
const everyMs = 30_000
const answerMs = 2000

export class SuccessorProbe {
  readonly #env: Pick<Env, 'clock' | 'log' | 'net'>
  readonly #found: (incarnation: number, address: string) => void
  #askedMs = Number.NEGATIVE_INFINITY

  constructor(env: Pick<Env, 'clock' | 'log' | 'net'>, found: (incarnation: number, address: string) => void) {
    this.#env = env
    this.#found = found
  }

  /** Called with every reply of the leader. `incarnation` is the leader's. */
  poll(addresses: readonly string[], clusterId: string, incarnation: number): void {
    const nowMs = this.#env.clock.monotonicMs()
    if (addresses.length === 0 || nowMs - this.#askedMs < everyMs) return
    this.#askedMs = nowMs
    for (const address of addresses) {
      this.#ask(address, clusterId, incarnation).catch((error: unknown) => {
        this.#env.log.debug('no meta node answers there', { address, reason: String(error) })
      })
    }
  }

  async #ask(address: string, clusterId: string, clusterIncarnation: number): Promise<void> {
    const request = { from: '', incarnation: '', clusterId, clusterIncarnation, peers: [], addresses: [] }
    const reply = await this.#env.net.call(address, raftMethods.hello, request, { timeoutMs: answerMs })
    const { clusterIncarnation: found } = reply
    const isLater = reply.clusterId === clusterId && found > clusterIncarnation && found <= incarnationMax
    if (isLater) this.#found(found, address)
  }
}
