/** The saved state of one `archive get`. */

import { type GetCount, type GetState, getStateOf } from '../../model/archive/get.ts'
import type { StoreError } from '../../model/errors.ts'
import type { JobRun } from '../../replication/jobs/types.ts'

const saveMs = 1000

export class GetProgress {
  state: GetState
  /** An earlier run may have copied more than it saved. */
  readonly isResumed: boolean
  readonly #run: JobRun
  #readBytes: number
  #savedMs = 0

  constructor(run: JobRun) {
    this.#run = run
    this.state = getStateOf(run.job)
    this.isResumed = this.state.found !== undefined
    this.#readBytes = this.done.bytes
  }

  get done(): GetCount {
    return this.state.done ?? { items: 0, bytes: 0 }
  }

  /** Also clears the error of an earlier run. */
  async save(change: GetState): Promise<void> {
    this.state = { ...this.state, ...change, readBytes: this.#readBytes }
    this.#savedMs = this.#run.env.clock.monotonicMs()
    await this.#run.save({ state: JSON.stringify(this.state), flows: [] })
  }

  async read(bytes: number): Promise<void> {
    this.#readBytes += bytes
    if (this.#run.env.clock.monotonicMs() - this.#savedMs >= saveMs) await this.save({})
  }

  /** No later run repeats these items. */
  advance({ items, bytes }: GetCount): Promise<void> {
    this.#readBytes = this.done.bytes + bytes
    return this.save({ done: { items: this.done.items + items, bytes: this.#readBytes } })
  }

  async noteMissing(key: string, versionId: string, bytes: number, { message: reason }: StoreError): Promise<void> {
    const timeMs = this.#run.env.clock.wallMs()
    await this.#run.save({ addNotes: [{ kind: 'parked', key, versionId, bytes, timeMs, reason, data: '' }] })
  }
}

/** A bucket, prefix or volume of a point. */
export interface GetSource {
  readonly kind: 'bucket' | 'volume'
  count(): Promise<GetCount>
  /** Continues from the saved progress. */
  copy(progress: GetProgress): Promise<void>
}
