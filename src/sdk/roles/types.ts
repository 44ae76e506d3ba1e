/** The public types of roles and web identity (docs/operating/sso.md). */

import type { RoleSettings, StoredRoleSettings } from '../../model/roles/settings.ts'
import type { AssumeRoleOptions, GatewayClient } from '../access/identity-types.ts'
import type { CallLimits } from '../api/call-limits.ts'

export type { RoleSettings, StoredRoleSettings }

export interface RoleEntry {
  readonly name: string
  /** For `AWS_ROLE_ARN`. */
  readonly arn: string
  /** Rises with each change that ends the role's keys. */
  readonly revision: number
  readonly settings: StoredRoleSettings
  /** The role admits nobody until it is put again, even if a new user has the same name. */
  readonly isUserRemoved: boolean
}

/** A person or program that a provider has identified. */
export interface WebIdentity {
  readonly issuer: string
  readonly subject: string
  /** An e-mail address or a name, which the person may have chosen. */
  readonly displayName: string
}

export interface ExchangeOptions extends AssumeRoleOptions {
  /** A name or an ARN. Default: the only role with the token's issuer and audience. */
  readonly role?: string | undefined
  /** 900 to 43,200, by default 3,600. The role's `maxSessionSeconds` shortens it. */
  readonly durationSeconds?: number | undefined
  /** Random text. A later key for the same text, role, subject and policy can finish the native uploads of this one. */
  readonly renewalSecret?: string | undefined
  /** Only for gateways. With it, OVERLOADED is not retried. */
  readonly client?: Omit<GatewayClient, 'credentials'> | undefined
}

export interface RoleSession extends WebIdentity {
  /** For `connect` or an S3 client. */
  readonly credentials: {
    readonly accessKeyId: string
    readonly secretAccessKey: string
    readonly sessionToken: string
  }
  readonly expiresMs: number
  readonly durationSeconds: number
  readonly role: string
  readonly audience: string
  /** The user that the key acts as. */
  readonly user: string
  /** The groups that the role mapped from the token. */
  readonly groups: readonly string[]
  readonly consoleLogin: boolean
}

/** Roles need cluster version 4. */
export interface Roles {
  /** Creates or replaces a role. A change that takes anything away ends the keys that came from the role. */
  put(name: string, settings: RoleSettings, options?: CallLimits): Promise<void>
  /** Rejects with NOT_FOUND. */
  get(name: string, options?: CallLimits): Promise<RoleEntry>
  /** Sorted by name. */
  list(options?: CallLimits): Promise<RoleEntry[]>
  /** Ends the keys that came from the role. The users that its logins created stay. */
  remove(name: string, options?: CallLimits): Promise<void>
  /**
   * Exchanges a web identity token for a temporary key. The client needs only the cluster's CA. Rejects with
   * UNAUTHENTICATED for a bad token, PERMISSION_DENIED if the role does not admit it, or UNAVAILABLE with the reason
   * `provider-down`.
   */
  exchange(token: string, options?: ExchangeOptions): Promise<RoleSession>
}
