/** ListObjects, ListObjectsV2 and ListObjectVersions. */

import { S3Error } from '../../../core/s3/errors.ts'
import { ownerXml } from '../../../core/s3/objects/acl.ts'
import { continuationToken, keyEncoder, keyOfToken, pageLimitOf } from '../../../core/s3/objects/listing.ts'
import { element, inQuotes, root, type Xml } from '../../../core/s3/xml.ts'
import type { Page, PageEntry, PageOptions, VersionEntry } from '../../../sdk/api/object-types.ts'
import type { S3Call, S3Response } from '../call.ts'
import { type Details, detailsOf, detailsXml } from '../minio/details.ts'
import { isoDate } from '../objects/shared/response-headers.ts'

/** What the three listings share. */
interface Listing<Entry> {
  readonly page: Page<Entry>
  /** Applies `encoding-type`. */
  readonly encode: (text: string) => string
  /** The elements that repeat the request, and `IsTruncated`. */
  readonly head: readonly Xml[]
  readonly prefixes: readonly Xml[]
  /** For each entry, if the request has MinIO's `metadata=true`. */
  readonly details: readonly Details[]
  ownerOf(entry: PageEntry): Xml
}

const standardClass = element('StorageClass', 'STANDARD')

async function list<Entry extends PageEntry>(
  call: S3Call,
  action: string,
  after: string | undefined,
  read: (options: PageOptions) => Promise<Page<Entry>>,
): Promise<Listing<Entry>> {
  const { query, signal } = call
  const limit = pageLimitOf('max-keys', query.get('max-keys'))
  const encode = keyEncoder(query.get('encoding-type'))
  const prefix = query.get('prefix') ?? ''
  const delimiter = query.get('delimiter') || undefined
  await call.authorize({ action, effect: { listsKeys: true } })
  const { owner, config } = await call.bucket()
  const page: Page<Entry> =
    limit === 0
      ? { entries: [], prefixes: [] }
      : await read({ prefix, delimiter, after: after || undefined, limit, signal })
  return {
    page,
    encode,
    details: query.get('metadata') === 'true' ? await detailsOf(call, page.entries) : [],
    head: [
      element('Name', call.bucketName),
      element('Prefix', encode(prefix)),
      element('Delimiter', delimiter && encode(delimiter)),
      element('MaxKeys', limit),
      element('EncodingType', query.get('encoding-type')),
      element('IsTruncated', page.next !== undefined),
    ],
    prefixes: page.prefixes.map((one) => element('CommonPrefixes', element('Prefix', encode(one)))),
    ownerOf: (entry) => ownerXml(config.ownership === 'BucketOwnerEnforced' ? owner : (entry.owner ?? owner)),
  }
}

function contentXml({ s3Etag, size, checksum, storageClass }: PageEntry, details: Details | undefined): Xml[] {
  return [
    element('ETag', inQuotes(s3Etag)),
    element('ChecksumAlgorithm', checksum?.algorithm),
    element('ChecksumType', checksum?.type),
    element('Size', size),
    storageClass === undefined ? standardClass : element('StorageClass', storageClass),
    ...(details === undefined ? [] : detailsXml(details)),
  ]
}

function contentsXml({ page, encode, details, ownerOf }: Listing<PageEntry>, showsOwner: boolean): Xml[] {
  return page.entries.map((entry, at) =>
    element('Contents', [
      element('Key', encode(entry.key)),
      element('LastModified', isoDate(entry.modifiedMs)),
      ...contentXml(entry, details[at]),
      showsOwner ? ownerOf(entry) : undefined,
    ]),
  )
}

export async function listObjects(call: S3Call): Promise<S3Response> {
  const marker = call.query.get('marker') ?? ''
  const listing = await list(call, 's3:ListBucket', marker, (options) => call.store.listPage(call.bucketName, options))
  const { page, encode } = listing
  return {
    body: root('ListBucketResult', [
      ...listing.head,
      element('Marker', encode(marker)),
      // Without a delimiter, clients continue after the last key.
      element('NextMarker', call.query.get('delimiter') ? page.next && encode(page.next.after) : undefined),
      ...contentsXml(listing, true),
      ...listing.prefixes,
    ]),
  }
}

export async function listObjectsV2(call: S3Call): Promise<S3Response> {
  const { query } = call
  if (query.get('list-type') !== '2') throw new S3Error('InvalidArgument', 'list-type must be 2')
  const token = query.get('continuation-token')
  const startAfter = query.get('start-after')
  const after = token ? keyOfToken(token) : startAfter
  const listing = await list(call, 's3:ListBucket', after, (options) => call.store.listPage(call.bucketName, options))
  const { page, encode } = listing
  return {
    body: root('ListBucketResult', [
      ...listing.head,
      element('KeyCount', page.entries.length + page.prefixes.length),
      element('StartAfter', startAfter && encode(startAfter)),
      element('ContinuationToken', token),
      element('NextContinuationToken', page.next && continuationToken(page.next.after)),
      ...contentsXml(listing, query.get('fetch-owner')?.toLowerCase() === 'true'),
      ...listing.prefixes,
    ]),
  }
}

function versionXml({ encode, details, ownerOf }: Listing<VersionEntry>, entry: VersionEntry, at: number): Xml {
  return element(entry.isDeleteMarker ? 'DeleteMarker' : 'Version', [
    element('Key', encode(entry.key)),
    element('VersionId', entry.versionId),
    element('IsLatest', entry.isLatest),
    element('LastModified', isoDate(entry.modifiedMs)),
    ...(entry.isDeleteMarker ? [] : contentXml(entry, details[at])),
    ownerOf(entry),
  ])
}

export async function listObjectVersions(call: S3Call): Promise<S3Response> {
  const keyMarker = call.query.get('key-marker') ?? ''
  const afterVersionId = call.query.get('version-id-marker') || undefined
  if (afterVersionId !== undefined && keyMarker === '') {
    throw new S3Error('InvalidArgument', 'A version-id marker cannot be specified without a key marker')
  }
  const listing = await list(call, 's3:ListBucketVersions', keyMarker, (options) =>
    call.store.listVersions(call.bucketName, { ...options, afterVersionId }),
  )
  const { page, encode } = listing
  return {
    body: root('ListVersionsResult', [
      ...listing.head,
      element('KeyMarker', encode(keyMarker)),
      element('VersionIdMarker', afterVersionId ?? ''),
      element('NextKeyMarker', page.next && encode(page.next.after)),
      element('NextVersionIdMarker', page.next?.id),
      ...page.entries.map((entry, at) => versionXml(listing, entry, at)),
      ...listing.prefixes,
    ]),
  }
}
