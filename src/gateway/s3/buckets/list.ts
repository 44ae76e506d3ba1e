/** ListBuckets. */

import { S3Error } from '../../../core/s3/errors.ts'
import { ownerXml } from '../../../core/s3/objects/acl.ts'
import { element, root } from '../../../core/s3/xml.ts'
import type { S3Call, S3Response } from '../call.ts'
import { isoDate } from '../objects/shared/response-headers.ts'
import { checkHostNamesNoBucket, checkListsBuckets } from './unknown-host.ts'

const pageMax = 10_000

function limitOf(text = String(pageMax)): number {
  if (/^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= pageMax) return Number(text)
  throw new S3Error('InvalidArgument', `max-buckets must be an integer from 1 to ${pageMax}.`, {
    fields: { ArgumentName: 'max-buckets', ArgumentValue: text },
  })
}

/** Undefined for a bucket that has been deleted since it was listed. */
async function regionOf(call: S3Call, name: string): Promise<string | undefined> {
  try {
    return (await call.bucket(name)).config.region ?? call.region
  } catch (error) {
    if (error instanceof S3Error && error.code === 'NoSuchBucket') return undefined
    throw error
  }
}

/** The continuation token is the name of the last bucket of a page. */
export async function listBuckets(call: S3Call): Promise<S3Response> {
  checkListsBuckets(call)
  const visible = await call.visibleBuckets()
  checkHostNamesNoBucket(call, visible)
  const limit = limitOf(call.query.get('max-buckets'))
  const [prefix, region] = [call.query.get('prefix'), call.query.get('bucket-region')]
  const after = call.query.get('continuation-token') ?? ''
  const found: typeof visible = []
  for (const bucket of visible) {
    if (bucket.name <= after || !bucket.name.startsWith(prefix ?? '')) continue
    if (region === undefined || region === (await regionOf(call, bucket.name))) found.push(bucket)
    if (found.length > limit) break
  }
  const page = found.slice(0, limit)
  const entries = page.map(({ name, createdMs }) =>
    element('Bucket', [
      element('Name', name),
      element('CreationDate', isoDate(createdMs)),
      element('BucketRegion', region),
    ]),
  )
  return {
    body: root('ListAllMyBucketsResult', [
      ownerXml(call.user),
      element('Buckets', entries),
      element('ContinuationToken', found.length > limit ? page.at(-1)?.name : undefined),
      element('Prefix', prefix),
    ]),
  }
}
