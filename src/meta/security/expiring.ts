/** The health codes for certificates that are missing, expire soon or have expired, on nodes and on services. */

import {
  type CertificateUse,
  type CertificateValidity,
  criticalMs,
  warningMs,
} from '../../model/access/certificate-expiry.ts'
import { type HealthFinding, withAdvice } from '../../model/health-codes.ts'
import { shortList } from '../../model/short-list.ts'
import type { ClientCertificate } from './client-certificates.ts'
import type { NodeOverview, Overview } from './overview.ts'

/** A node of an older release reports only an expiry. This lifetime gives its 14 days of warning. */
const assumedLifetimeMs = 4 * 14 * 86_400_000

export interface Holder {
  /** Such as `gateway g1`. */
  readonly name: string
  readonly certificates: readonly CertificateValidity[]
}

const nouns: Readonly<Record<CertificateUse, string>> = {
  cluster: 'certificate',
  ca: 'CA',
  https: 'HTTPS certificate',
  'client-ca': 'client CA',
  installed: 'installed certificate',
}

function holderOf({ role, node, certificates = [], certificateExpiresMs: notAfterMs }: NodeOverview): Holder {
  if (certificates.length > 0 || notAfterMs === 0) return { name: `${role} ${node}`, certificates }
  const assumed = { use: 'cluster', notBeforeMs: notAfterMs - assumedLifetimeMs, notAfterMs } as const
  return { name: `${role} ${node}, or its CA,`, certificates: [assumed] }
}

/** The clients whose certificate none of the `gateways` has reported. */
export function otherClients(clients: readonly ClientCertificate[], gateways: readonly Holder[]): Holder[] {
  const periodOf = ({ notBeforeMs, notAfterMs }: Omit<CertificateValidity, 'use'>): string =>
    `${notBeforeMs} ${notAfterMs}`
  const reported = new Set(gateways.flatMap(({ certificates }) => certificates.map(periodOf)))
  return clients
    .filter(({ identity }) => !reported.has(periodOf(identity)))
    .map(({ host, identity: { node, notBeforeMs, notAfterMs } }) => ({
      name: `replicator or gateway ${node} at ${host}`,
      certificates: [{ use: 'cluster', notBeforeMs, notAfterMs }],
    }))
}

function timeLeft(leftMs: number): string {
  const hours = Math.floor(leftMs / 3_600_000)
  if (leftMs <= 0) return 'has expired'
  return `expires in ${hours >= 48 ? `${Math.floor(hours / 24)} days` : hours >= 1 ? `${hours} h` : 'less than an hour'}`
}

/** A new machine can take the floating address before its ACME client is set up. Clients would refuse it. */
export function missingCertificateCodes(servers: readonly Holder[]): HealthFinding[] {
  const has = ({ certificates }: Holder, wanted: CertificateUse): boolean =>
    certificates.some(({ use }) => use === wanted)
  const lacking = servers.filter((one) => has(one, 'https') && !has(one, 'installed')).map(({ name }) => name)
  if (lacking.length === 0 || !servers.some((one) => has(one, 'installed'))) return []
  const cause = `other machines have an installed certificate, but it is missing on ${shortList(lacking)}`
  const next = 'run your ACME client or "holdfast cert install" there'
  return [{ code: 'CERT_MISSING', severity: 'warning', ...withAdvice(cause, next) }]
}

export function certificateCodes({ nodes, nowMs }: Overview, services: readonly Holder[] = []): HealthFinding[] {
  const expiring = [...nodes.map(holderOf), ...services]
    .flatMap(({ name, certificates }) => certificates.map((certificate) => ({ name, ...certificate })))
    .filter((one) => nowMs > warningMs(one))
    .sort((a, b) => a.notAfterMs - b.notAfterMs)
  const [first] = expiring
  if (first === undefined) return []
  const names = new Set(expiring.filter(({ name }) => name !== first.name).map(({ name }) => name.replace(/,.*/, '')))
  const others = names.size > 0 ? `, and those of ${shortList([...names])} follow` : ''
  const when = timeLeft(first.notAfterMs - nowMs)
  const cause = `the ${nouns[first.use]} of ${first.name} ${when}${others}`
  const severity = expiring.some((one) => nowMs > criticalMs(one)) ? 'critical' : 'warning'
  return [{ code: 'CERT_EXPIRING', severity, ...withAdvice(cause, 'renew it, or connections are refused') }]
}
