/** Brings a report of usage into the replicated state. */

import { accessLimits } from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import {
  type ReportedTraffic,
  type Traffic,
  usageLimits,
  type UsageReport,
  usageVersion,
} from '../../model/usage/traffic.ts'
import type { Env } from '../../ports/env.ts'
import { hexId, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaCalls } from '../../wire/methods.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { proposeTo, requireLeader, type WriteDeps } from '../rpc/propose.ts'
import { boundedCount } from '../rpc/requests.ts'

/** Of a bucket or a user. */
const nameLengthMax = accessLimits.keyIdBytesMax

function toRows(rows: readonly holdfast.v1.ReportedTraffic[], field: string): ReportedTraffic[] {
  boundedCount(rows, field, 0, usageLimits.reportedMax)
  return rows.map(({ name, number, traffic: sent }) => {
    if (name.length > nameLengthMax) {
      throw new StoreError('INVALID_ARGUMENT', `field ${field} has a name of more than ${nameLengthMax} characters`)
    }
    const counter = (of: keyof Traffic): number => safeCounter(sent?.[of] ?? 0, of)
    const traffic = {
      requests: counter('requests'),
      receivedBytes: counter('receivedBytes'),
      sentBytes: counter('sentBytes'),
      throttled: counter('throttled'),
    }
    return { name, number: safeCounter(number, 'number'), traffic }
  })
}

/** Throws INVALID_ARGUMENT. */
export function toReport({ source, sequence, buckets, users }: holdfast.v1.ReportUsageRequest): UsageReport {
  return {
    source: hexId(source, 'source'),
    sequence: safeCounter(sequence, 'sequence'),
    buckets: toRows(buckets, 'buckets'),
    users: toRows(users, 'users'),
  }
}

/** An older cluster drops the report. An error would show as a failed call every two seconds. */
export async function recordReport(deps: WriteDeps & Pick<HandlerDeps, 'env'>, report: UsageReport): Promise<void> {
  requireLeader(deps)
  if ((deps.machine.cluster()?.version ?? 0) < usageVersion) return
  const { refusals: _inMemory, ...counted } = report
  if (counted.buckets.length + counted.users.length === 0) return
  await proposeTo(deps, { kind: 'addUsage', nowMs: deps.env.clock.wallMs(), ...counted })
}

/** For a meta node's own report. A follower has served reads, or has led until now. */
export function sendReport(
  deps: WriteDeps & { readonly env: Env; readonly replicator: Pick<RaftReplicator, 'addressOf'> },
  report: UsageReport,
): Promise<unknown> {
  const { id, leader = id } = deps.replicator.status()
  if (leader === id) return recordReport(deps, report)
  const options = { timeoutMs: usageLimits.reportMs }
  return deps.env.net.call(deps.replicator.addressOf(leader), metaCalls.reportUsage, report, options)
}
