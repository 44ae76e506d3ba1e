/** The operations on an object's tags, ACL, retention and legal hold. */

import { tagContext } from '../../../core/auth/decide.ts'
import { aclAliases, sharingGrants } from '../../../core/auth/deny/acl-keys.ts'
import { taggingEffect } from '../../../core/auth/deny/effects.ts'
import { impliedByTags } from '../../../core/auth/deny/setting-effects.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { aclXml } from '../../../core/s3/objects/acl.ts'
import {
  asksToBypass,
  legalHoldOfXml,
  legalHoldStatus,
  lockContext,
  retentionOfXml,
} from '../../../core/s3/objects/lock.ts'
import { taggingXml, tagsOfXml } from '../../../core/s3/objects/tags.ts'
import { element, root, type XmlElement } from '../../../core/s3/xml.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { ObjectHead, UpdateOptions } from '../../../sdk/api/object-types.ts'
import type { S3Call, S3Response } from '../call.ts'
import {
  authorizedHead,
  intentOf,
  isAbsent,
  type Lookup,
  onOneVersion,
  versionNameOf,
} from './shared/existing-object.ts'
import { aclOfRequest, checkAclChange } from './shared/request-acl.ts'
import { isoDate, type ResponseHeaders } from './shared/response-headers.ts'

type Facts = Pick<Lookup, 'context' | 'effect'>

function headFor(call: S3Call, action: string, facts: Facts = {}): Promise<ObjectHead> {
  return authorizedHead(call, { ...versionNameOf(call), action, ...facts })
}

function versionHeader({ versionId }: ObjectHead): ResponseHeaders {
  return { 'x-amz-version-id': versionId }
}

/** Changes only the record that was authorized. If a write replaces it first, the new one is authorized in turn. */
function update(
  call: S3Call,
  action: string,
  facts: Facts,
  changeOf: (head: ObjectHead) => UpdateOptions | Promise<UpdateOptions>,
): Promise<S3Response> {
  return onOneVersion(async () => {
    const head = await headFor(call, action, facts)
    const options = { ...(await changeOf(head)), versionId: head.versionId, ifMatch: head.version, signal: call.signal }
    try {
      return { headers: versionHeader(await call.store.update(head.bucket, head.key, options)) }
    } catch (error) {
      const isChanged = isStoreError(error) && error.code === 'CONDITION_FAILED' && error.details.reason === undefined
      if (isChanged || isAbsent(error)) return undefined
      throw error
    }
  })
}

export async function getObjectTagging(call: S3Call): Promise<S3Response> {
  const head = await headFor(call, 's3:GetObjectTagging')
  return { headers: versionHeader(head), body: taggingXml(head.tags) }
}

/** The body is read before authorizing, here and for the lock, because a policy can depend on it. */
export async function putObjectTagging(call: S3Call): Promise<S3Response> {
  const tags = tagsOfXml(await call.payload.xml('Tagging'))
  return update(
    call,
    's3:PutObjectTagging',
    { context: tagContext('Request', tags), effect: taggingEffect(tags) },
    async (head) => {
      const { lifecycle = [] } = (await call.bucket()).config
      await Promise.all(impliedByTags(head, tags, lifecycle).map((intent) => call.authorize(intent)))
      return { tags }
    },
  )
}

export async function deleteObjectTagging(call: S3Call): Promise<S3Response> {
  return {
    ...(await update(call, 's3:DeleteObjectTagging', { effect: taggingEffect({}) }, () => ({ tags: {} }))),
    status: 204,
  }
}

export async function getObjectAcl(call: S3Call): Promise<S3Response> {
  const head = await headFor(call, 's3:GetObjectAcl')
  const { owner, config } = await call.bucket()
  const body = config.ownership === 'BucketOwnerEnforced' ? aclXml(owner) : aclXml(head.owner ?? owner, head.acl)
  return { headers: versionHeader(head), body }
}

export async function putObjectAcl(call: S3Call): Promise<S3Response> {
  const action = 's3:PutObjectAcl'
  // The right to set `private` covers an ACL in the body that shares nothing. s3cmd sends one after each copy.
  const mayBePrivate = !call.headers['x-amz-acl'] && !(await call.allows({ action }))
  const asPrivate = mayBePrivate ? { context: { 's3:x-amz-acl': 'private' } } : {}
  // The body can be read only once, but the ACL is built again for the owner of a version that replaced the first.
  let document: Promise<XmlElement> | undefined
  const readDocument = (): Promise<XmlElement> => (document ??= call.payload.xml('AccessControlPolicy'))
  return update(call, action, asPrivate, async (head) => {
    const bucket = await call.bucket()
    const acl = await aclOfRequest(call, head.owner ?? bucket.owner, bucket.owner, readDocument)
    const owners = [head.owner, bucket.owner]
    const facts = {
      ...(sharingGrants(acl, owners).length === 0 && asPrivate),
      effect: { aliases: aclAliases(acl, owners) },
    }
    await call.authorize(intentOf({ ...versionNameOf(call), action, ...facts }, head))
    checkAclChange(bucket, call.headers, acl, owners)
    return { acl }
  })
}

/** The error for a version without the setting. It reads the bucket anew, because lock may just have been enabled. */
async function noLock(call: S3Call): Promise<S3Error> {
  const { config } = await call.store.buckets.get(call.bucketName, { signal: call.signal })
  return config.objectLock === undefined
    ? new S3Error('InvalidRequest', 'Bucket is missing Object Lock Configuration')
    : new S3Error('NoSuchObjectLockConfiguration', 'The specified object does not have an Object Lock configuration')
}

export async function getObjectRetention(call: S3Call): Promise<S3Response> {
  const { retention } = await headFor(call, 's3:GetObjectRetention')
  if (retention === undefined) throw await noLock(call)
  return {
    body: root('Retention', [element('Mode', retention.mode), element('RetainUntilDate', isoDate(retention.untilMs))]),
  }
}

export async function putObjectRetention(call: S3Call): Promise<S3Response> {
  const retention = retentionOfXml(await call.payload.xml('Retention'), call.nowMs)
  const context = lockContext({ retention }, call.nowMs)
  const bypass = { ...versionNameOf(call), action: 's3:BypassGovernanceRetention', context }
  return update(call, 's3:PutObjectRetention', { context }, async (head) => ({
    retention: retention ?? null,
    bypassGovernance: asksToBypass(call.headers) && (await call.allows(intentOf(bypass, head))),
  }))
}

export async function getObjectLegalHold(call: S3Call): Promise<S3Response> {
  const { legalHold } = await headFor(call, 's3:GetObjectLegalHold')
  if (legalHold === undefined) throw await noLock(call)
  return { body: root('LegalHold', element('Status', legalHoldStatus(legalHold))) }
}

export async function putObjectLegalHold(call: S3Call): Promise<S3Response> {
  const legalHold = legalHoldOfXml(await call.payload.xml('LegalHold'))
  return update(call, 's3:PutObjectLegalHold', { context: lockContext({ legalHold }, call.nowMs) }, () => ({
    legalHold,
  }))
}
