/**
 * Gives up spare replicas of kept chunks on the disks that lack room (docs/RULES.md, undo rule 10). Chunks with three
 * replicas go before those with two, and older ones first. The replicas that stay are read beforehand, as for any trim.
 */

import {
  keptBatchMax,
  keptChunksVersion,
  keptKeyParts,
  keptKeys,
  type SpareRank,
  spareRanks,
  type SpareReplica,
} from '../../../core/meta/kept/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Trim } from '../gc/trim.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type Footprint, recordBytes } from '../space/footprint.ts'
import { type Kept, proveKept, provenOf, type ReplicaVerifier } from '../verify/replica-verifier.ts'
import type { KeptMarks } from './kept-marks.ts'
import type { Needs } from './needs.ts'

export interface SpareParts {
  readonly topology: Topology
  readonly sessions: Sessions
  readonly verifier: ReplicaVerifier
  readonly trim: Trim
}

interface Choice extends Kept {
  readonly disk: DiskNumber
  readonly bytes: number
}

type Position = Pick<SpareReplica, 'keptMs' | 'chunk'>

const start: Position = { keptMs: 0, chunk: 0 }
const pageEntries = 64
/** A waiting writer gets its first room after this much was verified. */
const batchBytes = 32 * 2 ** 20

export class SpareReplicas {
  readonly #context: LeaderContext
  readonly #parts: SpareParts
  readonly #marks: KeptMarks
  /** By disk and rank: the entries before it could not be given up. That may change with `#readyDisks`. */
  readonly #cursors = new Map<string, Position>()
  #readyDisks = ''

  constructor(context: LeaderContext, parts: SpareParts, marks: KeptMarks) {
    this.#context = context
    this.#parts = parts
    this.#marks = marks
  }

  /** A chunk with this time has new entries in the index. */
  added(keptMs: number): void {
    for (const [name, cursor] of this.#cursors)
      if (cursor.keptMs >= keptMs) this.#cursors.set(name, { keptMs, chunk: 0 })
  }

  /** Takes from data that was removed before this wall time. Subtracts the bytes from `needs`, and adds them to `freed`. */
  async trim(needs: Needs, beforeMs: number, freed: Footprint, progressed: () => void): Promise<void> {
    const context = this.#context
    if (context.version < keptChunksVersion) return
    await context.marksPending
    while ([...needs.values()].some(({ bytes }) => bytes > 0) && !context.deletesHeld) {
      progressed()
      const choices = await this.#choose(needs, beforeMs)
      if (choices.length === 0 && !(await this.#marks.step(beforeMs))) return
      for (const { disk, bytes } of await this.#giveUp(choices)) {
        const need = needs.get(disk)
        if (need !== undefined) need.bytes -= bytes
        freed.set(disk, (freed.get(disk) ?? 0) + bytes)
      }
    }
  }

  #isReady(disk: DiskNumber): boolean {
    return this.#parts.topology.disks.get(disk)?.healthy === true && this.#parts.sessions.ofDisk(disk) !== undefined
  }

  /** One replica of each chunk at most. The disks take turns, so that the last replicas are not all on one of them. */
  async #choose(needs: Needs, beforeMs: number): Promise<Choice[]> {
    const ready = [...this.#parts.topology.disks.keys()].filter((disk) => this.#isReady(disk))
    if (ready.join() !== this.#readyDisks) this.#cursors.clear()
    this.#readyDisks = ready.join()
    const left = new Map([...needs.values()].map((need) => [need, { bytes: need.bytes }]))
    const lacking = [...needs].flatMap(([disk, need]) => {
      const rest = left.get(need)
      const isAttached = this.#parts.sessions.ofDisk(disk) !== undefined
      return rest === undefined || rest.bytes <= 0 || !isAttached ? [] : { disk, rest }
    })
    const chosen = new Map<ChunkId, Choice>()
    let bytes = 0
    for (const rank of spareRanks) {
      const turns = new Set(
        lacking.map((one) => ({ ...one, spares: this.#sparesOn(one.disk, rank, beforeMs, chosen) })),
      )
      while (turns.size > 0 && bytes < batchBytes && chosen.size < keptBatchMax - lacking.length) {
        for (const turn of turns) {
          const choice = turn.rest.bytes > 0 ? (await turn.spares.next()).value : undefined
          if (choice === undefined) turns.delete(turn)
          else chosen.set(choice.chunk, choice)
          turn.rest.bytes -= choice?.bytes ?? 0
          bytes += choice?.bytes ?? 0
        }
      }
      if (chosen.size > 0) break
    }
    return [...chosen.values()]
  }

  async *#sparesOn(
    disk: DiskNumber,
    rank: SpareRank,
    beforeMs: number,
    chosen: ReadonlyMap<ChunkId, Choice>,
  ): AsyncGenerator<Choice, undefined> {
    const name = `${disk} ${rank}`
    const keptMs = Math.max(0, Math.floor(Math.min(beforeMs, Number.MAX_SAFE_INTEGER)))
    const lt = keptKeys.spare({ disk, rank, keptMs, chunk: 0 })
    for (;;) {
      const from = this.#cursors.get(name) ?? start
      if (from.keptMs >= keptMs) return undefined
      const gte = keptKeys.spare({ disk, rank, ...from })
      const page = await this.#context.queries.entries({ gte, lt, limit: pageEntries })
      for (const { key } of page) {
        const at = keptKeyParts.spare(key)
        this.#cursors.set(name, { keptMs: at.keptMs, chunk: at.chunk + 1 })
        // Another disk gives up this chunk first. Its new entries then move the cursor back.
        const choice = chosen.has(at.chunk) ? undefined : this.#choiceOf(disk, at.chunk)
        if (choice !== undefined) yield choice
      }
      if (page.length < pageEntries) return undefined
    }
  }

  #choiceOf(disk: DiskNumber, chunk: ChunkId): Choice | undefined {
    const { points } = this.#context
    const record = points.chunk(chunk)
    if (record?.keptBy === undefined || points.manifest(record.keptBy)?.state !== 'kept') return undefined
    const valid = this.#parts.topology.counted(record.replicas)
    const keepers = valid.flatMap((copy) => (copy.disk !== disk && this.#isReady(copy.disk) ? copy.disk : []))
    // The last replica must not be one that is about to go.
    const hasStaying = valid.some((copy) => !copy.leaving && keepers.includes(copy.disk))
    return hasStaying ? { chunk, keepers, disk, bytes: recordBytes(record.length) } : undefined
  }

  /** Resolves to the choices whose replicas are pending deletion or gone. */
  async #giveUp(choices: readonly Choice[]): Promise<Choice[]> {
    const context = this.#context
    const proofs = await proveKept(context, this.#parts.verifier, choices)
    const replicas = choices
      .map((choice) => ({ chunk: choice.chunk, disk: choice.disk, proof: provenOf(choice, proofs) }))
      .filter(({ proof }) => proof.length > 0)
    if (replicas.length === 0 || context.deletesHeld) return []
    for (const { chunk, disk } of replicas) this.#parts.trim.proved(chunk, disk)
    const reply = await context.propose({ kind: 'trimKept', replicas })
    if (!reply.ok && !context.deletesHeld) throw new StoreError(reply.code, `trim kept chunks: ${reply.message}`)
    return choices.filter(({ chunk, disk }) =>
      (context.points.chunk(chunk)?.replicas ?? []).every((one) => one.disk !== disk || one.state === 'deleting'),
    )
  }
}
