/** Cloudflare R2: no versions, no tags, parts of one size, and encryption that no header of an object shows. */

import { element, root } from '../../../core/s3/xml.ts'
import { type Answer, type MemoryRequest, xmlAnswer } from '../answers.ts'
import { type Backend, type Profile, refusal, subresourceOf, transcoded } from './profile.ts'

const bucketSubresources = ['versioning', 'object-lock', 'encryption', 'lifecycle', 'cors', 'location']
const refusedNames = ['versionId', 'x-amz-tagging', 'x-amz-server-side-encryption']

function hasUnequalParts({ method, query }: MemoryRequest, { bucket }: Backend): boolean {
  const parts = [...(bucket.uploads.get(query.get('uploadId') ?? '')?.parts ?? [])].sort(([a], [b]) => a - b)
  return method === 'POST' && new Set(parts.slice(0, -1).map(([, bytes]) => bytes.length)).size > 1
}

function answer(request: MemoryRequest, backend: Backend): Answer {
  const { method, key, query, headers } = request
  const subresource = subresourceOf(request)
  const isKnown = subresource === undefined || (key === '' ? bucketSubresources : ['uploads']).includes(subresource)
  const refused = isKnown ? refusedNames.find((name) => query.has(name) || name in headers) : subresource
  if (refused !== undefined) return refusal(501, 'NotImplemented', `'${refused}' not implemented`)
  if (key === '' && method === 'HEAD') return { status: 200, headers: { 'x-amz-bucket-region': 'auto' } }
  if (subresource === 'encryption') {
    const rule = element('ApplyServerSideEncryptionByDefault', element('SSEAlgorithm', 'AES256'))
    return xmlAnswer(root('ServerSideEncryptionConfiguration', element('Rule', rule)))
  }
  if (hasUnequalParts(request, backend)) return refusal(400, 'InvalidPart', 'the parts differ in length')
  return transcoded(request, backend.plain(request))
}

export const r2: Profile = (request, backend) => {
  const given = answer(request, backend)
  const headers = Object.entries(given.headers ?? {}).map(([name, value]): [string, string] => [
    name,
    name.startsWith('x-amz-meta-') && /[\x80-\xff]/.test(value) ? `=?utf-8?B?${btoa(value)}?=` : value,
  ])
  return { ...given, headers: { ...Object.fromEntries(headers), server: 'cloudflare' } }
}
