/** Decides from the cluster status whether a rolling upgrade may restart a machine. */

import { archiveCodes } from '../../model/archive/archive-codes.ts'
import type { HealthCodeName } from '../../model/health-codes.ts'
import { type ClusterStatus, firstProblem, uncheckedReason } from '../drills/state.ts'

const ofDeliveries: readonly HealthCodeName[] = [
  'REPLICATION_BROKEN',
  'REPLICATION_LAG',
  'REPLICATION_PARKED',
  'REPLICATOR_MISSING',
  'EXPIRY_WAITING',
  'ALERT_FAILING',
  'TAKEOVER_PENDING',
]
/** PUTS_REFUSED and META_LOW_SPACE report the lack of space itself. */
const forecasts: readonly HealthCodeName[] = ['SPACE_LOW', 'META_FILLING_UP']
/** A healthy cluster can have these too. */
const ofHealthy: readonly HealthCodeName[] = ['VERSION_BEHIND', 'META_LEARNER', 'CERT_EXPIRING', 'CERT_MISSING']

/**
 * What the cluster sends elsewhere, and what it will lack later, does not decide whether it serves without one machine.
 * Such a finding can last for weeks, and the new release may be its remedy. Every other code stops a roll.
 */
const unrelatedCodes: ReadonlySet<string> = new Set([
  ...Object.keys(archiveCodes),
  ...ofDeliveries,
  ...forecasts,
  ...ofHealthy,
])

/** Why no machine may stop now, or undefined. A full disk is allowed, because the caller checks that puts still fit. */
export function unfitReason(status: ClusterStatus): string | undefined {
  if (status.verdict === 'degraded') {
    const related = status.codes.find(({ code }) => !unrelatedCodes.has(code))
    if (related !== undefined) return `the cluster is degraded: ${related.summary}`
  } else if (status.verdict !== 'healthy') return `the cluster is ${status.summary}`
  return uncheckedReason(status) ?? firstProblem(status, true)
}
