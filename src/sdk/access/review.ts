/** Implements `store.access.policies.review`. It reads with the caller's rights, so it shows no name that the caller may not see. */

import { parseStoredBucketPolicy } from '../../core/auth/bucket-policy.ts'
import { parseStoredPolicy } from '../../core/auth/built-in.ts'
import { ineffectiveDenies } from '../../core/auth/deny/ineffective.ts'
import { isStoreError } from '../../model/errors.ts'
import type { BucketConfig } from '../../model/objects/bucket-config.ts'
import type { PolicyFinding, Users } from '../api/access-types.ts'
import type { MetaCaller } from '../meta/calls.ts'

const readsAtOnce = 32

/** For what the caller may not read, was removed meanwhile, or the cluster's version does not have. */
function skip(error: unknown): undefined {
  if (isStoreError(error) && ['PERMISSION_DENIED', 'NOT_FOUND', 'INCOMPATIBLE_VERSION'].includes(error.code))
    return undefined
  throw error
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
  const findings: PolicyFinding[] = []
  for (let at = 0; at < reads.length; at += readsAtOnce) {
    const results = await Promise.all(reads.slice(at, at + readsAtOnce).map((read) => read().catch(skip)))
    findings.push(...results.flatMap((found) => found ?? []))
  }
  return findings
}
