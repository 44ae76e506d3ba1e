/** The security metrics of nodes and services. */

import { type CertificateValidity, certificateUses, warningMs } from '../model/access/certificate-expiry.ts'
import { securityModes } from '../model/access/security.ts'
import type { Metrics, Sample } from '../ports/metrics.ts'
import type { AuditLog, NodeSecurity } from '../ports/security/node-security.ts'

const denials = ['UNAUTHENTICATED', 'PERMISSION_DENIED']

export function securitySamples(security: Pick<NodeSecurity, 'mode' | 'certificates'>): Sample[] {
  const active = security.mode()
  const samples = securityModes.map(
    (mode): Sample => ({ name: 'holdfast_security_mode', value: mode === active ? 1 : 0, labels: { mode } }),
  )
  return [...samples, ...certificateSamples(security.certificates?.() ?? [])]
}

export function certificateSamples(certificates: readonly CertificateValidity[]): Sample[] {
  if (certificates.length === 0) return []
  const warnings = certificateUses.flatMap((certificate): Sample[] => {
    const times = certificates.filter(({ use }) => use === certificate).map(warningMs)
    const value = Math.min(...times) / 1000
    return times.length === 0
      ? []
      : [{ name: 'holdfast_certificate_warning_timestamp_seconds', value, labels: { certificate } }]
  })
  const expiresMs = Math.min(...certificates.map(({ notAfterMs }) => notAfterMs))
  return [{ name: 'holdfast_certificate_expiry_timestamp_seconds', value: expiresMs / 1000 }, ...warnings]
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
