/**
 * A witness's state machine (docs/RULES.md, rule 8), which holds only the applied index and needs no store. At start,
 * all entries known to be committed count as applied. Its snapshots have no data.
 */

import { StoreError } from '../../model/errors.ts'
import type { AppliedEntry, AppliedReply, StateMachine } from '../common/types.ts'

export class WitnessMachine implements StateMachine {
  #index: number

  constructor(index: number) {
    this.#index = index
  }

  appliedIndex(): number {
    return this.#index
  }

  durableIndex(): number {
    return this.#index
  }

  /** A witness produces no replies. */
  async apply(entries: readonly AppliedEntry[]): Promise<readonly AppliedReply[]> {
    this.#index = entries.at(-1)?.index ?? this.#index
    return []
  }

  digest(): number {
    return 0
  }

  snapshot(): never {
    throw new StoreError('INTERNAL', 'take a snapshot: a witness has no state and never leads')
  }

  async install(
    index: number,
    _term: number,
    pieces: AsyncIterable<Uint8Array>,
    ready?: () => Promise<void>,
  ): Promise<void> {
    for await (const piece of pieces) {
      if (piece.length > 0)
        throw new StoreError(
          'CORRUPT',
          'install a snapshot: a witness accepts only the snapshot position, without data',
        )
    }
    await ready?.()
    this.#index = index
  }

  /** There is nothing to make durable. */
  onFailure(): void {}
}
