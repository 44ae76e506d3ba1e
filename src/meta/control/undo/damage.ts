/** Reports kept chunks that cannot be read. They are no loss of data, but undo then reaches less far than its horizon says. */

import { formatDate } from '../../../core/auth/dates.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import { factsOf } from '../repair/chunk-facts.ts'
import { redundancyOf } from '../repair/redundancy.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

/** The latest ones suffice, because undo forgets them last. */
const chunksMax = 64

export class UndoDamage {
  readonly #context: LeaderContext
  readonly #topology: Topology
  /** When their objects were removed. */
  readonly #chunks = new Map<ChunkId, number>()

  constructor(context: LeaderContext, topology: Topology) {
    this.#context = context
    this.#topology = topology
  }

  /** Repair has found no source for a chunk of deleted data. */
  lost(chunk: ChunkId, record: ChunkRecord): void {
    if (!this.#isKept(record)) return
    if (this.#chunks.set(chunk, record.keptMs ?? 0).size < 2 * chunksMax) return
    for (const [id] of [...this.#chunks].sort(([, a], [, b]) => b - a).slice(chunksMax)) this.#chunks.delete(id)
  }

  notices(): HealthFinding[] {
    const { points } = this.#context
    for (const chunk of this.#chunks.keys()) {
      const record = points.chunk(chunk)
      const need = record && this.#isKept(record) && redundancyOf(this.#topology, factsOf(points, chunk, record)).need
      if (need !== 'lost' && need !== 'checking') this.#chunks.delete(chunk)
    }
    if (this.#chunks.size === 0) return []
    const cause = `undo cannot read some versions that were removed up to ${formatDate(Math.max(...this.#chunks.values()))}, because their last replicas are unavailable`
    const next = 'bring back the disks that are down, or get those versions from an archive'
    return [{ code: 'UNDO_INCOMPLETE', severity: 'notice', ...withAdvice(cause, next) }]
  }

  #isKept({ keptBy }: ChunkRecord): boolean {
    return keptBy !== undefined && this.#context.points.manifest(keptBy)?.state === 'kept'
  }
}
