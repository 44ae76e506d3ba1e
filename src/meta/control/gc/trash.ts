/** The manifests of deleted objects and aborted uploads: finds the claims on them, and drops their references. */

import { tableRecord, uploadKeys } from '../../../core/meta/schema/upload-records.ts'
import { type Claim, fullGraceMs, graceFloorMs, strongestClaim } from '../../../core/space/claims.ts'
import { StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import type { TrashEntry } from '../../state/queries.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { graceTimeMs } from './grace.ts'
import { RangeCursor, type Verdict } from './range-cursor.ts'

/**
 * Small objects need batching to keep up with client deletes, but many chunks at once delay clients. A batch's size must not
 * depend on its duration: where every commit is slow, it would shrink to one object while writers wait for the space.
 */
const pagesMax = 64
const chunksMax = limits.pageChunksMax

export interface ClaimHolder {
  covers(entry: TrashEntry): boolean
  /** The claim yields. The entry's first page is dropped only after this has ended. */
  giveUp(entry: TrashEntry): Promise<void> | void
  /** True if each of its claims has lost some data already. */
  isGivenUp?(): boolean
}

export class Trash {
  readonly holders = new Map<'backup' | 'download', ClaimHolder>()
  /** Readers renew their claims at a new leader. Nothing is dropped before this monotonic time. */
  opensMs: number
  readonly #context: LeaderContext
  readonly #cursors: RangeCursor<TrashEntry>[] = []

  constructor(context: LeaderContext) {
    this.#context = context
    this.opensMs = context.nowMs() + graceFloorMs
  }

  /** A cursor for the whole term. Skip covered entries with the reason `claimed`. */
  cursor(): RangeCursor<TrashEntry> {
    const cursor = new RangeCursor<TrashEntry>(this.#context, (...range) => this.#context.queries.trash(...range))
    this.#cursors.push(cursor)
    return cursor
  }

  added(sinceMs: number): void {
    for (const cursor of this.#cursors) cursor.added(sinceMs)
  }

  released(fromMs: number): void {
    for (const cursor of this.#cursors) cursor.retry('claimed', fromMs)
  }

  /** The strongest claim on a manifest or an unreferenced chunk, `aheadMs` from now. */
  claimOn(entry: TrashEntry | { readonly sinceMs: number }, aheadMs = 0): Claim {
    const context = this.#context
    const { config, deletesHeld } = context
    // A manifest without its first page serves no reader and no restore.
    const isWhole = 'manifest' in entry && entry.nextPage === 0
    return strongestClaim(config, {
      ageMs: graceTimeMs(context, fullGraceMs(config)) + aheadMs - context.startOf(entry.sinceMs),
      deletesHeld,
      isInBackup: isWhole && this.holders.get('backup')?.covers(entry) === true,
      isInDownload: isWhole && this.holders.get('download')?.covers(entry) === true,
    })
  }

  /** Ends the claims that cover the entries. */
  async giveUp(entries: readonly TrashEntry[]): Promise<void> {
    for (const entry of entries) {
      for (const holder of this.holders.values()) if (holder.covers(entry)) await holder.giveUp(entry)
    }
  }

  /** The entries for one `drop`. `judge` sees no entry after the batch is full. */
  batch(
    cursor: RangeCursor<TrashEntry>,
    graceMs: number,
    judge: (entry: TrashEntry) => Verdict,
  ): Promise<TrashEntry[]> {
    let chunks = 0
    return cursor.take(graceMs, pagesMax, (entry) => {
      const verdict = chunks < chunksMax ? judge(entry) : 'stop'
      if (verdict === 'take') chunks += this.#chunksOf(entry)
      return verdict
    })
  }

  /** Of the entry's next page, or of its next group of parts. */
  #chunksOf({ manifest, nextPage }: TrashEntry): number {
    const { points } = this.#context
    const page = points.page(manifest, nextPage)
    return page?.length ?? points.records.get(uploadKeys.table(manifest), tableRecord)?.groups[nextPage]?.chunks ?? 0
  }

  /** Drops the next page of each entry. */
  async drop(entries: readonly TrashEntry[]): Promise<void> {
    await Promise.all(entries.map((entry) => this.#dropPage(entry)))
  }

  async #dropPage({ manifest, nextPage }: TrashEntry): Promise<void> {
    const reply = await this.#context.propose({ kind: 'dropPage', manifest, page: nextPage })
    if (!reply.ok) throw new StoreError(reply.code, `drop a page of a deleted manifest: ${reply.message}`)
  }
}
