/**
 * Judges what disks, files and members show, and holds deletes if that proves the metadata stale (docs/RULES.md, history
 * rules 1, 3 and 5).
 *
 * Below cluster version 5 only the hold is replicated. The evidence stays in this leader's memory, and the next leader
 * is told again.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import { containsMark, readHold, recordedStanding, withEvidence } from '../../../core/meta/history/read.ts'
import { versionOf } from '../../../core/meta/schema/commands.ts'
import { keys } from '../../../core/meta/schema/keys.ts'
import { appliedRecord, outcomeOrderRecord } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { HistoryEvidence, HistoryStanding } from '../../../model/history/evidence.ts'
import { historyVersion, type Mark } from '../../../model/history/mark.ts'
import { type ChunkId, leaseSpan } from '../../../model/ids.ts'
import type { Leases } from '../gc/leases.ts'
import type { LeaderContext, Proposal } from '../runtime/leader-context.ts'
import { describeEvidence } from './finding.ts'

/** More leases than another history can have granted, as after a recovery. */
const skippedLeasesMin: number = 2 ** 20
const rememberedMax = 4096

export class Hold {
  readonly #context: LeaderContext
  readonly #leases: Pick<Leases, 'expireOpen'>
  readonly #turns = new Mutex()
  /** What the state cannot store below cluster version 5. */
  readonly #remembered = new Map<string, HistoryEvidence | 'given-up'>()
  #rememberedEvidence: readonly HistoryEvidence[] = []
  /** By machine. A meta node does not report its data directory, but the advice needs it. */
  readonly #directories = new Map<string, string>()

  constructor(context: LeaderContext, leases: Pick<Leases, 'expireOpen'>) {
    this.#context = context
    this.#leases = leases
  }

  /** The most useful comes first. */
  get evidence(): readonly HistoryEvidence[] {
    const all = this.#rememberedEvidence.reduce(withEvidence, readHold(this.#context.points.records).evidence)
    return all.map((one) =>
      one.kind === 'member' ? { ...one, dataDirectory: this.#directories.get(one.machine) ?? '' } : one,
    )
  }

  noteDirectory(machine: string, dataDirectory: string): void {
    if (dataDirectory !== '' && this.#directories.size < rememberedMax) this.#directories.set(machine, dataDirectory)
  }

  /** The time of the last put or delete, or 0. Only a later commit removes the record of an outcome. */
  get lastWriteMs(): number {
    const { records } = this.#context.points
    const next = records.get(keys.applied(), appliedRecord)?.outcomesTo ?? 0
    return records.get(keys.outcomeOrder(Math.max(0, next - 1)), outcomeOrderRecord)?.timeMs ?? 0
  }

  /** False at cluster version 1, unless the metadata was recovered. */
  get isPossible(): boolean {
    return this.#context.version >= versionOf('reserveChunkIds', this.#context.appliedIncarnation > 1)
  }

  /** Undefined if that history was never reported as far as `index`. */
  standingOf(history: string, index = 0): 'later' | 'given-up' | undefined {
    const remembered = this.#remembered.get(history)
    if (remembered === undefined) return recordedStanding(this.#context.points.records, history, index)
    return remembered === 'given-up' ? remembered : 'later'
  }

  /** Resolves with `later` only once the hold is committed. */
  async judge(mark: Mark, evidence: HistoryEvidence): Promise<HistoryStanding> {
    const { records } = this.#context.points
    if (containsMark(records, mark)) return 'contained'
    if (this.standingOf(mark.leadership, mark.index) === 'given-up') return 'given-up'
    // The mark may come from this leader's successor, or from a follower that has applied more.
    await this.#context.barrier()
    return containsMark(records, mark) ? 'contained' : await this.raise(mark.leadership, evidence)
  }

  /** Holds deletes unless `history` is given up. Chunk ids below `idsEnd` are never leased afterwards. */
  raise(history: string, evidence: HistoryEvidence, idsEnd: ChunkId = 0): Promise<HistoryStanding> {
    return this.#turns.run(async () => {
      const context = this.#context
      const standing = this.standingOf(history, evidence.index)
      if (standing === 'given-up') return standing
      if (!context.deletesHeld) await this.#skipIds(idsEnd)
      else if (idsEnd > 0) await this.#propose({ kind: 'reserveChunkIds', above: idsEnd })
      const listed = this.evidence
      if (standing === 'later' && withEvidence(listed, evidence) === listed) return standing
      if (context.version >= historyVersion) await this.#propose({ kind: 'noteOtherHistory', history, evidence })
      else this.#remember(history, evidence)
      context.log.warn('the metadata is stale', { reason: describeEvidence(evidence) })
      return 'later'
    })
  }

  /** Resolves when the evidence that was found so far has its hold. */
  settled(): Promise<void> {
    return this.#turns.run(() => Promise.resolve())
  }

  /** Call when the cluster record has changed. */
  clusterChanged(): void {
    if (this.#context.deletesHeld) return
    for (const history of this.#remembered.keys()) this.#remembered.set(history, 'given-up')
    this.#rememberedEvidence = []
  }

  /** After an upgrade: replicates the evidence, because the disks are about to replace their marks. */
  async replicate(): Promise<void> {
    for (const [history, evidence] of this.#remembered) {
      if (evidence !== 'given-up') await this.#propose({ kind: 'noteOtherHistory', history, evidence })
    }
  }

  #remember(history: string, evidence: HistoryEvidence): void {
    if (this.#remembered.size < rememberedMax) this.#remembered.set(history, evidence)
    this.#rememberedEvidence = withEvidence(this.#rememberedEvidence, evidence)
  }

  /**
   * The other history has used the ids of the open leases, and those after them. The distance is random, because that
   * history may still run and skip too.
   */
  async #skipIds(idsEnd: ChunkId): Promise<void> {
    const { points, env } = this.#context
    const skipped = Math.floor(skippedLeasesMin * (1 + env.entropy.unit())) * leaseSpan
    const above = Math.max(idsEnd, (points.cluster()?.nextChunk ?? 0) + skipped)
    await this.#propose({ kind: 'reserveChunkIds', above })
    await this.#leases.expireOpen(above)
  }

  async #propose(proposal: Proposal): Promise<void> {
    const reply = await this.#context.propose(proposal)
    if (!reply.ok) throw new StoreError(reply.code, `hold deletes: ${reply.message}`)
  }
}
