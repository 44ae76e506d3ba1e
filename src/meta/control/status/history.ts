/**
 * The cluster's history for charts. The last hour of load and repair is in the leader's memory, so it begins with the term.
 * The growth of the stored bytes is replicated (core/meta/usage/growth.ts).
 */

import { Ring } from '../../../base/ring.ts'
import { growthKeptMs } from '../../../core/meta/usage/growth.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { ClientTraffic } from '../incidents/client-traffic.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

const everySeconds = 10
const samplesMax = 3600 / everySeconds + 1

interface Sample extends Omit<holdfast.v1.HistorySample.$Properties, 'ageMs'> {
  /** Monotonic. */
  readonly atMs: number
}

export class HistoryLog {
  readonly #context: LeaderContext
  readonly #traffic: Pick<ClientTraffic, 'status'>
  readonly #underReplicated: () => number
  readonly #samples = new Ring<Sample>(samplesMax)
  #dueMs = 0

  constructor(context: LeaderContext, traffic: Pick<ClientTraffic, 'status'>, underReplicated: () => number) {
    this.#context = context
    this.#traffic = traffic
    this.#underReplicated = underReplicated
  }

  /** Takes a sample if one is due. It is called from an existing timer, so that an idle leader wakes no more often. */
  sample(): void {
    const atMs = this.#context.nowMs()
    if (atMs < this.#dueMs) return
    this.#dueMs = atMs + everySeconds * 1000
    this.#context.run('sample the history', async () => {
      const storedBytes = (await this.#context.queries.applied())?.bytes ?? 0
      const service = this.#traffic.status(everySeconds)
      if (this.#samples.full) this.#samples.shift()
      this.#samples.push({ atMs, service, storedBytes, underReplicated: this.#underReplicated() })
    })
  }

  async read(): Promise<holdfast.v1.ClusterHistory.$Properties> {
    const stored = (await this.#context.queries.growth())?.samples ?? []
    const [nowMs, wallMs] = [this.#context.nowMs(), this.#context.env.clock.wallMs()]
    return {
      recent: this.#samples.items().map(({ atMs, ...sample }) => ({ ...sample, ageMs: Math.round(nowMs - atMs) })),
      growth: stored
        .map(({ atMs, bytes }) => ({ ageMs: Math.round(wallMs - atMs), storedBytes: bytes }))
        .filter(({ ageMs }) => ageMs >= 0 && ageMs <= growthKeptMs),
    }
  }
}
