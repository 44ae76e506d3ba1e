/** Reads and writes the ACLs of objects and buckets: canned ACLs, `x-amz-grant-*` headers and XML. */

import {
  type AclGrant,
  type AclGroup,
  aclGroups,
  type AclPermission,
  aclPermissions,
  type Owner,
} from '../../../model/objects/attributes.ts'
import { S3Error } from '../errors.ts'
import { element, root, type Xml, type XmlElement } from '../xml.ts'
import { fieldsOf, itemsOf } from './elements.ts'
import type { RequestHeaders } from './header-text.ts'

/** A grant whose user has not been looked up. */
export interface NamedGrant {
  readonly grantee: { readonly name: string } | AclGroup
  readonly permission: AclPermission
}

const grantsMax = 100

const groupUris: Readonly<Record<AclGroup, string>> = {
  AllUsers: 'http://acs.amazonaws.com/groups/global/AllUsers',
  AuthenticatedUsers: 'http://acs.amazonaws.com/groups/global/AuthenticatedUsers',
  LogDelivery: 'http://acs.amazonaws.com/groups/s3/LogDelivery',
}

/** What each canned ACL grants in addition to the owner's full control. */
const cannedGrants = new Map<string, readonly (readonly [AclGroup | 'BucketOwner', AclPermission])[]>([
  ['private', []],
  ['public-read', [['AllUsers', 'READ']]],
  [
    'public-read-write',
    [
      ['AllUsers', 'READ'],
      ['AllUsers', 'WRITE'],
    ],
  ],
  ['authenticated-read', [['AuthenticatedUsers', 'READ']]],
  ['bucket-owner-read', [['BucketOwner', 'READ']]],
  ['bucket-owner-full-control', [['BucketOwner', 'FULL_CONTROL']]],
  [
    'log-delivery-write',
    [
      ['LogDelivery', 'WRITE'],
      ['LogDelivery', 'READ_ACP'],
    ],
  ],
])

/** The ACL of a resource that was given none. */
export function privateAcl(owner: Owner | undefined): AclGrant[] {
  return owner === undefined ? [] : [{ grantee: owner, permission: 'FULL_CONTROL' }]
}

export function cannedAcl(name: string, owner: Owner | undefined, bucketOwner: Owner | undefined): AclGrant[] {
  if (name === 'aws-exec-read') throw new S3Error('NotImplemented', 'The canned ACL aws-exec-read is not supported')
  const grants = cannedGrants.get(name)
  if (grants === undefined) {
    throw new S3Error('InvalidArgument', 'x-amz-acl is not a canned ACL', { fields: { ArgumentName: 'x-amz-acl' } })
  }
  const others = grants.flatMap(([grantee, permission]): AclGrant[] => {
    if (grantee !== 'BucketOwner') return [{ grantee, permission }]
    const isOther = bucketOwner !== undefined && bucketOwner.number !== owner?.number
    return isOther ? [{ grantee: bucketOwner, permission }] : []
  })
  return [...others, ...privateAcl(owner)]
}

function granteeOf(kind: string, value: string): NamedGrant['grantee'] {
  if (kind === 'id') return { name: value }
  if (kind === 'emailaddress') {
    throw new S3Error('UnresolvableGrantByEmailAddress', 'Users have no e-mail address: give the user name as the ID')
  }
  const group = aclGroups.find((one) => kind === 'uri' && groupUris[one] === value)
  if (group === undefined) throw new S3Error('InvalidArgument', 'A grantee is a user ID or the URI of a group')
  return group
}

function bounded(grants: NamedGrant[]): NamedGrant[] {
  if (grants.length > grantsMax) throw new S3Error('MalformedACLError', `An ACL has at most ${grantsMax} grants`)
  return grants
}

const grantHeaders = aclPermissions.map(
  (permission) => [permission, `x-amz-grant-${permission.toLowerCase().replace('_', '-')}`] as const,
)

/** Reads headers such as `x-amz-grant-read: id="ann", uri="..."`. Undefined without any. */
export function grantsOfHeaders(headers: RequestHeaders): NamedGrant[] | undefined {
  const grants: NamedGrant[] = []
  for (const [permission, header] of grantHeaders) {
    for (const item of headers[header]?.split(',') ?? []) {
      const [, kind = '', , value = ''] = /^(\w+)\s*=\s*("?)([^"]*)\2$/.exec(item.trim()) ?? []
      grants.push({ grantee: granteeOf(kind.toLowerCase(), value), permission })
    }
  }
  return grants.length === 0 ? undefined : bounded(grants)
}

function grantOfXml(grant: XmlElement): NamedGrant {
  const { Grantee, Permission } = fieldsOf(grant, ['Grantee', 'Permission'])
  const permission = aclPermissions.find((one) => one === Permission?.text.trim())
  const { ID, URI, EmailAddress } =
    Grantee === undefined ? {} : fieldsOf(Grantee, ['ID', 'URI', 'EmailAddress', 'DisplayName', 'Type'])
  // Some clients write the unused elements too, empty.
  const name = [ID, URI, EmailAddress].find((one) => one !== undefined && one.text.trim() !== '')
  if (permission === undefined || name === undefined) {
    throw new S3Error('MalformedACLError', 'A Grant needs a Grantee and a valid Permission')
  }
  return { grantee: granteeOf(name.name.toLowerCase(), name.text.trim()), permission }
}

/** Reads an `AccessControlPolicy` document. */
export function grantsOfXml(policy: XmlElement): { owner: string | undefined; grants: NamedGrant[] } {
  const { Owner, AccessControlList } = fieldsOf(policy, ['Owner', 'AccessControlList'])
  if (AccessControlList === undefined) throw new S3Error('MalformedACLError', 'The AccessControlList is missing')
  const owner = Owner === undefined ? undefined : fieldsOf(Owner, ['ID', 'DisplayName']).ID?.text.trim()
  return { owner: owner || undefined, grants: bounded(itemsOf(AccessControlList, 'Grant').map(grantOfXml)) }
}

function userXml({ name }: Owner): Xml[] {
  return [element('ID', name), element('DisplayName', name)]
}

/** Empty without an owner. */
export function ownerXml(owner: Owner | undefined, name = 'Owner'): Xml {
  return element(name, owner && userXml(owner))
}

/** An `AccessControlPolicy` document. Grants to groups come first. */
export function aclXml(owner: Owner | undefined, acl: readonly AclGrant[] = privateAcl(owner)): Xml {
  const rank = ({ grantee }: AclGrant): number => (typeof grantee === 'string' ? 0 : 1)
  const grants = acl
    .toSorted((a, b) => rank(a) - rank(b))
    .map(({ grantee, permission }) => {
      const isGroup = typeof grantee === 'string'
      const who = element('Grantee', isGroup ? element('URI', groupUris[grantee]) : userXml(grantee), {
        'xmlns:xsi': 'http://www.w3.org/2001/XMLSchema-instance',
        'xsi:type': isGroup ? 'Group' : 'CanonicalUser',
      })
      return element('Grant', [who, element('Permission', permission)])
    })
  return root('AccessControlPolicy', [ownerXml(owner), element('AccessControlList', grants)])
}
