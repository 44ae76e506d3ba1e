/**
 * Tracks how far the journal of each `server` member is synced (docs/RULES.md, history rules 7 and 8).
 *
 * It lives in memory, because an entry about the journal would itself have to be journaled. A new leader's first entries make
 * every machine report again.
 */

import type { AppliedRecord } from '../../../core/meta/schema/records.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { historyVersion } from '../../../model/history/mark.ts'
import { backupAgeLimits } from '../../../model/objects/backup-schedule.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

const lagMsMax = 10_000

/** The last synced entry. All are 0 until the machine has reported. */
type Synced = Pick<AppliedRecord, 'index' | 'timeMs' | 'digest'>

interface Progress extends Synced {
  /** An entry that the journal lacks, and since when, in monotonic time. */
  awaited: { readonly index: number; readonly sinceMs: number } | undefined
  /** It has kept deleted data since its last report. */
  hasCovered: boolean
}

export class JournalProgress {
  readonly #context: LeaderContext
  readonly #released: (fromMs: number) => void
  readonly #machines = new Map<string, Progress>()

  /** `released` is called when a journal no longer needs data that was deleted from `fromMs` on. */
  constructor(context: LeaderContext, released: (fromMs: number) => void) {
    this.#context = context
    this.#released = released
    this.followMembers()
  }

  /** Call it when the machines or the cluster version may have changed. */
  followMembers(): void {
    if (this.#context.version < historyVersion) return
    for (const { name, role, member } of this.#context.points.machines())
      if (member !== undefined && role !== 'witness') this.#of(name)
    this.applied()
  }

  applied(): void {
    const { appliedIndex: index, appliedDigest } = this.#context
    for (const progress of this.#machines.values()) {
      // A journal leaves out the latest entries if they change nothing.
      if (progress.index >= index || progress.digest === appliedDigest) progress.awaited = undefined
      else progress.awaited ??= { index, sinceMs: this.#context.nowMs() }
    }
  }

  report(machine: string, synced: Synced): void {
    const progress = this.#of(machine)
    if (progress.hasCovered) this.#released(this.#context.startOf(progress.timeMs))
    Object.assign(progress, synced, { hasCovered: false })
    if (synced.index >= (progress.awaited?.index ?? 0)) progress.awaited = undefined
    this.applied()
  }

  /** True if the machine keeps a journal that may lack a delete of this time. */
  covers(machine: string, trashedMs: number): boolean {
    const progress = this.#machines.get(machine)
    if (progress?.awaited === undefined || trashedMs < this.#context.startOf(progress.timeMs)) return false
    progress.hasCovered = true
    return true
  }

  /** Also true for a member that is down. */
  isLagging(machine: string): boolean {
    return this.#context.nowMs() - (this.#machines.get(machine)?.awaited?.sinceMs ?? Infinity) > lagMsMax
  }

  notices(): HealthFinding[] {
    return this.#lags().flatMap(({ machine, lagMs }) => {
      if (lagMs <= lagMsMax) return []
      const summary = `the metadata journal of machine ${machine} is ${Math.floor(lagMs / 1000)} s behind: check its disks and the log of "holdfast server"`
      return [{ code: 'JOURNAL_LAGGING', severity: 'notice', summary }]
    })
  }

  samples(): Sample[] {
    const lagMs = Math.max(0, ...this.#lags().map((one) => one.lagMs))
    return [{ name: 'holdfast_journal_lag_seconds', value: lagMs / 1000 }]
  }

  /** A member that is down or still joining has a finding of its own. */
  #lags(): { readonly machine: string; readonly lagMs: number }[] {
    const context = this.#context
    const voters = context.replicator.status().peers.filter(({ reachable, role }) => reachable && role !== 'learner')
    return context.points.machines().flatMap(({ name, member }) => {
      const sinceMs = this.#machines.get(name)?.awaited?.sinceMs
      if (sinceMs === undefined || !voters.some(({ id }) => id === member?.id)) return []
      return [{ machine: name, lagMs: context.nowMs() - sinceMs }]
    })
  }

  /** Forgets the machine that was used least recently if there are too many. */
  #of(machine: string): Progress {
    const progress = this.#machines.get(machine) ?? {
      index: 0,
      timeMs: 0,
      digest: 0,
      awaited: undefined,
      hasCovered: false,
    }
    this.#machines.delete(machine)
    this.#machines.set(machine, progress)
    const [oldest = ''] = this.#machines.keys()
    if (this.#machines.size > backupAgeLimits.machinesMax) this.#machines.delete(oldest)
    return progress
  }
}
