/** What the leader needs to admit machines: X.509, signatures, and a look at the address that a machine claims. */

import type { CertificateRole } from '../../model/access/security.ts'

/** PEM texts. */
export interface Authority {
  readonly cert: string
  readonly key: string
}

export interface NodeCertificateRequest {
  readonly role: CertificateRole
  readonly node: string
  readonly hosts: readonly string[]
  /** A SubjectPublicKeyInfo in DER. */
  readonly publicKey: Uint8Array
  readonly notBeforeMs: number
  readonly notAfterMs: number
  /** The time that revocations are compared with. Default: `notBeforeMs`. */
  readonly issuedMs?: number
}

export interface EnrollmentDriver {
  /** The CA of the bundle that has this key, alone. Throws USAGE unless this node trusts it for its cluster. */
  checkAuthority(authority: Authority): Authority
  /** SHA-256 of the certificate in DER, in hex digits. */
  hashOf(cert: string): string
  /** True if a certificate can hold this host name or IP address. */
  isHost(host: string): boolean
  /** Resolves with PEM. */
  issue(authority: Authority, request: NodeCertificateRequest): Promise<string>
  /** False also for a key that is malformed, not P-256, or not in its usual encoding. */
  verify(publicKey: Uint8Array, challenge: Uint8Array, signature: Uint8Array): boolean
  /** Connects to `address`, and sends nothing. Resolves with the problem unless it gets the proof of the challenge. */
  probe(address: string, challenge: Uint8Array): Promise<string | undefined>
  /** Like `probe`. True if `address` accepts the connection, and does not send the proof. */
  isTaken(address: string, challenge: Uint8Array): Promise<boolean>
}
