/**
 * Gives up expiring snapshots for a need of undo's space. Snapshots share layers, so one may free nothing by itself. The
 * snapshots of a volume therefore go up to the last one that helps, and none goes if none does.
 */

import { yieldsWith, type YieldingClaim } from '../../../core/space/claims.ts'
import { type Inventory, type StoredSnapshot, yieldingOf, type YieldStage } from '../../../core/volume/expiry.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { Trash } from '../gc/trash.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type Footprint, footprintOf } from '../space/footprint.ts'
import { isTooLarge, type Needs } from '../undo/needs.ts'
import { bucketOfSnapshots, dropSnapshot, objectsOf, readInventory } from './inventory.ts'
import { type WriterRoom, writerRoom } from './writer-room.ts'

export interface SnapshotDemand {
  readonly stage: YieldStage
  /** Only snapshots from before this time. */
  readonly beforeMs: number
  /** Only data whose claims yield with this one helps, at most `aheadMs` from now. */
  readonly last: YieldingClaim
  readonly aheadMs: number
  readonly isOld: (dateMs: number) => boolean
  readonly progressed: () => void
}

/** `claimed`: a snapshot would help, but a backup claims its data. `wait`: it helps once the need has grown to its size. */
type Outcome = 'freed' | 'claimed' | 'wait' | 'none'
/** By volume and manifest, the references that remain after the snapshots that were read so far. */
type References = Map<string, Map<string, number>>

/** Scans that free nothing take at most one part in this many of the leader's time. */
const restFactor = 20
/** A refused writer cleans within this time. */
const starvedMs = 30_000
const surveyTask = 'sum the bytes of snapshots'
const surveyMs = 5000

export class SnapshotSpace {
  readonly #context: LeaderContext
  readonly #trash: Trash
  #starvedUntilMs = Number.NEGATIVE_INFINITY
  #inventory: { readonly value: Inventory; readonly untilMs: number } | undefined
  #bytes: Footprint = new Map()
  #nextSurveyMs = Number.NEGATIVE_INFINITY
  /** By the kind of demand. */
  readonly #fruitless = new Map<
    string,
    { readonly outcome: Outcome; readonly count: number; readonly untilMs: number }
  >()

  constructor(context: LeaderContext, trash: Trash) {
    this.#context = context
    this.#trash = trash
  }

  /** The replicas that only expiring snapshots keep, as of the last survey. */
  bytesOn(disk: DiskNumber): number {
    return this.#bytes.get(disk) ?? 0
  }

  /** Sums those bytes again if it is time. It reads every snapshot, so no caller waits for it. */
  survey(): void {
    const context = this.#context
    const bucket = bucketOfSnapshots(context)
    const startMs = context.nowMs()
    if (bucket === undefined || startMs < this.#nextSurveyMs || context.isStopped(surveyTask)) return
    this.#nextSurveyMs = Number.POSITIVE_INFINITY
    const rest = (): number => (this.#nextSurveyMs = this.#restUntil(startMs) + surveyMs)
    context.run(surveyTask, () => this.#sum(bucket).finally(rest))
  }

  /** Subtracts what it frees from `needs`. */
  async release(needs: Needs, demand: SnapshotDemand): Promise<Outcome> {
    const context = this.#context
    const bucket = bucketOfSnapshots(context)
    if (bucket === undefined) return 'none'
    const { stage, last, beforeMs, isOld, progressed } = demand
    const candidates = yieldingOf(await this.#read(bucket, progressed), stage, isOld).filter(
      ({ changedMs }) => context.startOf(changedMs) < beforeMs,
    )
    const startMs = context.nowMs()
    const canWait = [...needs.values()].every((need) => need.canWait === true)
    if (stage === 'all' && !canWait) this.#starvedUntilMs = startMs + starvedMs
    const kind = `${stage} ${last} ${canWait}`
    const known = this.#fruitless.get(kind)
    if (known?.count === candidates.length && startMs < known.untilMs) return known.outcome
    // Each write to a filled disk brings such a need, and a scan holds up the needs of puts.
    if (canWait && ![...needs].some(([disk, { bytes }]) => bytes > 0 && this.bytesOn(disk) > 0)) return 'none'
    const outcome = await this.#dropHelping(bucket, candidates, needs, demand)
    if (outcome === 'freed') this.#inventory = undefined
    else this.#fruitless.set(kind, { outcome, count: candidates.length, untilMs: this.#restUntil(startMs) })
    return outcome
  }

  /** For the writer of these keys, while the disks are short of space. */
  async roomFor(keys: readonly string[]): Promise<WriterRoom | undefined> {
    const context = this.#context
    const bucket = bucketOfSnapshots(context)
    if (bucket === undefined) return undefined
    const inventory = await this.#read(bucket, () => undefined)
    return writerRoom(context, bucket, inventory, keys, context.nowMs() < this.#starvedUntilMs)
  }

  #restUntil(startMs: number): number {
    return startMs + restFactor * (this.#context.nowMs() - startMs)
  }

  async #read(bucket: number, progressed: () => void): Promise<Inventory> {
    const startMs = this.#context.nowMs()
    if (this.#inventory !== undefined && startMs < this.#inventory.untilMs) return this.#inventory.value
    const value = await readInventory(this.#context, bucket, progressed)
    this.#inventory = { value, untilMs: this.#restUntil(startMs) }
    return value
  }

  async #sum(bucket: number): Promise<void> {
    const progressed = (): void => this.#context.task(surveyTask).progressed()
    const references: References = new Map()
    const sums: Footprint = new Map()
    for (const snapshot of yieldingOf(await this.#read(bucket, progressed), 'all', () => true)) {
      const { freed } = await this.#freedBy(bucket, snapshot, references, { last: 'download', aheadMs: 0, progressed })
      for (const [disk, bytes] of freed) sums.set(disk, bytes + (sums.get(disk) ?? 0))
    }
    this.#bytes = sums
  }

  /** Stops after the first snapshot that helps, because the versions of objects may be next. */
  async #dropHelping(
    bucket: number,
    candidates: readonly StoredSnapshot[],
    needs: Needs,
    demand: SnapshotDemand,
  ): Promise<Outcome> {
    const references: References = new Map()
    for (const [at, candidate] of candidates.entries()) {
      const { freed, claim } = await this.#freedBy(bucket, candidate, references, demand)
      if (![...freed.keys()].some((disk) => (needs.get(disk)?.bytes ?? 0) > 0)) continue
      if (claim !== undefined) return claim === 'backup' ? 'claimed' : 'none'
      if (isTooLarge(freed, needs)) return 'wait'
      for (const snapshot of candidates.slice(0, at + 1).filter(({ volume }) => volume === candidate.volume)) {
        if (!(await dropSnapshot(this.#context, bucket, snapshot, 'space', demand.progressed))) return 'none'
      }
      for (const [disk, bytes] of freed) {
        this.#bytes.set(disk, Math.max(0, this.bytesOn(disk) - bytes))
        const need = needs.get(disk)
        if (need !== undefined) need.bytes -= bytes
      }
      return 'freed'
    }
    return 'none'
  }

  /** What the snapshot frees after the earlier ones. `claim` would keep some of the data. */
  async #freedBy(
    bucket: number,
    { name, volume }: StoredSnapshot,
    byVolume: References,
    { last, aheadMs, progressed }: Pick<SnapshotDemand, 'last' | 'aheadMs' | 'progressed'>,
  ): Promise<{ readonly freed: Footprint; readonly claim: string | undefined }> {
    const { points, env } = this.#context
    const left = byVolume.get(volume) ?? new Map<string, number>()
    byVolume.set(volume, left)
    const freed: Footprint = new Map()
    let claim: string | undefined
    for await (const batch of objectsOf(this.#context, bucket, name)) {
      progressed()
      for (const { manifest } of batch.flatMap(({ record }) => (record.chunks > 0 ? record : []))) {
        const references = (left.get(manifest) ?? points.manifest(manifest)?.references ?? 0) - 1
        left.set(manifest, references)
        if (references !== 0) continue
        const entry = { manifest, sinceMs: env.clock.wallMs(), nextPage: 0 }
        const found = this.#trash.claimOn(entry, aheadMs)
        if (!yieldsWith(found, last)) claim ??= found
        for (const [disk, bytes] of footprintOf(points, entry)) freed.set(disk, bytes + (freed.get(disk) ?? 0))
      }
    }
    return { freed, claim }
  }
}
