/**
 * Renews the lease of an archive in the leader's memory. An entry every 2.5 s would go through the journal, and keep the
 * data disks of an idle cluster writing.
 *
 * Invariants: only a lease that is in force is renewed here, so no grant to another holder can be on its way. A new leader
 * counts each lease as renewed at the start of its term, because it does not know the renewals of the last one.
 */

import { holderOf, type StoredJob } from '../../core/meta/jobs/read.ts'
import { jobLimits } from '../../model/replication/jobs.ts'
import type { LeaderContext } from '../control/runtime/leader-context.ts'

/** An earlier leader would give the job away when its record is old. */
const quietRenewalVersion = 6
/** Longer than status waits before it calls a directory absent. */
const rememberedMs = 10 * jobLimits.leaseMs

export class LeaseRenewals {
  readonly #context: LeaderContext
  /** By job, in monotonic time. */
  readonly #renewedMs = new Map<number, number>()

  constructor(context: LeaderContext) {
    this.#context = context
  }

  /** `apply` reads the leases of replication rules, so those stay in the log. */
  #covers({ settings, lease }: StoredJob): boolean {
    const { version, appliedIncarnation } = this.#context
    const isGranted = lease.holder !== '' && lease.incarnation === appliedIncarnation
    return isGranted && settings.of === 'archive' && version >= quietRenewalVersion
  }

  /** Undefined while no lease is in force. */
  holderOf(job: StoredJob): string | undefined {
    const context = this.#context
    const renewedMs = this.#renewedMs.get(job.number) ?? context.startedMs
    if (this.#covers(job) && context.nowMs() - renewedMs < jobLimits.leaseMs) return job.lease.holder
    return holderOf(job.lease, context.appliedIncarnation, context.env.clock.wallMs())
  }

  /** The least time since the job was created, renewed or released. */
  quietMs({ number, lease, settings }: StoredJob): number {
    const context = this.#context
    const recordedMs = context.env.clock.wallMs() - Math.max(lease.renewedMs, settings.createdMs)
    return Math.min(Math.abs(recordedMs), context.nowMs() - (this.#renewedMs.get(number) ?? context.startedMs))
  }

  /** Call after a barrier. False if the renewal needs an entry. */
  renew(job: StoredJob, generation: number): boolean {
    if (!this.#covers(job) || job.lease.generation !== generation || this.holderOf(job) === undefined) return false
    const nowMs = this.#context.nowMs()
    for (const [number, atMs] of this.#renewedMs) if (nowMs - atMs >= rememberedMs) this.#renewedMs.delete(number)
    this.#renewedMs.set(job.number, nowMs)
    return true
  }
}
