/** Reads a node's identity, host names and validity period from a certificate. Nothing here verifies the certificate. */

import type { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { domainToASCII } from 'node:url'
import { isNodeId } from '../../model/ids.ts'
import { type CertificateRole, certificateRoles, type NodeIdentity } from '../../model/access/security.ts'

export interface Validity {
  readonly notBeforeMs: number
  readonly notAfterMs: number
}

/** The syntax of a SPIFFE trust domain. */
export function isClusterName(name: string): boolean {
  return /^[a-z0-9][a-z0-9._-]{0,254}$/.test(name)
}

export function identityUri(cluster: string, role: CertificateRole, node: string): string {
  return `spiffe://${cluster}/${role}/${node}`
}

/** Node.js escapes a comma inside a name and quotes that name, so one name cannot pose as two. */
function alternativeNames(certificate: X509Certificate, ...kinds: readonly string[]): string[] {
  return (certificate.subjectAltName ?? '').split(', ').flatMap((entry) => {
    const kind = kinds.find((one) => entry.startsWith(`${one}:`))
    return kind === undefined ? [] : [entry.slice(kind.length + 1)]
  })
}

export function urisOf(certificate: X509Certificate): string[] {
  return alternativeNames(certificate, 'URI')
}

/** The prefixes of URI SANs: the time of issue of a backdated certificate, and the original of a renewed CA. */
export const uriPrefixes = { issued: 'urn:holdfast:issued:', renews: 'urn:holdfast:renews:' } as const

export function uriValue(certificate: X509Certificate, kind: keyof typeof uriPrefixes): string | undefined {
  const prefix = uriPrefixes[kind]
  return urisOf(certificate)
    .find((uri) => uri.startsWith(prefix))
    ?.slice(prefix.length)
}

/** The DNS names and IP addresses. */
export function hostsOf(certificate: X509Certificate): string[] {
  return alternativeNames(certificate, 'DNS', 'IP Address')
}

export function dnsName(host: string): string {
  return (domainToASCII(host) || host).replace(/\.$/, '')
}

/** True if a client that connects to `host` accepts the certificate's names. */
export function namesHost(certificate: X509Certificate, host: string): boolean {
  const isName = isIP(host) === 0
  return (isName ? certificate.checkHost(dnsName(host), { subject: 'never' }) : certificate.checkIP(host)) !== undefined
}

export function validityOf(certificate: X509Certificate): Validity {
  return { notBeforeMs: Date.parse(certificate.validFrom), notAfterMs: Date.parse(certificate.validTo) }
}

/** Undefined unless the certificate has exactly one `spiffe:` URI SAN, and that is `spiffe://CLUSTER/ROLE/NODE`. */
export function identityOf(certificate: X509Certificate): NodeIdentity | undefined {
  const [uri = '', second] = urisOf(certificate).filter((one) => /^"?spiffe:/i.test(one))
  const [, cluster = '', named, node = ''] = /^spiffe:\/\/([^/]+)\/([^/]+)\/([^/]+)$/.exec(uri) ?? []
  const role = certificateRoles.find((one) => one === named)
  if (second !== undefined || role === undefined || !isClusterName(cluster) || !isNodeId(node)) return undefined
  const issuedMs = Number(uriValue(certificate, 'issued'))
  return { cluster, role, node, ...validityOf(certificate), ...(Number.isSafeInteger(issuedMs) && { issuedMs }) }
}

/** A time in whole seconds, as certificates store it. */
export function formatTime(ms: number): string {
  return Number.isNaN(ms) ? 'an invalid date' : new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')
}

/** Completes "the certificate ..." if `nowMs` is outside the period. It shows the clock, which may be the fault. */
export function validityProblem({ notBeforeMs, notAfterMs }: Validity, nowMs: number): string | undefined {
  if (nowMs >= notBeforeMs && nowMs <= notAfterMs) return undefined
  const clock = `this machine's clock shows ${formatTime(nowMs)}`
  return nowMs < notBeforeMs
    ? `is not valid before ${formatTime(notBeforeMs)}, and ${clock}: correct the clock skew between the machines`
    : `expired at ${formatTime(notAfterMs)}, and ${clock}: renew it, or correct the clock skew`
}
