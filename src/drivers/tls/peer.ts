/** The certificate of the peer of a TLS connection: whether it is trusted, for how long, and why not. */

import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import type { NodeIdentity } from '../../model/access/security.ts'
import { formatTime, identityOf, validityOf } from './identity.ts'
import type { TlsMaterial } from './types.ts'

/** The ALPN names of the protocols on a node's port. */
export const alpn = { http2: 'h2', lane: 'holdfast-lane/1' } as const

/** How often open connections are compared with the clock and the trusted CAs. */
export const recheckMs = 1000
const chainLengthMax = 8

/** The text of a certificate comes from the peer, so it is shortened and stripped of control characters. */
export function printable(text: string): string {
  const line = text.replaceAll('\n', ', ').replace(/[^\x20-\x7e]/g, '?')
  return line.length > 300 ? `${line.slice(0, 300)}...` : line
}

const startMs = (certificate: X509Certificate): number => validityOf(certificate).notBeforeMs
const endMs = (certificate: X509Certificate): number => validityOf(certificate).notAfterMs

function isSignedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
}

const authorities = new WeakMap<TlsMaterial, readonly X509Certificate[]>()

function authoritiesOf(material: TlsMaterial): readonly X509Certificate[] {
  let parsed = authorities.get(material)
  if (parsed === undefined) {
    const texts = material.ca?.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
    parsed = texts.map((text) => new X509Certificate(text))
    authorities.set(material, parsed)
  }
  return parsed
}

/** The chain of a peer that has completed its handshake. OpenSSL has verified it, unless `problem` says otherwise. */
export class Peer {
  readonly leaf: X509Certificate
  /** The leaf first. */
  readonly #chain: readonly X509Certificate[]
  /** The name of OpenSSL's verification error. */
  readonly #verifyError: string | undefined
  #checked: { readonly material: TlsMaterial; readonly untilMs: number } | undefined

  private constructor(leaf: X509Certificate, issuers: readonly X509Certificate[], verifyError: string | undefined) {
    this.leaf = leaf
    this.#chain = [leaf, ...issuers]
    this.#verifyError = verifyError
  }

  /** Undefined if the peer sent no certificate. */
  static of(socket: TLSSocket): Peer | undefined {
    const chain: X509Certificate[] = []
    let next: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true)
    while (next?.raw !== undefined && chain.length < chainLengthMax) {
      chain.push(new X509Certificate(next.raw))
      next = next.issuerCertificate === next ? undefined : next.issuerCertificate
    }
    const [leaf, ...issuers] = chain
    return leaf && new Peer(leaf, issuers, socket.authorized ? undefined : String(socket.authorizationError))
  }

  /** The node that the certificate names, of any cluster. */
  identity(): NodeIdentity | undefined {
    return identityOf(this.leaf)
  }

  /** The node that the certificate names, if that is in the cluster of `material`. */
  nodeOfCluster(material: TlsMaterial): NodeIdentity | undefined {
    const identity = this.identity()
    return identity?.cluster === material.own?.identity.cluster ? identity : undefined
  }

  /** Why the handshake could not verify the chain, as a predicate for "the certificate". `judge` names this side. */
  problem(material: TlsMaterial, judge: string): string | undefined {
    const code = this.#verifyError
    if (code === undefined) return undefined
    if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') {
      // OpenSSL reports only the last error, and new dates would not help a foreign certificate.
      if (material.ca === undefined || this.#trustedUntilMs(material) > 0) return this.#outOfDate(code, judge)
    } else if (code === 'INVALID_PURPOSE') {
      return 'does not allow this use: it needs the extended key usages serverAuth and clientAuth'
    } else if (code === 'UNABLE_TO_GET_ISSUER_CERT') {
      return `leads to an intermediate CA whose root ${judge} does not trust; add the root CA to its CA file`
    } else if (!/ISSUER|SELF_SIGNED|SIGNATURE|UNTRUSTED/.test(code)) return `is not valid (${printable(code)})`
    const trusted = material.ca === undefined ? "the system's CAs" : 'its CA file'
    const issuer = printable(String(this.leaf.issuer))
    return `is signed by a CA that ${judge} does not trust (issuer "${issuer}" is not in ${trusted}); use the CA file and certificates of the same cluster`
  }

  #outOfDate(code: string, judge: string): string {
    const nowMs = Date.now()
    const isExpired = code === 'CERT_HAS_EXPIRED'
    const culprit = this.#chain.find((one) => (isExpired ? endMs(one) <= nowMs : startMs(one) > nowMs)) ?? this.leaf
    const state = isExpired ? 'has expired' : 'is not yet valid'
    const what = culprit === this.leaf ? state : `is signed by a CA that ${state}`
    const period = `valid from ${formatTime(startMs(culprit))} to ${formatTime(endMs(culprit))}`
    const advice = `${isExpired ? 'renew it, or ' : ''}check the clocks for skew`
    return `${what}: ${period}, and the clock of ${judge} shows ${formatTime(nowMs)}; ${advice}`
  }

  /** False once a verified chain has expired, or `material` no longer holds its CA. */
  isStillTrusted(material: TlsMaterial): boolean {
    if (this.#checked?.material !== material) this.#checked = { material, untilMs: this.#trustedUntilMs(material) }
    return Date.now() <= this.#checked.untilMs
  }

  /** The first expiry on the path from the leaf to a CA of `material`, or 0 if there is no such path. */
  #trustedUntilMs(material: TlsMaterial): number {
    if (material.ca === undefined) return endMs(this.leaf)
    let untilMs = Number.POSITIVE_INFINITY
    for (const [at, certificate] of this.#chain.entries()) {
      untilMs = Math.min(untilMs, endMs(certificate))
      const signers = authoritiesOf(material).filter(
        (ca) => ca.raw.equals(certificate.raw) || isSignedBy(certificate, ca),
      )
      if (signers.length > 0) return Math.min(untilMs, Math.max(...signers.map(endMs)))
      // The peer chose the rest of the chain, so each link is verified.
      const issuer = this.#chain[at + 1]
      if (issuer === undefined || !isSignedBy(certificate, issuer)) break
    }
    return 0
  }
}
