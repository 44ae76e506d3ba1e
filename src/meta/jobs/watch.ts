/**
 * Opens an incident for a job that makes no progress, and decides when it closes. It polls only while jobs exist.
 *
 * T0 is the last save without an error, T1 the detection, T2 the time at which the job works again. At T3 it has
 * delivered every change before T2, apart from parked ones. Clients are not affected, so there is no T4.
 */

import type { IncidentRecord } from '../../core/meta/schema/records.ts'
import type { JobLag } from '../../model/replication/jobs.ts'
import { Alarm, type LeaderContext } from '../control/runtime/leader-context.ts'

export interface WatchedJob {
  readonly number: number
  readonly lag: JobLag
  /** The time of the last grant, save or release of its lease. */
  readonly renewedMs: number
}

/** `lastGoodMs` is wall time. */
export interface JobFailure {
  readonly kind: 'replication' | 'webhook'
  readonly name: string
  readonly lastGoodMs: number
  readonly reason: string
}

interface JobIncidentNote {
  readonly decisions: readonly string[]
  readonly decidedMs?: number
  readonly verifiedMs?: number
  readonly close?: boolean
}

interface Seen {
  readonly lastGoodMs: number
  /** Monotonic. Undefined while the job works. */
  readonly stalledSinceMs: number | undefined
}

const pollMs = 2000
/** A retry, a restart of the replicator or an election at the other site takes less. */
const graceMs = 15_000

function isStalled({ state }: JobLag): boolean {
  return state === 'broken' || state === 'held' || state === 'waiting'
}

/** Clients of 0.3 know no other kinds. A bucket never has both a rule and a migration. */
function incidentKindOf({ kind }: JobLag): JobFailure['kind'] {
  return kind === 'webhook' ? kind : 'replication'
}

function reasonOf({ kind, state, target, error }: JobLag): string {
  if (state === 'waiting') return 'no replicator runs it'
  if (kind === 'migration') return `it cannot copy from ${target}${error && `: ${error}`}`
  return `${state === 'held' ? 'it waits for an operator' : `it cannot deliver to ${target}`}${error && `: ${error}`}`
}

export class JobWatch {
  readonly #context: LeaderContext
  readonly #jobs: () => readonly WatchedJob[]
  readonly #failed: (failure: JobFailure) => void
  readonly #alarm: Alarm
  /** By job number. */
  #seen = new Map<number, Seen>()

  /** `failed` is called again at each poll while the failure lasts. */
  constructor(context: LeaderContext, jobs: () => readonly WatchedJob[], failed: (failure: JobFailure) => void) {
    this.#context = context
    this.#jobs = jobs
    this.#failed = failed
    this.#alarm = new Alarm(context, () => this.poll())
  }

  poll(): void {
    const jobs = this.#jobs()
    this.#seen = new Map(jobs.map((job) => [job.number, this.#observe(job)]))
    for (const { number, lag } of jobs) {
      const { lastGoodMs } = this.#seen.get(number) as Seen
      if (!this.isOverdue(number)) continue
      this.#failed({ kind: incidentKindOf(lag), name: lag.name, lastGoodMs, reason: reasonOf(lag) })
    }
    this.#alarm.set(jobs.length === 0 ? undefined : this.#context.nowMs() + pollMs)
  }

  #observe({ number, lag, renewedMs }: WatchedJob): Seen {
    // A paused job needs no replicator, so its lease may be old.
    const lastGoodMs = lag.state === 'paused' ? this.#context.env.clock.wallMs() : renewedMs
    if (!isStalled(lag)) return { lastGoodMs, stalledSinceMs: undefined }
    const before = this.#seen.get(number)
    return {
      lastGoodMs: before?.lastGoodMs ?? lastGoodMs,
      stalledSinceMs: before?.stalledSinceMs ?? this.#context.nowMs(),
    }
  }

  /** True if the job has made no progress for longer than the grace period. */
  isOverdue(number: number): boolean {
    const sinceMs = this.#seen.get(number)?.stalledSinceMs
    return sinceMs !== undefined && this.#context.nowMs() - sinceMs >= graceMs
  }

  /** The next update to the incident of a job, if any. */
  progress({ kind, subject, decidedMs }: IncidentRecord): JobIncidentNote | undefined {
    const job = this.#jobs().find(({ lag }) => incidentKindOf(lag) === kind && lag.name === subject)
    if (job === undefined) return { close: true, decisions: ['an operator removed it'] }
    const { lag } = job
    if (lag.state === 'paused') return { close: true, decisions: ['an operator paused it'] }
    if (isStalled(lag)) return undefined
    const wallMs = this.#context.env.clock.wallMs()
    if (decidedMs === 0) return { decidedMs: wallMs, decisions: [`it works again; changes behind: ${lag.lagObjects}`] }
    const isOnlyParked = lag.state === 'following' && lag.parked > 0 && lag.lagObjects === lag.parked
    if (wallMs - lag.lagSeconds * 1000 < decidedMs && !isOnlyParked) return undefined
    const parked = lag.parked === 0 ? '' : `; parked changes: ${lag.parked}`
    return { verifiedMs: wallMs, close: true, decisions: [`it has caught up${parked}`] }
  }
}
