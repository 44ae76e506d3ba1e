/** The ports of a machine's enrollment. Keys and certificates are PEM texts. */

import type { CertificateRole } from '../../model/access/security.ts'
import type { Env } from '../../ports/env.ts'
import type { Log } from '../../ports/log.ts'
import type { NetClient } from '../../ports/net.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Authority, EnrollmentDriver } from '../../ports/security/enrollment.ts'

/** DIR/security. A name is a path below it, such as `certs/ca.pem`. */
export interface SecurityDirectory {
  /** For messages. */
  readonly path: string
  /** Without the content of subdirectories. Empty if the directory is missing. */
  list(): string[]
  /** Undefined if the file is missing. Throws CORRUPT if it is damaged, and IO if it may not be read. */
  read(name: string): string | undefined
  /** Durable and atomic. Creates the directories above the file. */
  write(name: string, text: string): Promise<void>
  /** Also removes the directories that `write` has created, if they are empty. */
  remove(name: string): void
}

export interface Certificate {
  readonly pem: string
  /** SHA-256 of the certificate in DER, in hex digits. */
  readonly hash: string
  /** Undefined for a CA. */
  readonly role: CertificateRole | undefined
  readonly hosts: readonly string[]
  readonly publicKey: Uint8Array
  readonly notBeforeMs: number
  readonly notAfterMs: number
  /** The time that revocations are compared with. */
  readonly issuedMs: number
  /** For a renewed CA, the verified hash of the original. */
  readonly renews?: string | undefined
  names(host: string): boolean
  isSignedBy(issuer: Certificate): boolean
}

export interface MachineKey {
  readonly pem: string
  /** A SubjectPublicKeyInfo in DER. */
  readonly publicKey: Uint8Array
  sign(challenge: Uint8Array): Uint8Array
}

export interface Pki extends Pick<EnrollmentDriver, 'issue' | 'verify'> {
  /** A certificate with the same name and key that is valid by any clock. */
  renewAuthority(authority: Authority): Promise<string>
  generateKey(): MachineKey
  /** Undefined if the text is malformed, or its private and public parts do not match. */
  parseKey(text: string): MachineKey | undefined
  /** Empty if the text is malformed. */
  parseCertificates(text: string): Certificate[]
}

export interface EnrollmentNetwork {
  /** A client that trusts only `ca`. It presents `own`, or no certificate. */
  connect(ca: string, log: Log, own?: { readonly cert: string; readonly key: string }): NetClient
  /** The unverified certificates of a server, the leaf first. Rejects with UNAVAILABLE or TLS_FAILED. */
  fetchChain(address: string, signal: AbortSignal): Promise<Certificate[]>
  /** Answers the leader's probe of this machine's address. Rejects with PORT_IN_USE or USAGE. */
  listenForProbe(host: string, port: number): Promise<{ answer(challenge: Uint8Array): void; close(): Promise<void> }>
  /** Sends one text and receives one, without TLS. Without it, only members help each other to find the cluster. */
  readonly hints?: {
    /** Undefined after any failure. */
    exchange(address: string, text: string, signal: AbortSignal): Promise<string | undefined>
    listen(
      host: string,
      port: number,
      answer: (text: string) => string | undefined,
    ): Promise<{ close(): Promise<void> }>
  }
}

export interface EnrollmentEnv extends Pick<Env, 'clock' | 'entropy' | 'log'> {
  readonly crypto: Crypto
  readonly pki: Pki
  readonly network: EnrollmentNetwork
  readonly directory: SecurityDirectory
  /** The id of the running kernel, which a witness reports. */
  readonly boot?: string
}
