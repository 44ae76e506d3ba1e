/** The public types of groups and temporary keys. All need cluster version 4 (docs/operating/users.md). */

import type { Grant, GrantLevel } from '../../model/access/rules.ts'
import type { Credentials } from '../../model/access/security.ts'
import type { CallLimits } from '../api/call-limits.ts'

export interface GroupEntry {
  readonly name: string
  readonly createdMs: number
  /** Names of the attached policies. */
  readonly policies: readonly string[]
  readonly grants: readonly Grant[]
  /** Without the logins that a role maps to it. */
  readonly memberCount: number
}

/** Removing a user, policy or grant that the group lacks is NOT_FOUND. */
export interface GroupChange {
  /** At most 1,000. */
  readonly addUsers?: readonly string[] | undefined
  /** At most 1,000. */
  readonly removeUsers?: readonly string[] | undefined
  /** Names of policies. */
  readonly attach?: readonly string[] | undefined
  readonly detach?: readonly string[] | undefined
  /** `place` is `BUCKET[/PREFIX]`. The level `none` removes a grant. */
  readonly grants?: readonly { readonly level: GrantLevel | 'none'; readonly place: string }[] | undefined
}

export interface Groups {
  add(
    name: string,
    options?: CallLimits & {
      readonly policies?: readonly string[] | undefined
      readonly users?: readonly string[] | undefined
    },
  ): Promise<void>
  /** Makes all of the change or none of it. */
  change(name: string, change: GroupChange, options?: CallLimits): Promise<void>
  list(options?: CallLimits): Promise<GroupEntry[]>
  /** The group with the names of its members. */
  get(name: string, options?: CallLimits): Promise<GroupEntry & { readonly members: readonly string[] }>
  /** CONDITION_FAILED while it has members. */
  remove(name: string, options?: CallLimits): Promise<void>
}

export interface AssumeRoleOptions extends CallLimits {
  /** 900 to 43,200. Default 3,600. The key never outlives the caller's. */
  readonly durationSeconds?: number | undefined
  /** A policy document of at most 2,048 bytes, which must allow each request too. */
  readonly policy?: string | object | undefined
  /** For the audit log. */
  readonly sessionName?: string | undefined
}

export interface TemporaryKey extends Credentials {
  readonly sessionToken: string
  readonly expiresMs: number
  /** The user's name. */
  readonly user: string
}

/** How a key differs from a stored key with the rights of its user. */
export interface KeyLimits {
  /** The policy document that must allow each request too. */
  readonly policy: string | null
  readonly isTemporary: boolean
  readonly isConsoleLogin: boolean
  readonly sessionName: string | null
  /** The role that it comes from. */
  readonly role: string | null
  readonly expiresMs: number | null
}

/** A gateway's client, whose signature the gateway has verified with `credentials`. */
export interface GatewayClient {
  readonly credentials: Credentials
  readonly sourceIp?: string | undefined
  readonly isTls: boolean
  readonly tlsVersion?: string | undefined
}

/** Names a stored or a temporary key. */
export interface KeyReference {
  readonly accessKeyId: string
  readonly sessionToken?: string | undefined
}
