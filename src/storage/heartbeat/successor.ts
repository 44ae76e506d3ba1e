/**
 * Looks whether the cluster goes on elsewhere: at addresses that this node was started with and that its meta leader does not name.
 *
 * After a restore old meta nodes may come back, not reach the restored one, and lead. A storage node that has followed the restored
 * cluster refuses them. One that was away meanwhile cannot know, and its copies would be missing there for as long as they run.
 */

import { incarnationMax } from '../../model/fence.ts'
import type { Env } from '../../ports/env.ts'
import { raftMethods } from '../../wire/methods.ts'

/** There is hardly ever anybody to ask: leaders name all meta nodes. */
const everyMs = 30_000
const answerMs = 2000

export class Successor {
  readonly #env: Pick<Env, 'clock' | 'log' | 'net'>
  readonly #found: (incarnation: number, address: string) => void
  #askedMs = Number.NEGATIVE_INFINITY

  constructor(env: Pick<Env, 'clock' | 'log' | 'net'>, found: (incarnation: number, address: string) => void) {
    this.#env = env
    this.#found = found
  }

  /** Called with every answer of the leader, which is of this incarnation of the cluster. */
  look(addresses: readonly string[], clusterId: string, incarnation: number): void {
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
