/** Proposes the steps that build the summaries. All progress is replicated, so a new leader goes on from there. */

import { keyParts, keys } from '../../../core/meta/schema/keys.ts'
import {
  type SummariesRecord,
  summariesVersion,
  summaryRange,
  summaryStepMax,
} from '../../../core/meta/summaries/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import { type LeaderContext, type Proposal, Worker } from '../runtime/leader-context.ts'

/** Client entries wait while a step is applied. */
const stepChunks = 512

export class SummaryBuilder {
  readonly #context: LeaderContext
  readonly #worker: Worker

  constructor(context: LeaderContext) {
    this.#context = context
    this.#worker = new Worker(context, 'build the summaries', () => this.#pass())
  }

  /** Called at the start of a term, and when the cluster version or the phase of the build has changed. */
  wake(): void {
    const { version, points } = this.#context
    if (version >= summariesVersion && points.summaries().phase !== 'ready') this.#worker.kick()
  }

  /** Voids the summaries of this build, which are wrong, and builds them again. */
  async rebuild(reason: string, build: number = this.#context.points.summaries().build): Promise<void> {
    this.#context.log.warn('the summaries are built again', { reason })
    await this.#propose({ kind: 'clearSummaries', build: build + 1, keys: [], isLast: false })
  }

  async #pass(): Promise<void> {
    const context = this.#context
    for (let state = context.points.summaries(); state.phase !== 'ready'; state = context.points.summaries()) {
      const startedMs = context.nowMs()
      await (state.phase === 'clearing' ? this.#clear(state) : this.#count(state))
      this.#worker.progressed()
      // Leaves half of the time to clients.
      if (state.done > 0) await context.sleep(context.nowMs() - startedMs)
    }
  }

  async #clear({ build }: SummariesRecord): Promise<void> {
    for (let gte: Uint8Array | undefined = summaryRange.gte; gte !== undefined;) {
      const page = await this.#context.queries.entries({ ...summaryRange, gte, limit: summaryStepMax })
      const listed: Uint8Array[] = page.map(({ key }) => key)
      gte = listed[summaryStepMax - 1]
      await this.#propose({
        kind: 'clearSummaries',
        build: Math.max(1, build),
        keys: listed,
        isLast: gte === undefined,
      })
      if (this.#context.points.summaries().build !== Math.max(1, build)) return
      this.#worker.progressed()
    }
  }

  async #count({ build, cursor, end }: SummariesRecord): Promise<void> {
    const range = { gte: keys.chunk(cursor), lt: keys.chunk(end), limit: stepChunks + 1 }
    const ids = (await this.#context.queries.entries(range)).map(({ key }) => keyParts.chunk(key))
    const gaps = ids.slice(0, stepChunks).map((id, i) => id - (ids[i - 1] ?? cursor))
    await this.#propose({ kind: 'buildSummaries', build, from: cursor, to: ids[stepChunks] ?? end, gaps })
  }

  async #propose(proposal: Proposal): Promise<void> {
    const reply = await this.#context.propose(proposal)
    if (!reply.ok) throw new StoreError(reply.code, reply.message)
  }
}
