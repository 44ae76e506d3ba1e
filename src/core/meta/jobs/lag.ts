/**
 * How far a job is behind. Every term is an upper bound that keeps growing while no replicator reports, so the result is
 * never smaller than the true lag.
 */

import type { FlowProgress, JobLag } from '../../../model/replication/jobs.ts'
import { openSubscriptions, parseWebhookState, positionOf } from '../../../model/replication/webhooks.ts'
import type { FeedBacklog } from '../feed/read.ts'
import type { StoredJob } from './read.ts'
import type { NoteTotals } from './schema.ts'

interface FlowLag {
  readonly changes: number
  readonly bytes: number
  /** No undelivered change is older than this. */
  readonly oldestMs: number
}

export interface LagFacts {
  readonly nowMs: number
  readonly hasHolder: boolean
  /** Why no replicator can take the job, or empty. */
  readonly obstacle: string
  /** No change of the job's bucket is older than this. */
  readonly bucketCreatedMs: number
  /** The state of a webhook's job, which has the cursors of its buckets. */
  readonly webhookState?: string | undefined
  /** Undefined if the feed cannot continue from the cursor. `bucket` defaults to that of the job. */
  readonly backlog: (cursor: string, bucket?: string) => FeedBacklog | undefined
}

function total({ count, dropped }: NoteTotals): number {
  return count + dropped
}

function flowLag(flow: FlowProgress, hasParked: boolean, facts: LagFacts): FlowLag {
  const own = flow.direction === 'out' ? facts.backlog(flow.cursor) : undefined
  const isExact = own !== undefined && flow.phase !== 'copying' && !hasParked && flow.copyObjects === 0
  const reportedMs = flow.completeToMs || facts.bucketCreatedMs
  return {
    changes: (own?.changes ?? flow.feedChanges) + flow.copyObjects,
    bytes: (own?.bytes ?? flow.feedBytes) + flow.copyBytes,
    oldestMs: isExact ? (own.firstMs ?? facts.nowMs) : reportedMs,
  }
}

/** A webhook follows the feeds of all its subscribed buckets, and has no lag without one. */
function webhookLags(spec: string, state: string, { nowMs, backlog }: LagFacts): FlowLag[] {
  const saved = parseWebhookState(state)
  const lags = openSubscriptions(spec, state).map((subscription) => {
    const { bucket, cursor, completeToMs } = positionOf(subscription, saved)
    const { changes, bytes, firstMs } = backlog(cursor, bucket) ?? { changes: 0, bytes: 0, firstMs: completeToMs }
    return { changes, bytes, oldestMs: firstMs ?? nowMs }
  })
  return [{ changes: 0, bytes: 0, oldestMs: nowMs }, ...lags]
}

function stateOf({ settings, progress: { flows } }: StoredJob, facts: LagFacts): JobLag['state'] {
  const has = (phase: FlowProgress['phase']): boolean => flows.some((flow) => flow.phase === phase)
  if (settings.paused) return 'paused'
  if (facts.obstacle !== '') return 'broken'
  if (has('held')) return 'held'
  if (!facts.hasHolder) return 'waiting'
  if (flows.some(({ error }) => error !== '')) return 'broken'
  return has('switching') ? 'switching' : has('copying') || flows.length === 0 ? 'copying' : 'following'
}

export function lagOf(job: StoredJob, facts: LagFacts): JobLag {
  const { of: kind, name, bucket, target } = job.settings
  const { flows, notes } = job.progress
  const parked = total(notes.parked)
  const lags =
    kind === 'webhook' && bucket === ''
      ? webhookLags(job.settings.spec, facts.webhookState ?? '', facts)
      : flows.map((flow) => flowLag(flow, parked > 0, facts))
  // A job without flows has delivered nothing.
  const oldestMs = lags.length === 0 ? facts.bucketCreatedMs : Math.min(...lags.map((lag) => lag.oldestMs))
  const sum = (start: number, field: 'changes' | 'bytes'): number =>
    Math.min(
      lags.reduce((all, lag) => all + lag[field], start),
      Number.MAX_SAFE_INTEGER,
    )
  return {
    kind,
    name,
    bucket,
    target,
    state: stateOf(job, facts),
    directions: flows.map(({ direction }) => direction),
    lagSeconds: Math.max(0, facts.nowMs - oldestMs) / 1000,
    lagObjects: sum(parked, 'changes'),
    lagBytes: sum(notes.parked.bytes, 'bytes'),
    parked,
    conflicts: total(notes.conflict),
    stranded: total(notes.stranded),
    error: facts.obstacle || (flows.find(({ error }) => error !== '')?.error ?? ''),
  }
}
