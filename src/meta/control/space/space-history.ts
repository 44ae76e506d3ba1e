/**
 * Measures how the free space of each pool changes. Each measurement lies within one term and uses the monotonic clock,
 * so neither an outage nor a wrong clock distorts a rate. From cluster version 5, the next leader continues the history.
 */

import { versionOf } from '../../../core/meta/schema/commands.ts'
import { keys } from '../../../core/meta/schema/keys.ts'
import { spaceHistoryRecord } from '../../../core/meta/usage/space-history.ts'
import { growthPerDay, type Period, withMeasurement } from '../../../core/space/forecast.ts'
import type { Pool } from '../../../core/space/outlook.ts'
import { StoreError } from '../../../model/errors.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

const storeMs = 3_600_000
/** Keeps the record below 400 KiB. */
const poolsMax = 256
/** ZFS and Btrfs report a size that varies a little. */
const resizedShare = 0.01

export class SpaceHistory {
  readonly #context: LeaderContext
  /** The pool that was measured last comes last. */
  readonly #periods = new Map<string, readonly Period[]>()
  #last: { readonly atMs: number; readonly pools: readonly Pool[] } | undefined
  #storedMs = Number.NEGATIVE_INFINITY

  constructor(context: LeaderContext) {
    this.#context = context
  }

  load(): void {
    const record = this.#context.points.records.get(keys.spaceHistory(), spaceHistoryRecord)
    for (const { key, periods } of record?.pools ?? []) this.#periods.set(key, periods)
  }

  growthOf({ key }: Pool): number | undefined {
    return growthPerDay(this.#periods.get(key) ?? [])
  }

  /** Records the change of each pool that the previous call also had, with the same size. */
  async measure(pools: readonly Pool[]): Promise<void> {
    const [last, atMs] = [this.#last, this.#context.nowMs()]
    this.#last = { atMs, pools }
    if (last === undefined) return
    for (const { key, capacityBytes, freeBytes } of pools) {
      const before = last.pools.find((pool) => pool.key === key)
      if (before === undefined || Math.abs(before.capacityBytes - capacityBytes) > resizedShare * capacityBytes)
        continue
      const periods = withMeasurement(this.#periods.get(key) ?? [], atMs - last.atMs, before.freeBytes - freeBytes)
      this.#periods.delete(key)
      this.#periods.set(key, periods)
    }
    for (const key of [...this.#periods.keys()].slice(0, -Math.max(poolsMax, pools.length))) this.#periods.delete(key)
    if (atMs - this.#storedMs < storeMs || this.#context.version < versionOf('setSpaceHistory', false)) return
    const stored = [...this.#periods].slice(-poolsMax).map(([key, periods]) => ({ key, periods }))
    const reply = await this.#context.propose({ kind: 'setSpaceHistory', pools: stored })
    if (!reply.ok) throw new StoreError(reply.code, `store the history of free space: ${reply.message}`)
    this.#storedMs = atMs
  }
}
