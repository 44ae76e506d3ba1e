/** The public types of join tokens and the replicated CA. They need cluster version 4 and the mode `required`. */

import type { MachineRole } from '../../model/enrollment/machines.ts'
import type { TokenState } from '../../model/enrollment/token.ts'
import type { CallLimits } from '../api/call-limits.ts'

export type { MachineRole, TokenState }

/** An option that is left out keeps the value of the last import. */
export interface ImportAuthorityOptions extends CallLimits {
  /** The CA's certificate, as PEM text. */
  readonly ca: string
  /** Its private key, as PEM text. */
  readonly caKey: string
  /** The access key that `server` machines receive for administration. */
  readonly adminKeyId?: string | undefined
  /** The access key that `server` machines show for S3. */
  readonly s3KeyId?: string | undefined
  /** The lifetime of the certificates of machines: 10 s to 3650 days, at first 365 days. */
  readonly certificateMs?: number | undefined
}

export interface AuthorityAdmin {
  /** Stores the CA that the nodes trust, with its key encrypted under the master key. */
  import(options: ImportAuthorityOptions): Promise<void>
  /** Records that an operator has a copy of the master key with this check value. CONFLICT for another key. */
  noteMasterKeyExport(check: string, options?: CallLimits): Promise<void>
}

export interface CreateTokenOptions extends CallLimits {
  /** Default `server`, which gives full control of the cluster. */
  readonly role?: MachineRole | undefined
  /** Default 24 hours, at most 3650 days. */
  readonly ttlMs?: number | undefined
  /** How many machines it admits. Default: no limit. */
  readonly uses?: number | undefined
}

export interface CreatedToken {
  /** The cluster keeps only a hash of it. */
  readonly token: string
  readonly id: string
  readonly expiresMs: number
}

export interface TokenEntry {
  readonly id: string
  readonly role: MachineRole
  readonly state: TokenState
  readonly createdMs: number
  readonly expiresMs: number
  /** The machines that it has admitted. */
  readonly uses: number
  /** Null: no limit. */
  readonly usesMax: number | null
  /** The user who created it. Absent for a node, and for a token from before cluster version 5. */
  readonly createdBy?: string
}

export interface TokensAdmin {
  /** CONDITION_FAILED until the CA is imported. QUOTA_EXCEEDED while 256 tokens are valid. */
  create(options?: CreateTokenOptions): Promise<CreatedToken>
  /** The oldest first. */
  list(options?: CallLimits): Promise<readonly TokenEntry[]>
  /** Machines that have joined with it stay. */
  revoke(id: string, options?: CallLimits): Promise<void>
}

export interface EnrollmentAdmin {
  readonly authority: AuthorityAdmin
  /** The tokens with which machines join. */
  readonly tokens: TokensAdmin
}
