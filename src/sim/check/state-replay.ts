/**
 * Applies the committed log again, one entry at a time. A meta node applies several entries at once, so an oracle that
 * read its state would miss changes.
 */

import { decode, type Schema } from '../../base/schema.ts'
import { applyEntry, applyNothing } from '../../core/meta/apply.ts'
import { type Command, decodeCommand, type Reply } from '../../core/meta/schema/commands.ts'
import { HotRecords, keyName, nothingApplied, StateView, type StateWrite } from '../../core/meta/view.ts'
import type { Entry } from '../../core/raft/types.ts'

interface Replayed {
  readonly command: Command | undefined
  readonly reply: Reply
  readonly writes: readonly StateWrite[]
}

export class StateReplay {
  readonly #state = new Map<string, Uint8Array>()
  readonly #hot = new HotRecords()
  #applied = nothingApplied

  /** It must equal that of the nodes. */
  get digest(): number {
    return this.#applied.digest
  }

  apply(entry: Entry): Replayed {
    if (entry.index !== this.#applied.index + 1) throw new Error(`the oracle has missed an entry before ${entry.index}`)
    const view = new StateView({ getSync: (_key, name) => this.#state.get(name) }, this.#applied, this.#hot)
    const command = entry.type === 'command' ? decodeCommand(entry.payload) : undefined
    const { reply } = command === undefined ? applyNothing(view, entry) : applyEntry(view, entry, command)
    const writes = view.finish()
    this.#applied = view.applied
    for (const write of writes) {
      if (write.type === 'put') this.#state.set(write.name, write.value)
      else this.#state.delete(write.name)
    }
    return { command, reply, writes }
  }

  get<T>(key: Uint8Array, schema: Schema<T>): T | undefined {
    const value = this.#state.get(keyName(key))
    return value && decode(schema, value)
  }
}
