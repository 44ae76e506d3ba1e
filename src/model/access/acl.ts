/** Questions about an ACL that both the state machine and authorization ask. */

import type { AclGrant, AclPermission, Owner } from '../objects/attributes.ts'

type Acl = readonly AclGrant[] | undefined

export function isSameUser(a: Owner | undefined, b: Owner | undefined): boolean {
  return a !== undefined && a.number === b?.number && a.name === b.name
}

export function isPublicGrant({ grantee }: AclGrant): boolean {
  return grantee === 'AllUsers' || grantee === 'AuthenticatedUsers'
}

export function isPublicAcl(acl: Acl): boolean {
  return acl?.some(isPublicGrant) ?? false
}

/** True if the ACL grants something to anyone but `owner`. */
export function grantsOthers(acl: Acl, owner: Owner | undefined): boolean {
  return acl?.some(({ grantee }) => typeof grantee === 'string' || !isSameUser(grantee, owner)) ?? false
}

export function includesPermission(grant: AclGrant, permission: AclPermission): boolean {
  return grant.permission === permission || grant.permission === 'FULL_CONTROL'
}
