/** CreateBucket. */

import { isDeepStrictEqual } from 'node:util'
import { aclAliases } from '../../../core/auth/deny/acl-keys.ts'
import { checkNewBucketName, settingsOfDocument, settingsOfHeaders } from '../../../core/s3/buckets/creation.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { grantsOfHeaders, privateAcl } from '../../../core/s3/objects/acl.ts'
import { parseXml } from '../../../core/s3/request/xml-reader.ts'
import { grantsOthers, isSameUser } from '../../../model/access/acl.ts'
import { isStoreError } from '../../../model/errors.ts'
import { settingNames } from '../../../model/objects/bucket-config.ts'
import type { BucketConfig } from '../../../sdk/api/bucket-types.ts'
import type { S3Call, S3Response } from '../call.ts'
import { aclOfHeaders } from '../objects/shared/request-acl.ts'

const documentBytesMax = 64 * 1024

async function authorizedSettings(call: S3Call, described: BucketConfig): Promise<BucketConfig> {
  const creation = { action: 's3:CreateBucket', context: { 's3:LocationConstraint': described.region } }
  await call.authorize(creation)
  const config = { ...described, ...settingsOfHeaders(call.headers) }
  const owner = call.ownerOfNewBucket()
  const acl = await aclOfHeaders(call, call.headers, owner)
  if (config.ownership === 'BucketOwnerEnforced' && grantsOthers(acl, owner)) {
    const message = "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting."
    throw new S3Error('InvalidBucketAclWithObjectOwnership', message)
  }
  const effect = acl && { aliases: aclAliases(acl, [owner]) }
  if (effect !== undefined) await call.authorize({ ...creation, effect })
  const further = [
    grantsOthers(acl, owner) && 's3:PutBucketAcl',
    config.objectLock && 's3:PutBucketObjectLockConfiguration',
    config.versioning && 's3:PutBucketVersioning',
    config.ownership && 's3:PutBucketOwnershipControls',
    config.tags && 's3:PutBucketTagging',
  ]
  // The owner has these rights, unless its policies deny them.
  for (const action of further) {
    if (!action) continue
    const partOf = /Tagging|Ownership/.test(action) ? { action: creation.action } : undefined
    await call.authorize({ action, effect: { ...effect, partOf }, isNewBucket: true })
  }
  return acl === undefined ? config : { ...config, acl }
}

/** Creating a bucket that one uses succeeds, unless the request asks for a setting that the bucket does not have. */
async function checkExisting(call: S3Call, wanted: BucketConfig): Promise<void> {
  const { config } = await call.store.buckets.get(call.bucketName, { signal: call.signal })
  const fields = { BucketName: call.bucketName }
  const actual: BucketConfig = {
    region: call.region,
    acl: privateAcl(call.ownerOfNewBucket()),
    ownership: 'ObjectWriter',
    ...config,
    // A request cannot ask for a default retention.
    ...(config.objectLock && { objectLock: {} }),
  }
  const other = settingNames.find((name) => name in wanted && !isDeepStrictEqual(wanted[name], actual[name]))
  if (other === undefined) return
  const message = `You already own this bucket, and its setting "${other}" differs from the request.`
  throw new S3Error('BucketAlreadyOwnedByYou', message, { fields })
}

/** Many clients create their bucket at each start. That changes nothing, so it needs no right beyond using the bucket. */
async function confirmExisting(call: S3Call, described: BucketConfig): Promise<void> {
  const isPrivate = (call.headers['x-amz-acl'] || 'private') === 'private' && !grantsOfHeaders(call.headers)
  const acl = isPrivate ? undefined : await aclOfHeaders(call, call.headers, call.user)
  await checkExisting(call, { ...described, ...settingsOfHeaders(call.headers), ...(acl && { acl }) })
}

async function create(call: S3Call, config: BucketConfig): Promise<void> {
  try {
    await call.store.buckets.create(call.bucketName, { owner: call.ownerOfNewBucket(), config, signal: call.signal })
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'ALREADY_EXISTS') throw error
    await call.bucketChanged()
    const { owner } = await call.bucket()
    const isOwn = owner === undefined ? await call.allows({ action: 's3:ListBucket' }) : isSameUser(owner, call.user)
    if (!isOwn && !(await call.usesBucket())) {
      const fields = { BucketName: call.bucketName }
      throw new S3Error('BucketAlreadyExists', 'The requested bucket name is not available.', { fields })
    }
    await checkExisting(call, config)
  } finally {
    await call.bucketChanged()
  }
}

export async function createBucket(call: S3Call): Promise<S3Response> {
  checkNewBucketName(call.bucketName)
  // A policy can restrict the location, so this small body is read before the request is authorized.
  const body = await call.payload.bytes(documentBytesMax)
  const described = body.length === 0 ? {} : settingsOfDocument(parseXml(body, 'CreateBucketConfiguration'))
  const creation = { action: 's3:CreateBucket', context: { 's3:LocationConstraint': described.region } }
  const lacksAllow =
    !(await call.allows(creation)) && (await call.allows({ ...creation, effect: { needsNoAllow: true } }))
  if (lacksAllow && (await call.usesBucket())) await confirmExisting(call, described)
  else await create(call, await authorizedSettings(call, described))
  return { headers: { location: `/${call.bucketName}` } }
}
