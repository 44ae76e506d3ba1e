/** Backblaze B2: long version ids, delete markers that are listed apart, times in whole seconds, and no tags. */

import { fromUtf8, utf8 } from '../../../base/bytes.ts'
import type { Answer } from '../answers.ts'
import { ignoring, type Profile, refusal, subresourceOf } from './profile.ts'

const subresources = [
  'versions',
  'versioning',
  'object-lock',
  'encryption',
  'cors',
  'acl',
  'uploads',
  'retention',
  'legal-hold',
]

export function b2VersionId(count: number, timeMs: number): string {
  const [file, time] = [count.toString(16).padStart(16, '0'), String(timeMs).padStart(14, '0')]
  return `4_z${'b'.repeat(24)}_f${file}_d20260101_m000000_c004_v0402002_t0050_u${time}`
}

function withMarkersFirst({ status, body = utf8('') }: Answer): Answer {
  const text = (fromUtf8(body) ?? '').replaceAll(/\.\d{3}Z</g, '.000Z<')
  const marker = /<DeleteMarker>.*?<\/DeleteMarker>/g
  const markers = text.match(marker)?.join('') ?? ''
  return { status, body: utf8(text.replaceAll(marker, '').replace('<IsTruncated>', (tag) => markers + tag)) }
}

/** `refusesHeaders`: it answers 400 to the headers that it does not support, instead of ignoring them. */
export function b2({ refusesHeaders }: { readonly refusesHeaders: boolean }): Profile {
  return (request, { plain }) => {
    const { method, headers } = request
    const subresource = subresourceOf(request)
    const unsupported = ['x-amz-tagging', 'x-amz-checksum-mode'].filter((name) => name in headers)
    if (refusesHeaders && unsupported.length > 0) {
      return refusal(400, 'InvalidArgument', `Unsupported header '${unsupported[0]}' received for this API call.`)
    }
    // GetObjectTagging succeeds, and always gives no tags.
    const isKnown =
      subresource === undefined || subresources.includes(subresource) || (subresource === 'tagging' && method === 'GET')
    if (!isKnown) return refusal(501, 'NotImplemented', 'the call is not implemented')
    const answer = plain(ignoring(request, ...unsupported, ...(method === 'PUT' ? [] : ['partNumber'])))
    return subresource === 'versions' ? withMarkersFirst(answer) : answer
  }
}
