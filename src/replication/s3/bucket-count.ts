/** Reads how many objects a store itself counts in a bucket. S3 has no such request, but Ceph RGW and MinIO have. */

import { fromUtf8 } from '../../base/bytes.ts'
import type { BucketCount } from '../../core/migration/evidence.ts'
import { childrenOf, invalidAnswer, requiredText, textOf } from '../../core/s3/client/document.ts'
import type { S3Call } from '../../core/s3/client/request.ts'
import type { XmlElement } from '../../core/s3/xml.ts'
import { type CallOptions, readBody, type S3Connection } from './connection.ts'

/** Bounds the requests for unfinished uploads. */
const requestsMax = 2000

/** RGW counts each part of an unfinished upload as an object. */
async function unfinishedParts(connection: S3Connection, bucket: string, options: CallOptions): Promise<number> {
  let [parts, requests] = [0, 0]
  async function* pages(
    call: Pick<S3Call, 'key' | 'query'>,
    markers: Record<string, string>,
  ): AsyncGenerator<XmlElement> {
    for (let page: XmlElement | undefined; page === undefined || textOf(page, 'IsTruncated') === 'true'; yield page) {
      if (++requests > requestsMax) throw invalidAnswer('it has too many unfinished uploads to count')
      const query = { ...call.query }
      for (const [name, element] of Object.entries(markers)) query[name] = textOf(page, element)
      page = await connection.document({ method: 'GET', bucket, key: call.key, query }, options, (root) => root)
    }
  }
  const markers = { 'key-marker': 'NextKeyMarker', 'upload-id-marker': 'NextUploadIdMarker' }
  for await (const uploads of pages({ query: { uploads: '' } }, markers)) {
    for (const upload of childrenOf(uploads, 'Upload')) {
      const call = { key: requiredText(upload, 'Key'), query: { uploadId: requiredText(upload, 'UploadId') } }
      for await (const page of pages(call, { 'part-number-marker': 'NextPartNumberMarker' }))
        parts += childrenOf(page, 'Part').length
    }
  }
  return parts
}

export async function rgwCount(
  connection: S3Connection,
  bucket: string,
  options: CallOptions,
): Promise<BucketCount | undefined> {
  const { 'x-rgw-object-count': text = '', 'x-rgw-bytes-used': bytes } = await connection.send(
    { method: 'HEAD', bucket },
    options,
    (response) => {
      response.discard()
      return response.headers
    },
  )
  if (!/^\d{1,15}$/.test(text)) return undefined
  // Without the parts, the count is too high at worst, which the operator can overrule.
  const parts = await unfinishedParts(connection, bucket, options).catch(() => 0)
  return { unit: 'versions', counted: Number(text) - parts, bytes }
}

interface MinioUsage {
  readonly bucketsUsageInfo?: Record<string, { readonly objectsCount?: unknown }> | null
  readonly Buckets?: readonly { readonly name: string; readonly objects?: unknown }[] | null
}

/** From its background scanner. A key without admin rights gets a cached copy. */
export async function minioCount(
  connection: S3Connection,
  bucket: string,
  options: CallOptions,
): Promise<BucketCount | undefined> {
  const read = (name: string): Promise<BucketCount | undefined> =>
    connection.send({ method: 'GET', bucket: 'minio', key: `admin/v3/${name}` }, options, async (response) => {
      const usage = JSON.parse(fromUtf8(await readBody(response)) ?? '') as MinioUsage
      const counted =
        usage.bucketsUsageInfo?.[bucket]?.objectsCount ?? usage.Buckets?.find((one) => one.name === bucket)?.objects
      return typeof counted === 'number' ? { unit: 'keys', counted, lags: true } : undefined
    })
  return read('datausageinfo').catch(() => read('accountinfo'))
}
