/**
 * Chooses the operation of a request.
 *
 * Invariant: a subresource of S3 is never ignored. Otherwise `PUT ?website` would create a bucket, and `DELETE ?torrent`
 * would delete an object.
 */

import { S3Error } from '../../core/s3/errors.ts'
import { type RequestHead, withQueryHeaders } from '../../core/s3/request/head.ts'
import { subresources } from '../../core/s3/request/subresources.ts'
import { unknownHost, unknownHostAdvice } from './buckets/unknown-host.ts'
import type { Operation } from './call.ts'
import { refuseMinioExtensions } from './minio/refusals.ts'

type Routed = Pick<RequestHead, 'method' | 'bucket' | 'key' | 'query' | 'pairs' | 'headers'>

function notImplemented(what: string): S3Error {
  return new S3Error('NotImplemented', `${what} implies functionality that is not implemented.`)
}

function rankOf({ subresource, when }: Operation): number {
  return (subresource === undefined ? 0 : 2) + (when === undefined ? 0 : 1)
}

/** Only a bucket has these. On an object, 0.3 took them for an application's own parameters. */
const ofBucketsOnly: ReadonlySet<string> = new Set(['default-storage-class', 'metadataAnnotationTable'])

function subresourceOf({ method, bucket, key, query }: Routed): string | undefined {
  // GetPart. In any other request, `part` is an application's own parameter.
  if (method === 'GET' && query.has('part') && query.has('uploadId') && query.has('partNumber')) return 'part'
  let found: string | undefined
  for (const name of query.keys()) {
    if (!subresources.has(name)) continue
    if (ofBucketsOnly.has(name) && (key !== '' || bucket === '')) continue
    if (found !== undefined)
      throw new S3Error('InvalidArgument', `Conflicting query string parameters: ${found}, ${name}`)
    found = name
  }
  return found
}

export class Router {
  /** The most specific first. */
  readonly #operations: Readonly<Record<Operation['target'], readonly Operation[]>>

  constructor(operations: readonly Operation[]) {
    const sorted = operations.toSorted((a, b) => rankOf(b) - rankOf(a))
    const of = (wanted: Operation['target']): Operation[] => sorted.filter(({ target }) => target === wanted)
    this.#operations = { service: of('service'), bucket: of('bucket'), object: of('object') }
  }

  /** Throws NotImplemented, MethodNotAllowed, InvalidRequest or InvalidArgument. */
  route(request: Routed): Operation {
    const { method, query } = request
    // A presigned copy has its source in the query. As a put, it would store an empty object.
    const headers = withQueryHeaders(request)
    const target = request.key !== '' ? 'object' : request.bucket !== '' ? 'bucket' : 'service'
    const named = method === 'OPTIONS' ? undefined : subresourceOf(request)
    if (method === 'PUT' && named === undefined && query.has('partNumber')) {
      throw new S3Error('InvalidArgument', 'partNumber needs an uploadId.', { fields: { ArgumentName: 'uploadId' } })
    }
    if (headers['x-amz-write-offset-bytes'] !== undefined) throw notImplemented('The header x-amz-write-offset-bytes')
    refuseMinioExtensions(request, headers)
    const operations = this.#operations[target]
    for (const operation of operations) {
      if (operation.method !== method) continue
      const { subresource, when } = operation
      const isSelected = subresource === named || (named === undefined && query.has(subresource ?? ''))
      if (isSelected && (when === undefined || when({ headers, query }))) return operation
    }
    if (target === 'service' && named !== undefined) throw unknownHost(`has the subresource ${named} of a bucket`)
    const siblings = operations.filter(({ subresource }) => subresource === named)
    if (named !== undefined && siblings.length === 0 && method !== 'HEAD')
      throw notImplemented(`The subresource ${named}`)
    const cause = target === 'service' ? ` It needs a bucket, but ${unknownHostAdvice}` : ''
    throw new S3Error('MethodNotAllowed', `The specified method is not allowed against this resource.${cause}`, {
      fields: { Method: method, ResourceType: target.toUpperCase() },
      headers: { allow: [...new Set(siblings.map((one) => one.method))].sort().join(', ') },
    })
  }
}
