/** The XML API of Google Cloud Storage. A delete marker in the bucket stands for the time at which a generation was deleted. */

import { compareKeys } from '../../../core/s3/client/listing.ts'
import { uriEncode } from '../../../core/s3/request/uri.ts'
import { element, inQuotes, root } from '../../../core/s3/xml.ts'
import { type Answer, errorAnswer, isoTime, type MemoryRequest, xmlAnswer } from '../answers.ts'
import type { MemoryVersion } from '../bucket.ts'
import { type Backend, ignoring, type Profile, refusal, subresourceOf, transcoded } from './profile.ts'

export interface GcsVariant {
  readonly listing: keyof typeof formats
  /** What it does with a parameter that it does not know. */
  readonly unknown: 'refuse' | 'ignore'
}

const formats = {
  legacy: ['ListBucketResult', 'Generation', 'NextMarker', 'NextGenerationMarker'],
  interoperable: ['ListVersionsResult', 'VersionId', 'NextKeyMarker', 'NextVersionIdMarker'],
} as const
const subresources = ['versions', 'versioning', 'lifecycle', 'cors', 'acl', 'uploads', 'location']

export function gcsVersionId(count: number): string {
  return String(1_700_000_000_000_000 + count)
}

function generationOf({ versionId, modifiedMs }: MemoryVersion): string {
  return versionId === 'null' ? gcsVersionId(modifiedMs) : versionId
}

function listGenerations({ query }: MemoryRequest, { bucket, pageSize }: Backend, { listing }: GcsVariant): Answer {
  const [rootName, idName, keyMarker, idMarker] = formats[listing]
  const after = query.get('marker') ?? query.get('key-marker') ?? ''
  const afterId = Number(query.get('generation-marker') ?? query.get('version-id-marker') ?? Infinity)
  if (Number.isNaN(afterId)) return refusal(400, 'InvalidArgument', 'the marker is no generation')
  const all = bucket
    .versions()
    .filter((one) => !one.isDeleteMarker && one.key.startsWith(query.get('prefix') ?? ''))
    .filter((one) => (compareKeys(one.key, after) || Number(generationOf(one)) - afterId) > 0)
    .reverse()
    .sort((a, b) => compareKeys(a.key, b.key))
  const page = all.slice(0, Math.min(pageSize, Number(query.get('max-keys') ?? pageSize)))
  const last = page.length < all.length ? page.at(-1) : undefined
  const encoded = (key: string): string => (query.has('encoding-type') ? uriEncode(key) : key)
  const entries = page.map((version) => {
    const own = bucket.versionsOf(version.key)
    const successor = own[own.indexOf(version) - 1]
    return element('Version', [
      element('Key', encoded(version.key)),
      element(idName, generationOf(version)),
      element('IsLatest', successor === undefined),
      element('LastModified', isoTime(version.modifiedMs)),
      element('DeletedTime', successor && isoTime(successor.modifiedMs)),
      element('ETag', inQuotes(version.etag)),
      element('Size', version.bytes.length),
    ])
  })
  return xmlAnswer(
    root(rootName, [
      // The documentation promises this element only for ListObjectsV2.
      element('EncodingType', listing === 'legacy' ? undefined : query.get('encoding-type')),
      element('IsTruncated', last !== undefined),
      element(keyMarker, last && encoded(last.key)),
      element(idMarker, last && generationOf(last)),
      ...entries,
    ]),
  )
}

function read(request: MemoryRequest, { bucket, plain }: Backend): Answer {
  const wanted = request.query.get('generation')
  const version = bucket.versionsOf(request.key).find((one) => wanted === undefined || generationOf(one) === wanted)
  if (version === undefined || version.isDeleteMarker) return errorAnswer(404, 'NoSuchKey')
  const answer = plain({ ...request, query: new Map([...request.query, ['versionId', version.versionId]]) })
  if (answer.headers === undefined) return answer
  const { 'x-amz-version-id': _id, ...given } = answer.headers
  const headers = {
    ...Object.fromEntries(Object.entries(given).map(([name, value]) => [name.replace('x-amz-', 'x-goog-'), value])),
    'x-goog-generation': generationOf(version),
    'x-goog-stored-content-length': String(version.bytes.length),
    'x-goog-stored-content-encoding': given['content-encoding'] ?? 'identity',
  }
  return transcoded(request, { ...answer, headers, isChunked: given['content-encoding'] === 'gzip' })
}

function answerCall(given: MemoryRequest, backend: Backend, variant: GcsVariant): Answer {
  const { method, key, query } = given
  const isRead = method === 'GET' || method === 'HEAD'
  const unknown = [subresourceOf(given) ?? '', 'versionId', isRead ? 'partNumber' : ''].filter(
    (name) => query.has(name) && !subresources.includes(name),
  )
  if (unknown.length > 0 && variant.unknown === 'refuse') return refusal(400, 'InvalidArgument', 'Invalid argument.')
  const request = ignoring(given, ...unknown, 'x-amz-tagging', 'x-amz-server-side-encryption')
  if (query.has('versions')) return listGenerations(request, backend, variant)
  if (key === '' && request.query.size === 0) return backend.plain({ ...request, query: new Map([['list-type', '2']]) })
  return key !== '' && isRead ? read(request, backend) : backend.plain(request)
}

export function gcs(variant: GcsVariant): Profile {
  return (request, backend) => {
    const answer = answerCall(request, backend, variant)
    return { ...answer, headers: { ...answer.headers, 'x-guploader-uploadid': 'id' } }
  }
}
