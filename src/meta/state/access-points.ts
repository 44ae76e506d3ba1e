/** Synchronous reads of users, keys, policies and security settings. A record that was read once comes from memory. */

import type { Schema } from '../../base/schema.ts'
import { everyone, parseStoredBucketPolicy } from '../../core/auth/bucket-policy.ts'
import { builtInPolicy, grantPolicy, parseStoredPolicy } from '../../core/auth/built-in.ts'
import { ParsedPolicies } from '../../core/auth/identity/parsed-policies.ts'
import type { BucketRules } from '../../core/auth/ownership.ts'
import type { Policy } from '../../core/auth/policy.ts'
import { groupKeys, type GroupRecord, groupRecord } from '../../core/meta/identity/schema.ts'
import {
  accessDefault,
  type AccessRecord,
  accessRecord,
  type HeldRights,
  type KeyRecord,
  keyRecord,
  leaseOwnerRecord,
  type PolicyRecord,
  policyRecord,
  type Revocation,
  revocationsRecord,
  type UserRecord,
  userRecord,
} from '../../core/meta/schema/access-records.ts'
import {
  bucketKeys,
  type BucketSettings,
  bucketSettingsRecord,
  documentRecord,
  noSettings,
  writerRecord,
} from '../../core/meta/schema/bucket-settings.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type Grant, isAccessKeyId, isBuiltInPolicy } from '../../model/access/rules.ts'
import type { LeaseId, NodeId } from '../../model/ids.ts'
import type { DocumentName } from '../../model/objects/bucket-config.ts'
import type { NodeRole } from '../../model/access/security.ts'
import { type RoleHead, roleKeys, roleTableRecord } from '../../core/meta/roles/schema.ts'

type Member = HeldRights & Pick<UserRecord, 'groups'>

/** A group that a recovery dropped may have held a Deny. No policy has this name, so it denies everything. */
const lostGroup: HeldRights = { policies: ['a lost group'], grants: [] }

export interface AccessPoints {
  /** The access epoch, the recorded mode and the master key's check value. Defaults if nothing is recorded. */
  access(): AccessRecord
  user(name: string): UserRecord | undefined
  /** `id` may be any text that a caller sent. */
  accessKey(id: string): KeyRecord | undefined
  /** Undefined for a built-in policy. */
  policy(name: string): PolicyRecord | undefined
  group(name: string): GroupRecord | undefined
  /** The holder's own policies and grants, and those of its groups. */
  rightsOf(holder: Member): HeldRights
  /** The same, ready for the evaluator. Each is parsed once. */
  policiesOf(holder: Member): readonly Policy[]
  scopeOf(document: string | undefined): Policy | undefined
  revocations(): readonly Revocation[]
  /** The node's certificates that were issued up to this time are rejected. Undefined if none is. */
  revokedMs(role: NodeRole, node: NodeId): number | undefined
  /** The `owner` of `grantOwnedLease`. Undefined for a lease that has none or is unknown. */
  leaseOwner(lease: LeaseId): string | undefined
  /** Sorted by name. A role's session is valid while one of these has its number and revision. */
  roles(): readonly RoleHead[]
  /** `noSettings` if the bucket has none or does not exist. */
  bucketSettings(bucket: string): BucketSettings
  /** A setting that is stored as JSON. */
  bucketDocument(name: DocumentName, bucket: string): string | undefined
  /** `bucketSettings`, ready for the evaluator. The policy is parsed once. */
  bucketRules(bucket: string): BucketRules
  /** True if the owner, policy or ACL of some bucket may allow this user to put. */
  isBucketWriter(user: string): boolean
}

/** Reads through the cache of decoded records. `absent` is cached in place of a missing record. */
export type CachedRead = <T>(key: Uint8Array, schema: Schema<T>, absent?: T) => T | undefined

const parsed = new WeakMap<PolicyRecord | Grant, Policy>()

function once(record: PolicyRecord | Grant, parse: () => Policy): Policy {
  const policy = parsed.get(record) ?? parse()
  parsed.set(record, policy)
  return policy
}

const parsedRules = new WeakMap<BucketSettings, BucketRules>()

function rulesOf(bucket: string, settings: BucketSettings): BucketRules {
  let rules = parsedRules.get(settings)
  if (rules === undefined) {
    rules = { ...settings, policy: settings.policy && parseStoredBucketPolicy(bucket, settings.policy.document) }
    parsedRules.set(settings, rules)
  }
  return rules
}

/** `readOnce` is for records that `apply` does not keep up to date in the cache. */
export function createAccessPoints(read: CachedRead, readOnce: CachedRead): AccessPoints {
  const bucketSettings = (bucket: string): BucketSettings =>
    read(bucketKeys.settings(bucket), bucketSettingsRecord, noSettings) ?? noSettings
  const accessKey = keys.access()
  const policy = (name: string): PolicyRecord | undefined => read(keys.policy(name), policyRecord)
  const revocations = (): readonly Revocation[] => read(keys.revocations(), revocationsRecord, []) ?? []
  const named = (name: string): Policy => {
    if (isBuiltInPolicy(name)) return builtInPolicy(name)
    const record = policy(name)
    return record === undefined
      ? parseStoredPolicy(name, '')
      : once(record, () => parseStoredPolicy(name, record.document))
  }
  const group = (name: string): GroupRecord | undefined => read(groupKeys.group(name), groupRecord)
  const rightsOf = (holder: Member): HeldRights => {
    const all = [holder, ...(holder.groups ?? []).map((name) => group(name) ?? lostGroup)]
    return { policies: [...new Set(all.flatMap((one) => one.policies))], grants: all.flatMap((one) => one.grants) }
  }
  const scopes = new ParsedPolicies()
  return {
    access: () => read(accessKey, accessRecord, accessDefault) ?? accessDefault,
    user: (name) => read(keys.user(name), userRecord),
    accessKey: (id) => (isAccessKeyId(id) ? read(keys.accessKey(id), keyRecord) : undefined),
    policy,
    group,
    rightsOf,
    policiesOf: (holder) => {
      const { policies, grants } = rightsOf(holder)
      return [...policies.map(named), ...grants.map((grant) => once(grant, () => grantPolicy(grant)))]
    },
    scopeOf: (document) => scopes.scope(document),
    revocations,
    revokedMs: (role, node) => revocations().find((one) => one.role === role && one.node === node)?.revokedMs,
    leaseOwner: (lease) => read(keys.leaseOwner(lease), leaseOwnerRecord)?.owner,
    roles: () => read(roleKeys.table(), roleTableRecord, []) ?? [],
    bucketSettings,
    bucketDocument: (name, bucket) => readOnce(bucketKeys.document(name, bucket), documentRecord)?.json,
    bucketRules: (bucket) => rulesOf(bucket, bucketSettings(bucket)),
    isBucketWriter: (user) =>
      [user, everyone].some((one) => readOnce(bucketKeys.writer(one), writerRecord) !== undefined),
  }
}
