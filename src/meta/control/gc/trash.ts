/** The manifests of deleted objects and aborted uploads: finds the claims on them, and drops their references. */

import { type Claim, fullGraceMs, graceFloorMs, strongestClaim } from '../../../core/space/claims.ts'
import { StoreError } from '../../../model/errors.ts'
import type { TrashEntry } from '../../state/queries.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { graceTimeMs } from './grace.ts'
import { RangeCursor } from './range-cursor.ts'

/**
 * Maximum pages dropped at once. The batch doubles after a fast round and halves after a slow one: small objects need
 * batching to keep up with client deletes, but a page of 512 chunks delays clients.
 */
const pagesMax = 64
const roundMs = 50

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
  /** The entries to pass to the next `drop`. */
  batch = 1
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

  /** Drops the next page of each entry. */
  async drop(entries: readonly TrashEntry[]): Promise<void> {
    const startMs = this.#context.nowMs()
    await Promise.all(entries.map((entry) => this.#dropPage(entry)))
    const isLong = this.#context.nowMs() - startMs > roundMs
    this.batch = Math.min(pagesMax, Math.max(1, isLong ? this.batch / 2 : this.batch * 2))
  }

  async #dropPage({ manifest, nextPage }: TrashEntry): Promise<void> {
    const reply = await this.#context.propose({ kind: 'dropPage', manifest, page: nextPage })
    if (!reply.ok) throw new StoreError(reply.code, `drop a page of a deleted manifest: ${reply.message}`)
  }
}
