/** The state as it would be after some commands. A draft keeps its writes in memory, and shares no cache with the state. */

import { applyEntry } from '../../core/meta/apply.ts'
import { decodeCommand, type Reply } from '../../core/meta/schema/commands.ts'
import { HotRecords, keyName, readApplied, StateView } from '../../core/meta/view.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { createPoints } from '../state/queries.ts'

export class Draft {
  /** The accepted commands, encoded. */
  readonly commands: Uint8Array[] = []
  /** Its `points` show the draft. Its `queries` still show the real state. */
  readonly machine: HandlerDeps['machine']
  readonly #written = new Map<string, Uint8Array | undefined>()
  readonly #hot = new HotRecords()

  constructor(real: HandlerDeps['machine']) {
    const peek = (key: Uint8Array): Uint8Array | undefined => {
      const name = keyName(key)
      return this.#written.has(name) ? this.#written.get(name) : real.peek(key)
    }
    this.machine = {
      peek,
      points: createPoints(peek, () => this.#hot),
      queries: real.queries,
      lists: real.lists,
      snapshotQueries: () => real.snapshotQueries(),
      applied: () => real.applied(),
      cluster: () => real.cluster(),
      dryRunCommit: (changes) => real.dryRunCommit(changes),
    }
  }

  apply(encoded: Uint8Array): Reply {
    const reader = { getSync: this.machine.peek }
    const applied = readApplied(reader)
    const view = new StateView(reader, applied, this.#hot)
    const { reply } = applyEntry(view, { index: applied.index + 1, term: applied.term }, decodeCommand(encoded))
    for (const write of view.finish()) this.#written.set(write.name, write.type === 'put' ? write.value : undefined)
    if (reply.ok) this.commands.push(encoded)
    return reply
  }
}
