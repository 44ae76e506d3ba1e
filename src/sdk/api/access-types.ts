/** The public types of `store.access`: users, access keys, policies and the security mode (docs/SECURITY.md). */

import type { Grant, GrantLevel } from '../../model/access/rules.ts'
import type { Credentials, NodeRole, SecurityMode } from '../../model/access/security.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import type { BucketDetails } from './bucket-types.ts'
import type { CallLimits } from './call-limits.ts'

export type { Credentials, Grant, GrantLevel, NodeRole, SecurityMode }

export interface KeyEntry {
  readonly accessKeyId: string
  readonly user: string
  readonly createdMs: number
  /** Null if the key does not expire. */
  readonly expiresMs: number | null
  /** False unless the secret is stored under the cluster's current master key. Only then can it sign S3 requests. */
  readonly canSign: boolean
}

export interface UserEntry {
  readonly name: string
  readonly createdMs: number
  /** Names of the attached policies. */
  readonly policies: readonly string[]
  readonly grants: readonly Grant[]
  readonly keys: readonly KeyEntry[]
}

/** A new key. The cluster never shows its secret again. */
export interface NewKey extends Credentials {
  /** The user's name. */
  readonly name: string
}

export interface KeyOptions extends CallLimits {
  /** When the key stops working, in milliseconds since 1970 UTC. Default: never. */
  readonly expiresMs?: number | undefined
  /** Registers this key instead of a random one. Repeating the call with the same key succeeds. */
  readonly credentials?: Credentials | undefined
  /** Accepts a secret of 8 characters instead of 16 in `credentials`. Such a secret is easier to guess. */
  readonly allowShortSecret?: boolean | undefined
}

export interface Users {
  /** Adds a user with one access key. Without policies or grants, the user has no rights. */
  add(name: string, options?: KeyOptions & { readonly policies?: readonly string[] | undefined }): Promise<NewKey>
  list(options?: CallLimits): Promise<UserEntry[]>
  /** The user as an owner or as the grantee of an ACL. Undefined if there is no such user. */
  find(name: string, options?: CallLimits): Promise<Owner | undefined>
  /** Removes the user and revokes its keys. Its objects stay. */
  remove(name: string, options?: CallLimits): Promise<void>
}

export interface Keys {
  add(user: string, options?: KeyOptions): Promise<NewKey>
  /** The keys of `user`, or of all users. */
  list(user?: string, options?: CallLimits): Promise<KeyEntry[]>
  revoke(accessKeyId: string, options?: CallLimits): Promise<void>
}

export interface PolicyEntry {
  readonly name: string
  readonly builtIn: boolean
}

export interface PolicyDecision {
  readonly allowed: boolean
  readonly reason: 'allowed' | 'explicit-deny' | 'no-match'
  /** The policy or grant that decided; null for `no-match`. */
  readonly policy: string | null
  /** The statement that decided, as JSON text; null for `no-match`. */
  readonly statement: string | null
}

/** A Deny statement that can never apply to an action or a principal that it names. */
export interface PolicyFinding {
  /** Whether `name` is that of a policy, or of the bucket that has the policy. */
  readonly kind: 'policy' | 'bucket'
  readonly name: string
  /** Such as `Statement[1]`. */
  readonly place: string
  readonly sid: string | null
  readonly reason: string
}

export interface Policies {
  /** Creates or replaces a policy. The document uses the JSON grammar of AWS IAM. */
  put(name: string, document: string | object, options?: CallLimits): Promise<void>
  /** The document as JSON text. */
  get(name: string, options?: CallLimits): Promise<string>
  list(options?: CallLimits): Promise<PolicyEntry[]>
  /** CONDITION_FAILED while the policy is attached to a user. */
  remove(name: string, options?: CallLimits): Promise<void>
  attach(policy: string, user: string, options?: CallLimits): Promise<void>
  /** NOT_FOUND if the policy is not attached to the user. */
  detach(policy: string, user: string, options?: CallLimits): Promise<void>
  /** Checks the stored policies and bucket policies that the caller may read. */
  review(options?: CallLimits): Promise<PolicyFinding[]>
  /** Evaluates a request without making it. `resource` is an ARN or `BUCKET[/KEY]`; `context` holds condition keys. */
  check(
    user: string,
    action: string,
    resource: string,
    options?: CallLimits & { readonly context?: Readonly<Record<string, string>> | undefined },
  ): Promise<PolicyDecision>
}

/** The caller, as the cluster sees it. */
export interface CallerIdentity {
  readonly kind: 'user' | 'node' | 'anonymous'
  /** The user's name, or `ROLE/NODE`. Empty for an anonymous caller. */
  readonly name: string
  readonly mode: SecurityMode
  /** The `holdfast:` actions that the caller may use on the cluster, so that a front end can hide the others. */
  readonly actions: readonly string[]
}

export interface NodeSecurityStatus {
  readonly role: NodeRole
  readonly node: string
  /** Null if the leader has not heard from the node. */
  readonly mode: SecurityMode | null
  /** When its certificate or the CA that signed it expires; null without a certificate. */
  readonly certificateExpiresMs: number | null
}

/** A host whose calls came without credentials. These calls would fail in mode `required`. */
export interface AnonymousCaller {
  readonly host: string
  readonly calls: number
  readonly lastMs: number
}

export interface RevokedCertificate {
  readonly role: NodeRole
  readonly node: string
  /** Certificates of the node that were issued up to this time are rejected. */
  readonly revokedMs: number
}

export interface SecurityStatus {
  /** The leader's active mode. */
  readonly mode: SecurityMode
  /** True if the replicated state records `required`. */
  readonly recorded: boolean
  readonly nodes: readonly NodeSecurityStatus[]
  readonly anonymous: readonly AnonymousCaller[]
  readonly revoked: readonly RevokedCertificate[]
}

export interface Security {
  status(options?: CallLimits): Promise<SecurityStatus>
  /** `required` is refused while a node or a recent caller would be locked out, unless `force` is set. */
  setMode(mode: 'permissive' | 'required', options?: CallLimits & { readonly force?: boolean }): Promise<SecurityStatus>
  /** Rejects every certificate of the node that has been issued so far. */
  revokeCertificate(role: NodeRole, node: string, options?: CallLimits): Promise<void>
}

/** An access key with its secret, its user and the user's rights. */
export interface SigningKey {
  readonly secretAccessKey: string
  /** Null if the key does not expire. */
  readonly expiresMs: number | null
  readonly user: Owner
  /** The document of a built-in policy is empty. */
  readonly policies: readonly { readonly name: string; readonly document: string }[]
  readonly grants: readonly Grant[]
}

/** For the S3 gateway. Unless the security mode is `off`, these calls need a gateway's certificate. */
export interface GatewayCalls {
  /** NOT_FOUND for an unknown key, and CONDITION_FAILED for one that cannot sign. */
  signingKey(accessKeyId: string, options?: CallLimits): Promise<SigningKey>
  /** The buckets that a client of the gateway may see. */
  bucketsOf(
    user: Owner,
    client: { readonly sourceIp?: string | undefined; readonly isTls: boolean },
    options?: CallLimits,
  ): Promise<Pick<BucketDetails, 'name' | 'createdMs' | 'owner'>[]>
}

/** Changes need cluster version 3. */
export interface Access {
  readonly users: Users
  readonly keys: Keys
  readonly policies: Policies
  readonly security: Security
  readonly gateway: GatewayCalls
  /** Gives `user` rights on `BUCKET[/PREFIX]`, replacing an earlier grant there. `none` removes it, or is NOT_FOUND. */
  grant(user: string, level: GrantLevel | 'none', place: string, options?: CallLimits): Promise<void>
  whoAmI(options?: CallLimits): Promise<CallerIdentity>
}
