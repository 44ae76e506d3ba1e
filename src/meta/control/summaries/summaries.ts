/** The leader's access to the summaries: their build, their counts, and their audit. */

import type { DiskNumber } from '../../../model/ids.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { auditSummaries } from './audit.ts'
import { SummaryBuilder } from './builder.ts'
import { hasCounts, isWorthCounting, movedDisk, type PlacementCounts, readCounts, totalsByDisk } from './read.ts'

export interface AuditProgress {
  /** In chunks. */
  done: number
  readonly total: number
  /** Also rises while other records are read. */
  pages: number
  /** Set at the end. If there are any, the summaries are being built again. */
  mismatches?: readonly string[]
}

const auditTask = 'count the chunk records again'

export class Summaries {
  readonly #context: LeaderContext
  readonly #builder: SummaryBuilder
  #latest: { readonly counts: PlacementCounts; readonly changes: number; readonly atMs: number } | undefined
  #changes = 0
  #wasLarge = false
  #audit: AuditProgress | undefined

  constructor(context: LeaderContext) {
    this.#context = context
    this.#builder = new SummaryBuilder(context)
  }

  /** True if the counts stand in for scans. A cluster that shrinks keeps using them in this term. */
  get areUsed(): boolean {
    this.#wasLarge ||= isWorthCounting(this.#context, this.#context.chunks)
    return this.#wasLarge && hasCounts(this.#context.points)
  }

  wake(): void {
    if (this.#context.points.summaries().phase !== 'ready') this.#latest = undefined
    this.#builder.wake()
  }

  rebuild(reason: string): Promise<void> {
    return this.#builder.rebuild(reason)
  }

  chunkChanged(): void {
    this.#changes++
  }

  /** Undefined while there are no complete counts. They may miss the changes of the last `ageMaxMs`. */
  async counts(ageMaxMs = 0): Promise<PlacementCounts | undefined> {
    const context = this.#context
    if (!hasCounts(context.points)) return undefined
    const [changes, atMs, latest] = [this.#changes, context.nowMs(), this.#latest]
    const isFresh = latest !== undefined && (latest.changes === changes || atMs - latest.atMs < ageMaxMs)
    const counts = isFresh ? latest.counts : await readCounts(context)
    if (counts === undefined) return undefined
    if (!isFresh) this.#latest = { counts, changes, atMs }
    const moved = movedDisk(
      context.points,
      new Set(counts.chunks.flatMap(({ use, disks }) => (use === 'member' ? disks : []))),
    )
    if (moved === undefined) return counts
    await this.rebuild(`disk ${moved} has moved to another node`)
    return undefined
  }

  /** The `current` replicas of referenced chunks on each disk. */
  async diskTotals(): Promise<Map<DiskNumber, { count: number; bytes: number }> | undefined> {
    const counts = await this.counts()
    return counts && totalsByDisk(counts)
  }

  /** Starts a recount, or tells its progress. Its result is returned once. Undefined while there are no summaries. */
  audit(): Readonly<AuditProgress> | undefined {
    const context = this.#context
    const known = this.#audit
    if (known?.mismatches !== undefined) this.#audit = undefined
    if (known !== undefined || context.points.summaries().phase !== 'ready' || context.isStopped(auditTask))
      return known
    const progress: AuditProgress = { done: 0, pages: 0, total: context.chunks }
    this.#audit = progress
    context.run(auditTask, async () => {
      try {
        progress.mismatches = await this.#recount(progress)
      } catch (error) {
        progress.mismatches = [`the recount failed: ${error instanceof Error ? error.message : String(error)}`]
        throw error
      }
    })
    return progress
  }

  async #recount(progress: AuditProgress): Promise<readonly string[]> {
    const context = this.#context
    const { build } = context.points.summaries()
    const state = await context.snapshot()
    try {
      const result = await auditSummaries(state, (chunks) => {
        progress.pages++
        progress.done = Math.min(progress.total, progress.done + chunks)
        context.task(auditTask).progressed()
        return context.turn()
      })
      const reason = result?.mismatches[0] ?? (result?.fitsAgain ? 'the placements fit their limit again' : undefined)
      if (reason !== undefined) await this.#builder.rebuild(reason, build)
      return result?.mismatches ?? []
    } finally {
      await state.close()
    }
  }
}
