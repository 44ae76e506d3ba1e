/**
 * Recognizes a request for a bucket that arrives without one. Its client has called BUCKET.NAME, and the gateway does not
 * know NAME. The client would take the list of buckets for an empty list of objects.
 */

import { S3Error } from '../../../core/s3/errors.ts'
import { virtualHostCommand } from '../../../model/endpoint/names.ts'
import type { S3Call } from '../call.ts'

export const unknownHostAdvice: string = `this server finds no bucket in its host name. Use path style. For BUCKET.NAME, run "holdfast address set --name NAME" and "${virtualHostCommand}".`

/** ListBuckets has none of these. It shares `prefix` and `continuation-token` with the listings of objects. */
const ofObjects = ['marker', 'encoding-type', 'start-after', 'fetch-owner']
/** Some clients also send these when they list buckets. */
const ofEither = ['delimiter', 'max-keys']
const ofBuckets = ['max-buckets', 'bucket-region', 'continuation-token']
/** These add a parameter to every listing of objects. */
const explicitClients = /Boto3|Botocore|aws-cli|MinIO|rclone/i

export function unknownHost(what: string): S3Error {
  return new S3Error('InvalidRequest', `The request ${what}, but ${unknownHostAdvice}`)
}

type Listing = Pick<S3Call, 'query' | 'headers' | 'site' | 'publicUrl'>

/** Undefined for an IP address, a name without a dot, and the server's own names. */
function unknownHostOf({ headers, site, publicUrl }: Listing): string | undefined {
  const host = (headers['host'] ?? '').toLowerCase().replace(/\.?(:\d*)?$/, '')
  const publicHost = /\/\/([^:/]+)/.exec(publicUrl?.() ?? '')?.[1]
  const isOwn = host === publicHost || site?.domains.includes(host) === true
  return isOwn || !host.includes('.') || /^[\d.]+$|^\[/.test(host) ? undefined : host
}

/** For `GET /`. Throws InvalidRequest if its parameters are those of a listing of objects. */
export function checkListsBuckets(call: Listing): void {
  const { query } = call
  const isCertain = query.has('list-type') || query.get('x-id')?.startsWith('ListObject') === true
  if (isCertain || (unknownHostOf(call) !== undefined && ofObjects.some((name) => query.has(name))))
    throw unknownHost('lists objects')
}

/**
 * A listing of version 1 may have no parameter of its own. Throws InvalidRequest if it may be one, and its host is not
 * the server's own, and starts with one of `buckets`.
 */
export function checkHostNamesNoBucket(call: Listing, buckets: readonly { readonly name: string }[]): void {
  const { query, headers } = call
  if (query.get('x-id') === 'ListBuckets' || ofBuckets.some((name) => query.has(name))) return
  if (explicitClients.test(headers['user-agent'] ?? '') && !ofEither.some((name) => query.has(name))) return
  const host = unknownHostOf(call)
  const named = buckets.find(({ name }) => host?.startsWith(`${name}.`))
  if (named === undefined) return
  const { message } = unknownHost(`seems to list the objects of ${named.name}`)
  throw new S3Error('InvalidRequest', `${message} To list buckets under this host, make all of it the NAME.`)
}
