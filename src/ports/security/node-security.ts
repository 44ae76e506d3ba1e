/** What a meta or storage node needs to authenticate callers. src/main builds it from the node's options and files. */

import type { CertificateValidity } from '../../model/access/certificate-expiry.ts'
import type { NodeIdentity, SecurityMode } from '../../model/access/security.ts'
import type { Crypto } from './crypto.ts'
import type { EnrollmentDriver } from './enrollment.ts'
import type { WebIdentityDriver } from './web-identity.ts'

/** One line of the audit log. No field ever holds a secret. */
export interface AuditEntry {
  /** `user:NAME`, `ROLE:NODE`, `anonymous`, or `unknown` for a credential that was rejected. */
  readonly who: string
  /** The id of the access key that was presented. */
  readonly key?: string | undefined
  /** For a temporary key: the key that asked for it, and the name of its session. */
  readonly parent?: string
  readonly session?: string
  /** The role that the key comes from. */
  readonly role?: string
  /** A policy narrows the key. */
  readonly scoped?: true
  /** The address of the client for which a console or a gateway has made the call. */
  readonly client?: string
  /** The RPC or route. */
  readonly call: string
  /** The policy action. */
  readonly action?: string | undefined
  readonly resource?: string | undefined
  /** The caller's address. */
  readonly from: string
  /** `ok` or an error code. */
  readonly result: string
  readonly trace?: string | undefined
}

export interface AuditLog {
  /** True if successful data calls are recorded too. Admin calls and denials always are. */
  readonly recordsData: boolean
  /** Never blocks or throws. With `coalesce`, repeats of the entry may be written as one line with a count. */
  record(entry: AuditEntry, coalesce: boolean): void
}

/** Each write is atomic and durable, and loses no key. */
export interface MasterKeyStore {
  add(key: Uint8Array): Promise<void>
  /** Makes it the key that an export and the next start find first. */
  makeFirst(key: Uint8Array): Promise<void>
}

export interface MasterKeyFiles {
  /** All keys that the node would have if it started now. Throws USAGE. */
  read(): readonly Uint8Array[]
  /** Undefined if only the operator writes the files. */
  readonly store?: MasterKeyStore | undefined
}

export interface NodeSecurity {
  readonly crypto: Crypto
  readonly audit: AuditLog
  /** The mode that the node's options ask for. */
  readonly configured: SecurityMode
  /** The active mode: `required` while the cluster has recorded it, and otherwise the configured one. */
  mode(): SecurityMode
  /**
   * Applies the cluster's recorded mode at once, and stores it in the node's directories so that it survives a restart.
   * Rejects with USAGE if `required` is set and this node has no certificate. The node must then stop.
   */
  setRecorded(required: boolean): Promise<void>
  /** This node's current certificate. Undefined in mode `off`. */
  identity(): NodeIdentity | undefined
  /** The earliest expiry of this node's certificate and the CA that signed it. Undefined in mode `off`. */
  expiresMs(): number | undefined
  /** Of this node's certificate and each CA above it. */
  certificates?(): readonly CertificateValidity[]
  /**
   * The first key at the node's start, 32 bytes. Only on meta nodes, and there always present unless the configured mode is
   * `off`. It may have been rotated since, so seal and derive with meta/keys/ring.ts.
   */
  readonly masterKey: Uint8Array | undefined
  /** If absent, `masterKey` is the only key. */
  readonly masterKeyFiles?: MasterKeyFiles | undefined
  /** Only on a meta node that has a certificate. */
  readonly enrollment?: EnrollmentDriver | undefined
  /** Only callers with a token get the metrics, so they may hold names. */
  readonly hasMetricsToken?: boolean
  /** Absent in a simulated node. */
  readonly webIdentity?: WebIdentityDriver
  /** The check value of a lost master key that `masterKey` may replace. */
  readonly replacesMasterKey?: string | undefined
}
