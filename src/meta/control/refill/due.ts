/** Decides which chunks may be refilled. A root can be forged, so a chunk that is readable, or soon will be, may not. */

import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord, ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack } from '../nodes/views.ts'
import { factsOf } from '../repair/chunk-facts.ts'
import { mayReturn } from '../repair/lost-chunks.ts'
import { canDecode, redundancyOf } from '../repair/redundancy.ts'
import type { Repair } from '../repair/repair.ts'
import { outageWaitMs } from '../repair/stripes/waiting.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export interface DueParts {
  readonly context: LeaderContext
  readonly topology: Topology
  readonly repair: Repair
}

export class DueRefills {
  readonly #parts: DueParts
  /** When a lost chunk first waited for each disk. A disk that has returned since has another generation. */
  readonly #absences = new Map<DiskNumber, { readonly generation: number; readonly sinceMs: number }>()

  constructor(parts: DueParts) {
    this.#parts = parts
  }

  has(chunk: ChunkId, record: ChunkRecord | undefined): record is ChunkRecord {
    const { context, topology, repair } = this.#parts
    if (record === undefined || !isReferenced(record)) return false
    if (record.awaitsRefill === true) return true
    if (repair.holds.from === 'last-copy' || topology.counted(record.replicas).length > 0) return false
    const facts = factsOf(context.points, chunk, record)
    if (redundancyOf(topology, facts).need !== 'lost') return false
    // Every disk is looked at, so that their waits run together.
    const isExpected = (replicas: readonly ReplicaRecord[]): boolean =>
      replicas.filter((replica) => this.#isExpected(replica)).length > 0
    const mayDecode = facts.stripe !== undefined && canDecode(topology, facts.stripe, isExpected)
    return !isExpected(record.replicas) && !mayDecode
  }

  #isExpected(replica: ReplicaRecord): boolean {
    const { context, topology } = this.#parts
    const disk = topology.disks.get(replica.disk)
    if (disk === undefined || disk.record.removed || !mayReturn([replica], topology)) return false
    if (topology.expected([replica]).copies > 0) return true
    const { generation } = disk.record
    let absence = this.#absences.get(disk.number)
    if (absence?.generation !== generation) {
      absence = { generation, sinceMs: context.nowMs() }
      this.#absences.set(disk.number, absence)
    }
    // On a running node, only a late mount, a restart or a salvage can still bring the replica back.
    const isRebooting = comesBack(disk) && topology.nodeOf(disk.number)?.health !== 'up'
    return (
      context.nowMs() - absence.sinceMs < (isRebooting ? outageWaitMs(context) : context.config.repair.waitDegradedMs)
    )
  }
}
