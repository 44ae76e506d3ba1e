/** GetObjectAttributes. */

import { S3Error } from '../../../core/s3/errors.ts'
import { countOf, pageLimitOf } from '../../../core/s3/objects/listing.ts'
import { element, root, type Xml } from '../../../core/s3/xml.ts'
import { storageClassOf } from '../../../model/objects/storage-class.ts'
import type { ObjectHead } from '../../../sdk/api/object-types.ts'
import type { S3Call, S3Response } from '../call.ts'
import { readingKeyOf } from './shared/encryption.ts'
import { authorizedHead, checkKeyUse, type Lookup, onOneVersion, versionNameOf } from './shared/existing-object.ts'
import { checksumXml, httpDate } from './shared/response-headers.ts'

const attributeNames = ['ETag', 'Checksum', 'ObjectParts', 'StorageClass', 'ObjectSize']

function wantedBy({ headers }: S3Call): string[] {
  const names = (headers['x-amz-object-attributes'] ?? '').split(',').map((name) => name.trim())
  if (names.every((name) => attributeNames.includes(name))) return names
  throw new S3Error('InvalidArgument', `x-amz-object-attributes must list some of ${attributeNames.join(', ')}`)
}

async function partsXml(call: S3Call, { bucket, key, versionId, parts: count }: ObjectHead): Promise<Xml> {
  const limit = pageLimitOf('x-amz-max-parts', call.headers['x-amz-max-parts'])
  const after = countOf('x-amz-part-number-marker', call.headers['x-amz-part-number-marker'] || '0')
  const { parts, hasMore } =
    limit === 0
      ? { parts: [], hasMore: false }
      : await call.store.uploads.partsOf(bucket, key, { versionId, after, limit, signal: call.signal })
  return element('ObjectParts', [
    element('PartsCount', count),
    element('PartNumberMarker', after),
    element('NextPartNumberMarker', parts.at(-1)?.number),
    element('MaxParts', limit),
    element('IsTruncated', hasMore),
    ...parts.map(({ number, size, checksum }) =>
      element('Part', [element('PartNumber', number), element('Size', size), checksumXml(checksum)[0]]),
    ),
  ])
}

/** The answer tells no more than that of HeadObject, so it needs the same right. */
export function getObjectAttributes(call: S3Call): Promise<S3Response> {
  const wanted = wantedBy(call)
  const lookup: Lookup = {
    ...versionNameOf(call),
    action: 's3:GetObject',
    effect: { actions: ['s3:GetObjectAttributes'] },
    customerKey: readingKeyOf(call),
  }
  return onOneVersion(async () => {
    const head = await authorizedHead(call, lookup)
    checkKeyUse(head, lookup.customerKey)
    const parts = head.parts !== undefined && wanted.includes('ObjectParts') ? await partsXml(call, head) : undefined
    if (parts !== undefined && (await authorizedHead(call, lookup)).version !== head.version) return undefined
    const ifWanted = (name: string, content: string | number | Xml[] | undefined): Xml | undefined =>
      wanted.includes(name) ? element(name, content) : undefined
    return {
      headers: { 'last-modified': httpDate(head.modifiedMs), 'x-amz-version-id': head.versionId },
      body: root('GetObjectAttributesResponse', [
        ifWanted('ETag', head.s3Etag),
        ifWanted('Checksum', head.checksum && checksumXml(head.checksum)),
        parts,
        ifWanted('StorageClass', storageClassOf(head.headers) ?? 'STANDARD'),
        ifWanted('ObjectSize', head.size),
      ]),
    }
  })
}
