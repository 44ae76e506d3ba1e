/** The public types of `store.access`: users, access keys, policies and the security mode (docs/SECURITY.md). */

import type { Grant, GrantLevel } from '../../model/access/rules.ts'
import type { Credentials, NodeRole, SecurityMode } from '../../model/access/security.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import type {
  AssumeRoleOptions,
  GatewayClient,
  Groups,
  KeyLimits,
  KeyReference,
  TemporaryKey,
} from '../access/identity-types.ts'
import type { BucketDetails } from './bucket-types.ts'
import type { CallLimits } from './call-limits.ts'
import type { Roles, WebIdentity } from '../roles/types.ts'

export type { Credentials, Grant, GrantLevel, NodeRole, SecurityMode }

export interface KeyEntry {
  readonly accessKeyId: string
  readonly user: string
  readonly createdMs: number
  /** Null if the key does not expire. */
  readonly expiresMs: number | null
  /** False unless the secret is stored under the cluster's current master key. Only then can it sign S3 requests. */
  readonly canSign: boolean
  readonly label?: string
  /** The policy document that narrows its rights, as JSON without white space. */
  readonly policy?: string
  readonly disabled?: true
  /** The key with which its user made it. Revoking or disabling that key does the same to this one. */
  readonly parent?: string
  /** The role of the console login that it comes from. */
  readonly role?: string
}

export interface UserEntry {
  readonly name: string
  readonly createdMs: number
  /** Names of the attached policies. */
  readonly policies: readonly string[]
  readonly grants: readonly Grant[]
  readonly keys: readonly KeyEntry[]
  /** Absent if it is in no group. */
  readonly groups?: readonly string[]
  readonly disabled?: true
  /** Only for a user that a login created. */
  readonly identity?: WebIdentity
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

export interface ScopedKeyOptions extends KeyOptions {
  /** What the key is for. */
  readonly label?: string | undefined
  /** A policy document of at most 4,096 bytes, which must allow each request too. */
  readonly policy?: string | object | undefined
}

export interface AddedKey extends NewKey {
  /** Present if the cluster chose an expiry, because the key may not outlive the caller's. */
  readonly expiresMs?: number
}

export interface UserOptions extends CallLimits {
  readonly policies?: readonly string[] | undefined
  readonly groups?: readonly string[] | undefined
}

export interface Users {
  /** Adds a user with one access key. Without policies or grants, the user has no rights. */
  add(name: string, options?: KeyOptions & UserOptions): Promise<NewKey>
  addWithoutKey(name: string, options?: UserOptions): Promise<void>
  /** Stops all keys of the user, also temporary ones, until it is enabled. */
  disable(name: string, options?: CallLimits): Promise<void>
  enable(name: string, options?: CallLimits): Promise<void>
  list(options?: CallLimits): Promise<UserEntry[]>
  /** The user as an owner or as the grantee of an ACL. Undefined if there is no such user. */
  find(name: string, options?: CallLimits): Promise<Owner | undefined>
  /** Removes the user and revokes its keys. Its objects stay. */
  remove(name: string, options?: CallLimits): Promise<void>
}

/** A user needs no right to manage its own keys. */
export interface Keys {
  add(user: string, options?: ScopedKeyOptions): Promise<AddedKey>
  /** Adds a key for the caller, as a child of the caller's key. It expires with that key at the latest. */
  addOwn(options?: Omit<ScopedKeyOptions, 'credentials' | 'allowShortSecret'>): Promise<AddedKey>
  listOwn(options?: CallLimits): Promise<KeyEntry[]>
  /** The keys of `user`, or all keys that the caller may see. */
  list(user?: string, options?: CallLimits): Promise<KeyEntry[]>
  /** The keys that were made with this one, directly or not, except the caller's key and its children. */
  children(accessKeyId: string, options?: CallLimits): Promise<KeyEntry[]>
  /** Also revokes its `children`, unless `keepChildren` is set. */
  revoke(accessKeyId: string, options?: CallLimits & { readonly keepChildren?: boolean | undefined }): Promise<void>
  /** Also disables its `children`. */
  disable(accessKeyId: string, options?: CallLimits): Promise<void>
  /** Enables only this key. */
  enable(accessKeyId: string, options?: CallLimits): Promise<void>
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
  /** The group that has `policy`. */
  readonly group?: string
  /** What denies the request apart from the user's rights. */
  readonly limitedBy?: 'disabled-user' | 'unusable-key' | 'key-policy'
}

/** A Deny statement that can never apply to an action or a principal that it names. */
export interface PolicyFinding {
  /** Whether `name` is that of a policy, or of the bucket that has the policy. */
  readonly kind: 'policy' | 'bucket'
  /** The policy narrows the access key whose id is `name`. */
  readonly isOfKey?: true
  readonly name: string
  /** Such as `Statement[1]`. */
  readonly place: string
  readonly sid: string | null
  readonly reason: string
}

export interface Policies {
  /** Creates or replaces a policy. The document uses the JSON grammar of AWS IAM. `onWarning` gets the lines of `validate`. */
  put(
    name: string,
    document: string | object,
    options?: CallLimits & { readonly onWarning?: ((message: string) => void) | undefined },
  ): Promise<void>
  /**
   * Parses a policy, or with `bucket` a bucket policy, without calling the cluster. Returns one warning for each thing
   * that it names and Holdfast lacks. INVALID_ARGUMENT for a typo or a syntax error.
   */
  validate(document: string | object, options?: { readonly bucket?: string | undefined }): Promise<string[]>
  /** The document as JSON text. */
  get(name: string, options?: CallLimits): Promise<string>
  list(options?: CallLimits): Promise<PolicyEntry[]>
  /** CONDITION_FAILED while the policy is attached to a user or a group. */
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
    options?: CallLimits & {
      readonly context?: Readonly<Record<string, string>> | undefined
      /** A key of the user, whose state and policy then count too. */
      readonly accessKeyId?: string | undefined
    },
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
  /** Including those that a role mapped. Absent if there are none. */
  readonly groups?: readonly string[]
  /** Absent for a stored key with the rights of its user. */
  readonly limits?: KeyLimits
  /** When the caller's key expires. Absent if it never does. */
  readonly expiresMs?: number
}

export interface PossibleRequest {
  readonly action: `s3:${string}`
  /** For `s3:CreateBucket`, empty asks about any bucket. */
  readonly bucket: string
  /** The key of an object, or the prefix of a listing. */
  readonly key?: string
  readonly versionId?: string
  /** For an action on objects: asks whether it may reach any key that starts with `key`. */
  readonly isPrefix?: boolean
  /** The delimiter of a listing. */
  readonly delimiter?: string
}

export interface UsableFolder {
  readonly bucket: string
  /** Empty for the whole bucket. */
  readonly prefix: string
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
  /** The user's request limit, if it has one. */
  readonly requestsPerSecond?: number | undefined
  readonly secretAccessKey: string
  /** Null if the key does not expire. */
  readonly expiresMs: number | null
  readonly user: Owner
  /** The document of a built-in policy is empty. */
  readonly policies: readonly { readonly name: string; readonly document: string }[]
  readonly grants: readonly Grant[]
  /** The groups, whose rights `policies` and `grants` include. */
  readonly groups?: readonly string[]
  /** All of this stays true while `accessEpoch` returns the same. Absent with older meta nodes. */
  readonly epoch?: string
  readonly limits?: KeyLimits
  readonly claims?: Readonly<Record<string, string | readonly string[]>>
}

/** For the S3 gateway. Unless the security mode is `off`, these calls need a gateway's certificate. */
export interface GatewayCalls {
  /** NOT_FOUND for an unknown key, and CONDITION_FAILED for one that cannot sign. */
  signingKey(accessKeyId: string, options?: CallLimits): Promise<SigningKey>
  /** Like `signingKey`, also for a key with `limits`, which the caller must enforce. */
  limitedKey(key: KeyReference, options?: CallLimits): Promise<SigningKey>
  accessEpoch(options?: CallLimits): Promise<string>
  /** Like `Access.assumeRole`. A client that may not gets CONDITION_FAILED with the reason `limited-key`. */
  assumeRole(client: GatewayClient, options?: AssumeRoleOptions): Promise<TemporaryKey>
  /** The buckets that a client of the gateway may see. */
  bucketsOf(
    user: Owner,
    client: {
      readonly sourceIp?: string | undefined
      readonly isTls: boolean
      /** Needed if the client's key has limits. */
      readonly limitedKey?: KeyReference | undefined
      /** Further condition keys of the request. */
      readonly context?: Readonly<Record<string, string>> | undefined
    },
    options?: CallLimits,
  ): Promise<Pick<BucketDetails, 'name' | 'createdMs' | 'owner'>[]>
}

/** Changes need cluster version 3. */
export interface Access {
  readonly users: Users
  readonly groups: Groups
  readonly keys: Keys
  readonly policies: Policies
  readonly security: Security
  readonly roles: Roles
  readonly gateway: GatewayCalls
  /** Gives `user` rights on `BUCKET[/PREFIX]`, replacing an earlier grant there. `none` removes it, or is NOT_FOUND. */
  grant(user: string, level: GrantLevel | 'none', place: string, options?: CallLimits): Promise<void>
  /** Issues a temporary key with at most the caller's rights. It ends with the caller's key. */
  assumeRole(options?: AssumeRoleOptions): Promise<TemporaryKey>
  whoAmI(options?: CallLimits): Promise<CallerIdentity>
  /** Whether the caller's own key would be allowed each request, so that a front end can hide the others. */
  may(requests: readonly PossibleRequest[], options?: CallLimits): Promise<boolean[]>
  /** The buckets and prefixes in which the caller may work: at most 1,000, sorted. */
  folders(options?: CallLimits): Promise<UsableFolder[]>
}
