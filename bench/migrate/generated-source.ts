/** An S3 source with one bucket of generated, empty versions. Filling a real store with a million would take an hour. */

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { stopAtEnd } from '../lib/processes.ts'
import { loopback } from '../peers/daemons.ts'

const versionsPerKey = 10
const pageVersions = 1000
const etag = `"${createHash('md5').digest('hex')}"`
const newestMs = Date.UTC(2025, 0, 1)

export interface GeneratedSource {
  readonly url: string
  /** When each version was first read, by `performance.now`. 0 if it was not. */
  readonly firstReadMs: Float64Array
  /** The versions that were read, and the numbers of those that were read again. */
  readonly reads: { first: number; readonly repeated: number[] }
}

/** Versions are numbered in the order of the listing. */
const keyOf = (version: number): string => `key${String(Math.floor(version / versionsPerKey)).padStart(9, '0')}`
const idOf = (version: number): string => `version-${String(version).padStart(12, '0')}`
const numberOf = (id: string): number => Number(id.replace(/^\D+/, ''))
const timeOf = (version: number): Date => new Date(newestMs - 1000 * (version % versionsPerKey))

function listing(query: URLSearchParams, count: number): string {
  const [key, id] = [query.get('key-marker'), query.get('version-id-marker')]
  const from = id ? numberOf(id) + 1 : key ? (numberOf(key) + 1) * versionsPerKey : 0
  const to = Math.min(count, from + Math.min(pageVersions, Number(query.get('max-keys') ?? pageVersions)))
  const parts = [`<IsTruncated>${to < count}</IsTruncated>`]
  if (to < count) {
    parts.push(`<NextKeyMarker>${keyOf(to - 1)}</NextKeyMarker>`)
    parts.push(`<NextVersionIdMarker>${idOf(to - 1)}</NextVersionIdMarker>`)
  }
  for (let version = from; version < to; version++) {
    const name = `<Key>${keyOf(version)}</Key><VersionId>${idOf(version)}</VersionId>`
    const latest = `<IsLatest>${version % versionsPerKey === 0}</IsLatest>`
    const facts = `<LastModified>${timeOf(version).toISOString()}</LastModified><ETag>${etag}</ETag><Size>0</Size>`
    parts.push(`<Version>${name}${latest}${facts}</Version>`)
  }
  return `<ListVersionsResult>${parts.join('')}</ListVersionsResult>`
}

function answerBucket(response: ServerResponse, query: URLSearchParams, count: number): void {
  if (query.has('versions')) response.end(listing(query, count))
  else if (query.has('versioning'))
    response.end('<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>')
  else response.writeHead(501).end('<Error><Code>NotImplemented</Code></Error>')
}

/** It checks no signature. */
export async function startGeneratedSource(count: number): Promise<GeneratedSource> {
  const firstReadMs = new Float64Array(count)
  const reads = { first: 0, repeated: [] as number[] }
  const server = createServer((request, response) => {
    const { pathname, searchParams: query } = new URL(request.url ?? '', 'http://source')
    const id = query.get('versionId')
    if (!pathname.includes('/key') || id === null || query.size > 1) return answerBucket(response, query, count)
    const version = numberOf(id)
    if (request.method === 'GET' && firstReadMs[version] !== 0) reads.repeated.push(version)
    else if (request.method === 'GET') {
      firstReadMs[version] = performance.now()
      reads.first++
    }
    const modified = timeOf(version).toUTCString()
    response.writeHead(200, { etag, 'last-modified': modified, 'x-amz-version-id': id, 'content-length': 0 }).end()
  })
  await once(server.listen(0, loopback), 'listening')
  stopAtEnd(async () => server.close().closeAllConnections())
  return { url: `http://${loopback}:${(server.address() as AddressInfo).port}/generated`, firstReadMs, reads }
}
