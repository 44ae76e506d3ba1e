/**
 * Gives up expiring snapshots for a need of undo's space. Snapshots share layers, so one may free nothing by itself. The
 * snapshots of a volume therefore go up to the last one that helps, and none goes if none does.
 */

import { yieldsWith, type YieldingClaim } from '../../../core/space/claims.ts'
import { type Inventory, type StoredSnapshot, yieldingOf, type YieldStage } from '../../../core/volume/expiry.ts'
import type { Trash } from '../gc/trash.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type Footprint, footprintOf } from '../space/footprint.ts'
import type { Needs } from '../undo/needs.ts'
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

/** `claimed`: a snapshot would help, but a backup claims its data. */
type Outcome = 'freed' | 'claimed' | 'none'

/** Scans that free nothing take at most one part in this many of the leader's time. */
const restFactor = 20
/** A refused writer cleans within this time. */
const starvedMs = 30_000

export class SnapshotSpace {
  readonly #context: LeaderContext
  readonly #trash: Trash
  #starvedUntilMs = Number.NEGATIVE_INFINITY
  #inventory: { readonly value: Inventory; readonly untilMs: number } | undefined
  /** By stage and claim. */
  readonly #fruitless = new Map<
    string,
    { readonly outcome: Outcome; readonly count: number; readonly untilMs: number }
  >()

  constructor(context: LeaderContext, trash: Trash) {
    this.#context = context
    this.#trash = trash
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
    if (stage === 'all') this.#starvedUntilMs = startMs + starvedMs
    const known = this.#fruitless.get(`${stage} ${last}`)
    if (known?.count === candidates.length && startMs < known.untilMs) return known.outcome
    const outcome = await this.#dropHelping(bucket, candidates, needs, demand)
    if (outcome === 'freed') this.#inventory = undefined
    else
      this.#fruitless.set(`${stage} ${last}`, { outcome, count: candidates.length, untilMs: this.#restUntil(startMs) })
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

  /** Stops after the first snapshot that helps, because the versions of objects may be next. */
  async #dropHelping(
    bucket: number,
    candidates: readonly StoredSnapshot[],
    needs: Needs,
    demand: SnapshotDemand,
  ): Promise<Outcome> {
    const references = new Map<string, Map<string, number>>()
    for (const [at, { name, volume }] of candidates.entries()) {
      const left = references.get(volume) ?? new Map<string, number>()
      references.set(volume, left)
      const { freed, claim } = await this.#freedBy(bucket, name, left, demand)
      if (![...freed.keys()].some((disk) => (needs.get(disk)?.bytes ?? 0) > 0)) continue
      if (claim !== undefined) return claim === 'backup' ? 'claimed' : 'none'
      for (const snapshot of candidates.slice(0, at + 1).filter((one) => one.volume === volume)) {
        if (!(await dropSnapshot(this.#context, bucket, snapshot, 'space', demand.progressed))) return 'none'
      }
      for (const [disk, bytes] of freed) {
        const need = needs.get(disk)
        if (need !== undefined) need.bytes -= bytes
      }
      return 'freed'
    }
    return 'none'
  }

  /** `left` has the references that remain after the earlier snapshots. `claim` would keep some of the data. */
  async #freedBy(
    bucket: number,
    name: string,
    left: Map<string, number>,
    { last, aheadMs, progressed }: SnapshotDemand,
  ): Promise<{ readonly freed: Footprint; readonly claim: string | undefined }> {
    const { points, env } = this.#context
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
