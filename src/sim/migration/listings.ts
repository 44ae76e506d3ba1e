/** Makes the listings of the store in memory paginate like those of other stores, or leave entries out. */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { parseQuery } from '../../core/s3/request/uri.ts'
import { canonicalQuery } from '../../core/s3/signature/signer.ts'
import type { OpenHttpClient } from '../../ports/http/client.ts'
import { readBody } from '../../replication/s3/connection.ts'
import type { MemoryBucket } from '../s3/bucket.ts'

export interface ListingDefect {
  /** What a HEAD of the bucket counts, as at Ceph RGW. */
  readonly count?: number
  /** Changes the query before the store sees it. */
  readonly query?: (query: Map<string, string>, bucket: MemoryBucket) => void
  readonly answer?: (xml: string, query: ReadonlyMap<string, string>) => string
}

function without(names: string): ListingDefect {
  return { answer: (xml) => xml.replaceAll(new RegExp(`<(${names})>.*?</\\1>`, 'g'), '') }
}

function unencoded(key: string): string {
  const text = decodeURIComponent(key.replaceAll('+', ' '))
  return text.replaceAll(/[\p{Cc}<&]/gu, (one) => `&#x${one.charCodeAt(0).toString(16)};`)
}

/** One listing still gives every entry. The store lists a key from its start if it does not know the version marker. */
export const markerDefects: Readonly<Record<string, ListingDefect>> = {
  'unencoded markers': { answer: (xml) => xml.replace(/(?<=<NextKeyMarker>)[^<]*/, unencoded) },
  'no markers': without('Next\\w+'),
  'no version markers': without('NextVersionIdMarker'),
  'a repeated key': {
    query: (query) => {
      if (query.has('key-marker') && !query.has('version-id-marker')) query.set('version-id-marker', 'unknown')
    },
  },
  'a repeated version': {
    query: (query, bucket) => {
      const ids = bucket.versionsOf(query.get('key-marker') ?? '').map(({ versionId }) => versionId)
      const at = ids.indexOf(query.get('version-id-marker') ?? '')
      if (at >= 0) query.set('version-id-marker', ids[at - 1] ?? 'unknown')
    },
  },
}

/** The bucket's listing of versions lacks entries, which only other requests show. */
export const gapDefects: Readonly<Record<string, ListingDefect>> = {
  'a gap after each page': {
    answer: (xml, query) => (query.has('key-marker') ? xml.replace(/<(Version|DeleteMarker)>.*?<\/\1>/, '') : xml),
  },
  'an early end': {
    answer: (xml, query) => (query.has('versions') ? xml.replace('<IsTruncated>true', '<IsTruncated>false') : xml),
  },
  'no key "a"': {
    answer: (xml, query) =>
      query.has('prefix') ? xml : xml.replaceAll(/<(Version|DeleteMarker)><Key>a<\/Key>.*?<\/\1>/g, ''),
  },
}

async function* bodyOf(text: string): AsyncGenerator<Uint8Array> {
  yield await Promise.resolve(utf8(text))
}

export function withDefect(
  open: OpenHttpClient,
  bucket: MemoryBucket,
  current: () => ListingDefect | undefined,
): OpenHttpClient {
  return (options) => {
    const http = open(options)
    return {
      close: () => http.close(),
      send: async (request, signal) => {
        const [path, text = ''] = request.target.split('?')
        const [query, defect] = [new Map(parseQuery(text)), current()]
        if (defect?.count !== undefined && request.method === 'HEAD' && path?.lastIndexOf('/') === 0) {
          const headers = { 'x-rgw-object-count': String(defect.count) }
          return { status: 200, headers, body: bodyOf(''), discard: () => undefined }
        }
        if (defect === undefined || !(query.has('versions') || query.has('list-type')))
          return http.send(request, signal)
        defect.query?.(query, bucket)
        const response = await http.send({ ...request, target: `${path}?${canonicalQuery([...query])}` }, signal)
        const xml = fromUtf8(await readBody(response)) ?? ''
        return { ...response, body: bodyOf(defect.answer?.(xml, query) ?? xml) }
      },
    }
  }
}
