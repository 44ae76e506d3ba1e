/** Implements `store.access.policies.review` and `validate`. A review reads with the caller's rights, so it shows no name that the caller may not see. */

import { parseBucketPolicy, parseStoredBucketPolicy } from '../../core/auth/bucket-policy.ts'
import { parseStoredPolicy } from '../../core/auth/built-in.ts'
import { ineffectiveDenies, refuseIneffective } from '../../core/auth/deny/ineffective.ts'
import { parsePolicy, policyWarnings } from '../../core/auth/policy.ts'
import { isStoreError } from '../../model/errors.ts'
import type { BucketConfig } from '../../model/objects/bucket-config.ts'
import type { KeyEntry, PolicyFinding, Users } from '../api/access-types.ts'
import type { MetaCaller } from '../meta/calls.ts'

const readsAtOnce = 32

/** For what the caller may not read, was removed meanwhile, or the cluster's version does not have. */
function skip(error: unknown): undefined {
  if (isStoreError(error) && ['PERMISSION_DENIED', 'NOT_FOUND', 'INCOMPATIBLE_VERSION'].includes(error.code))
    return undefined
  throw error
}

function ofKey({ accessKeyId: name, policy }: KeyEntry): PolicyFinding[] {
  const found = policy === undefined ? [] : ineffectiveDenies(parseStoredPolicy(name, policy), () => true)
  return found.map((one) => ({ kind: 'policy', isOfKey: true, name, ...one }))
}

export async function reviewPolicies(meta: MetaCaller, users: Users, signal: AbortSignal): Promise<PolicyFinding[]> {
  const [stored, visible, known] = await Promise.all([
    meta.call('listPolicies', {}, { signal }).catch(skip),
    meta.call('listBuckets', {}, { signal }).catch(skip),
    users.list({ signal }).catch(skip),
  ])
  const names = known && new Set(known.map(({ name }) => name))
  const isUser = (name: string): boolean => names?.has(name) ?? true
  const ofPolicy = async (name: string): Promise<PolicyFinding[]> => {
    const { document } = await meta.call('getPolicy', { name }, { signal })
    return ineffectiveDenies(parseStoredPolicy(name, document), isUser).map((one) => ({ kind: 'policy', name, ...one }))
  }
  const ofBucket = async (name: string): Promise<PolicyFinding[]> => {
    const { policy } = JSON.parse((await meta.call('getBucket', { name }, { signal })).config) as BucketConfig
    const found = policy === undefined ? [] : ineffectiveDenies(parseStoredBucketPolicy(name, policy), isUser)
    return found.map((one) => ({ kind: 'bucket', name, ...one }))
  }
  const reads = [
    ...(stored?.policies ?? []).flatMap(({ name, builtIn }) => (builtIn ? [] : [() => ofPolicy(name ?? '')])),
    ...(visible?.buckets ?? []).map(
      ({ name }) =>
        () =>
          ofBucket(name ?? ''),
    ),
  ]
  const findings = (known ?? []).flatMap(({ keys }) => keys.flatMap(ofKey))
  for (let at = 0; at < reads.length; at += readsAtOnce) {
    const results = await Promise.all(reads.slice(at, at + readsAtOnce).map((read) => read().catch(skip)))
    findings.push(...results.flatMap((found) => found ?? []))
  }
  return findings
}

/** Returns the warnings. Only the cluster knows whether a principal is a user. */
export function validatePolicy(document: string, bucket: string | undefined): string[] {
  if (bucket === undefined) return policyWarnings(parsePolicy('', document))
  const policy = parseBucketPolicy(bucket, document)
  refuseIneffective(policy, () => true)
  const narrow = policy.statements.flatMap(({ effect, isMinio }, i) =>
    effect === 'Deny' && isMinio === true
      ? `Statement[${i}]: as in MinIO, this Deny binds only anonymous requests: name the users, or use "Version": "2012-10-17"`
      : [],
  )
  return [...policyWarnings(policy), ...narrow]
}

/** True if the bucket policy allows something to everyone, as a public access block judges it. */
export function isPublicPolicy(document: string, bucket: string): boolean {
  return parseBucketPolicy(bucket, document).isPublic
}
