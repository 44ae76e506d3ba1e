/** The security metrics that every node exports. */

import { securityModes } from '../model/access/security.ts'
import type { Metrics, Sample } from '../ports/metrics.ts'
import type { AuditLog, NodeSecurity } from '../ports/security/node-security.ts'

const denials = ['UNAUTHENTICATED', 'PERMISSION_DENIED']

export function securitySamples(security: Pick<NodeSecurity, 'mode' | 'expiresMs'>): Sample[] {
  const active = security.mode()
  const samples = securityModes.map(
    (mode): Sample => ({ name: 'holdfast_security_mode', value: mode === active ? 1 : 0, labels: { mode } }),
  )
  const expiresMs = security.expiresMs()
  if (expiresMs === undefined) return samples
  return [...samples, { name: 'holdfast_certificate_expiry_timestamp_seconds', value: expiresMs / 1000 }]
}

/** Counts denials where they are audited, which every part of a node does. */
export function countingDenials(audit: AuditLog, metrics: Metrics): AuditLog {
  // A series must exist before its first increase, or Prometheus misses that increase.
  for (const code of denials) metrics.count('holdfast_access_denied_total', 0, { code })
  return {
    recordsData: audit.recordsData,
    record: (entry, coalesce) => {
      if (denials.includes(entry.result)) metrics.count('holdfast_access_denied_total', 1, { code: entry.result })
      audit.record(entry, coalesce)
    },
  }
}
