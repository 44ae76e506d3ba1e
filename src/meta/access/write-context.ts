/** Gives a native write the condition keys that the same write has over S3, so that one policy binds both. */

import { tagContext } from '../../core/auth/decide.ts'
import { type Context, retentionContext } from '../../core/auth/request.ts'
import { includesPermission } from '../../model/access/acl.ts'
import { type AclGrant, aclPermissions } from '../../model/objects/attributes.ts'
import { aclFromWire, tagsFromWire } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'

export type WrittenAttributes = Pick<
  holdfast.v1.ObjectAttributes.$Properties,
  'tags' | 'acl' | 'retention' | 'legalHold' | 'encryption'
>

/** Throws INVALID_ARGUMENT for malformed tags or grants. */
export function attributeContext(attributes: WrittenAttributes, nowMs: number): Context {
  const { retention, legalHold, encryption } = attributes
  const [tags, acl] = [tagsFromWire(attributes.tags), aclFromWire(attributes.acl)]
  return {
    ...(tags && tagContext('Request', tags)),
    ...(acl && aclContext(acl)),
    ...(retention?.mode ? retentionContext(retention.untilMs ?? 0, nowMs) : {}),
    's3:object-lock-mode': retention?.mode || undefined,
    's3:object-lock-legal-hold': legalHold || undefined,
    's3:x-amz-server-side-encryption': encryption?.kind === 'cluster' ? 'AES256' : undefined,
    's3:x-amz-server-side-encryption-customer-algorithm': encryption?.kind === 'customer' ? 'AES256' : undefined,
  }
}

/** A public ACL also counts as the nearest canned one, so that a Deny on `public-read` holds. */
export function aclContext(acl: readonly AclGrant[]): Context {
  const context: Record<string, string | undefined> = { 's3:x-amz-acl': cannedName(acl) }
  for (const permission of aclPermissions) {
    const grantees = acl.filter((grant) => grant.permission === permission).map(granteeText)
    if (grantees.length > 0)
      context[`s3:x-amz-grant-${permission.toLowerCase().replace('_', '-')}`] = grantees.join(',')
  }
  return context
}

function cannedName(acl: readonly AclGrant[]): string | undefined {
  const open = acl.filter(({ grantee }) => grantee === 'AllUsers')
  if (open.length > 0) return open.some((one) => includesPermission(one, 'WRITE')) ? 'public-read-write' : 'public-read'
  return acl.some(({ grantee }) => grantee === 'AuthenticatedUsers') ? 'authenticated-read' : undefined
}

function granteeText({ grantee }: AclGrant): string {
  if (typeof grantee === 'object') return `id=${grantee.name}`
  return `uri=http://acs.amazonaws.com/groups/${grantee === 'LogDelivery' ? 's3' : 'global'}/${grantee}`
}
