/** Synchronous reads of users, keys, policies and security settings. A record that was read once comes from memory. */

import type { Schema } from '../../base/schema.ts'
import { builtInPolicy, grantPolicy } from '../../core/auth/built-in.ts'
import { compilePolicy, parsePolicy, type Policy } from '../../core/auth/policy.ts'
import {
  accessDefault,
  type AccessRecord,
  accessRecord,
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
  noSettings,
} from '../../core/meta/schema/bucket-settings.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type Grant, isAccessKeyId, isBuiltInPolicy } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import type { LeaseId, NodeId } from '../../model/ids.ts'
import type { NodeRole } from '../../model/access/security.ts'

export interface AccessPoints {
  /** The access epoch, the recorded mode and the master key's check value. Defaults if nothing is recorded. */
  access(): AccessRecord
  user(name: string): UserRecord | undefined
  /** `id` may be any text that a caller sent. */
  accessKey(id: string): KeyRecord | undefined
  /** Undefined for a built-in policy. */
  policy(name: string): PolicyRecord | undefined
  /** The user's policies and grants, ready for the evaluator. Each is parsed once. */
  policiesOf(user: UserRecord): readonly Policy[]
  revocations(): readonly Revocation[]
  /** The node's certificates that were issued up to this time are rejected. Undefined if none is. */
  revokedMs(role: NodeRole, node: NodeId): number | undefined
  /** The `owner` of `grantOwnedLease`. Undefined for a lease that has none or is unknown. */
  leaseOwner(lease: LeaseId): string | undefined
  /** `noSettings` if the bucket has none or does not exist. */
  bucketSettings(bucket: string): BucketSettings
}

/** Reads through the cache of decoded records. `absent` is cached in place of a missing record. */
export type CachedRead = <T>(key: Uint8Array, schema: Schema<T>, absent?: T) => T | undefined

const parsed = new WeakMap<PolicyRecord | Grant, Policy>()

function once(record: PolicyRecord | Grant, parse: () => Policy): Policy {
  const policy = parsed.get(record) ?? parse()
  parsed.set(record, policy)
  return policy
}

/** Stands for a policy that a recovery dropped or that only a newer binary can parse. It may have held a Deny. */
function unreadable(name: string): Policy {
  return compilePolicy(name, { Statement: { Sid: 'PolicyIsUnreadable', Effect: 'Deny', Action: '*', Resource: '*' } })
}

function parseStored(name: string, { document }: PolicyRecord): Policy {
  try {
    return parsePolicy(name, document)
  } catch (error) {
    if (!isStoreError(error)) throw error
    return unreadable(name)
  }
}

export function createAccessPoints(read: CachedRead): AccessPoints {
  const accessKey = keys.access()
  const policy = (name: string): PolicyRecord | undefined => read(keys.policy(name), policyRecord)
  const revocations = (): readonly Revocation[] => read(keys.revocations(), revocationsRecord, []) ?? []
  const named = (name: string): Policy => {
    if (isBuiltInPolicy(name)) return builtInPolicy(name)
    const record = policy(name)
    return record === undefined ? unreadable(name) : once(record, () => parseStored(name, record))
  }
  return {
    access: () => read(accessKey, accessRecord, accessDefault) ?? accessDefault,
    user: (name) => read(keys.user(name), userRecord),
    accessKey: (id) => (isAccessKeyId(id) ? read(keys.accessKey(id), keyRecord) : undefined),
    policy,
    policiesOf: (user) => [
      ...user.policies.map(named),
      ...user.grants.map((grant) => once(grant, () => grantPolicy(grant))),
    ],
    revocations,
    revokedMs: (role, node) => revocations().find((one) => one.role === role && one.node === node)?.revokedMs,
    leaseOwner: (lease) => read(keys.leaseOwner(lease), leaseOwnerRecord)?.owner,
    bucketSettings: (bucket) => read(bucketKeys.settings(bucket), bucketSettingsRecord, noSettings) ?? noSettings,
  }
}
