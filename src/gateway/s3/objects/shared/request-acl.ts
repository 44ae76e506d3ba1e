/** The ACL that a request asks for, with its users looked up and the bucket's restrictions applied. */

import { S3Error } from '../../../../core/s3/errors.ts'
import { cannedAcl, grantsOfHeaders, grantsOfXml, type NamedGrant } from '../../../../core/s3/objects/acl.ts'
import type { RequestHeaders } from '../../../../core/s3/objects/header-text.ts'
import type { XmlElement } from '../../../../core/s3/xml.ts'
import { isPublicAcl } from '../../../../model/access/acl.ts'
import type { BucketDetails } from '../../../../sdk/api/bucket-types.ts'
import type { AclGrant, Owner } from '../../../../sdk/api/object-types.ts'
import type { Authorizer, S3Call } from '../../call.ts'
import { sharingGrants } from '../../../../core/auth/deny/acl-keys.ts'

const noAcls =
  'The bucket does not allow ACLs. Send none, or have an administrator run "holdfast bucket minio-compatible BUCKET on", which ignores them, and also allows forced deletes and the pages of every origin. A bucket policy makes objects public.'

type Users = Pick<Authorizer, 'findUser'>

async function resolved(users: Users, grants: readonly NamedGrant[]): Promise<AclGrant[]> {
  const acl: AclGrant[] = []
  for (const { grantee, permission } of grants) {
    const found = typeof grantee === 'string' ? grantee : await users.findUser(grantee.name)
    if (found === undefined) throw new S3Error('InvalidArgument', 'Invalid id: a grantee is not a user')
    acl.push({ grantee: found, permission })
  }
  return acl
}

/** From `x-amz-acl` or `x-amz-grant-*`. Undefined if the request has neither. */
export async function aclOfHeaders(
  users: Users,
  headers: RequestHeaders,
  owner: Owner | undefined,
  bucketOwner: Owner | undefined = owner,
): Promise<AclGrant[] | undefined> {
  const canned = headers['x-amz-acl'] || undefined
  const grants = grantsOfHeaders(headers)
  if (grants === undefined) return canned === undefined ? undefined : cannedAcl(canned, owner, bucketOwner)
  if (canned === undefined) return resolved(users, grants)
  throw new S3Error('InvalidRequest', 'Specifying both canned ACLs and header grants is not allowed')
}

/** The ACL of PutObjectAcl or PutBucketAcl, from the headers or else from the body. */
export async function aclOfRequest(
  call: S3Call,
  owner: Owner | undefined,
  bucketOwner: Owner | undefined = owner,
  readDocument = (): Promise<XmlElement> => call.payload.xml('AccessControlPolicy'),
): Promise<AclGrant[]> {
  const acl = await aclOfHeaders(call, call.headers, owner, bucketOwner)
  if (acl !== undefined) {
    if ((call.payload.size ?? 0) === 0) return acl
    throw new S3Error('InvalidRequest', 'Give the ACL in the headers or in the body, not in both')
  }
  if (call.payload.size === 0) throw new S3Error('MissingSecurityHeader', 'The request has no ACL: give x-amz-acl')
  const document = grantsOfXml(await readDocument())
  if (owner !== undefined && (document.owner ?? owner.name) !== owner.name) {
    throw new S3Error('AccessDenied', 'An ACL cannot change the owner')
  }
  return resolved(call, document.grants)
}

/**
 * Amazon documents that `BucketOwnerEnforced` refuses the ACL `private`. But rclone and others send it unasked, and it
 * shares nothing. So it is accepted where buckets get that control without asking for it.
 */
function isHarmlessAcl({ defaultOwnership }: BucketDetails, headers: RequestHeaders): boolean {
  const canned = headers['x-amz-acl']
  return canned === 'bucket-owner-full-control' || (canned === 'private' && defaultOwnership === 'BucketOwnerEnforced')
}

/** Throws if the bucket's ownership setting or public access block refuses the ACL that came with these headers. */
export function checkAclAllowed(bucket: BucketDetails, headers: RequestHeaders, acl: readonly AclGrant[]): void {
  const { config } = bucket
  if (config.ownership === 'BucketOwnerEnforced' && !isHarmlessAcl(bucket, headers)) {
    throw new S3Error('AccessControlListNotSupported', noAcls)
  }
  if (config.publicAccessBlock?.blockPublicAcls === true && isPublicAcl(acl)) {
    throw new S3Error('AccessDenied', 'The public access block of the bucket refuses public ACLs')
  }
}

/** Like `checkAclAllowed`, for PutObjectAcl and PutBucketAcl. MinIO accepts these only if they share nothing. */
export function checkAclChange(
  bucket: BucketDetails,
  headers: RequestHeaders,
  acl: readonly AclGrant[],
  owners: readonly (Owner | undefined)[],
): void {
  const isMinio = bucket.config.minioCompatible === true
  if ((isMinio || bucket.defaultOwnership === 'BucketOwnerEnforced') && sharingGrants(acl, owners).length === 0) return
  if (!isMinio) return checkAclAllowed(bucket, headers, acl)
  throw new S3Error('NotImplemented', 'A MinIO-compatible bucket takes only the ACL private: use a bucket policy')
}
