/** Validates the policy that narrows a new key. */

import { utf8Length } from '../../base/bytes.ts'
import { parseStoredPolicy } from '../../core/auth/built-in.ts'
import { adminRightsVersion } from '../../core/auth/minio/admin-rights.ts'
import { minioVersion, parsePolicy, type Policy, policyWarnings } from '../../core/auth/policy.ts'
import { minioAccessVersion } from '../../model/access/rules.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { requireVersion } from '../rpc/proposals.ts'

/** A member of an earlier release would ignore these statements, and so decide otherwise. */
export function requireRightsVersion({ statements }: Policy, version: number | undefined): void {
  if (statements.some(({ isAdminRights }) => isAdminRights)) requireVersion(adminRightsVersion, version)
}

/** Returns the document without white space, or undefined if none is given. An empty one is INVALID_ARGUMENT. */
export function checkedScope(
  document: string | null | undefined,
  bytesMax: number,
  version: number | undefined,
): string | undefined {
  if (document === null || document === undefined) return undefined
  try {
    const policy = parsePolicy('', document)
    if (policy.isMinio === true) requireVersion(minioAccessVersion, version)
    requireRightsVersion(policy, version)
  } catch (error) {
    const { code, message } = asStoreError(error, 'read the policy')
    throw new StoreError(code, message, { details: { reason: 'malformed-policy' } })
  }
  const compact = document.replaceAll(/("(?:[^"\\]|\\.)*")|\s+/g, '$1')
  const length = utf8Length(compact)
  if (length <= bytesMax) return compact
  throw new StoreError(
    'INVALID_ARGUMENT',
    `the policy has ${length} bytes without white space: use at most ${bytesMax}`,
    { details: { reason: 'policy-too-large' } },
  )
}

/**
 * The application of an imported user wrote its session's policy for MinIO. A policy that MinIO's dialect would not
 * read in full keeps its usual meaning.
 */
export function scopeForUser(scope: string | undefined, policies: readonly Policy[]): string | undefined {
  if (scope === undefined || policies.length === 0 || !policies.every(({ isMinio }) => isMinio === true)) return scope
  const document = JSON.stringify({ ...(JSON.parse(scope) as object), Version: minioVersion })
  const policy = parseStoredPolicy('', document)
  return policy.isMinio === true && policyWarnings(policy).length === 0 ? document : scope
}
