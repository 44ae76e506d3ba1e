/**
 * A server takes BUCKET.NAME for each of its own names. Release 0.5.0 read such a request in path style, and a client may
 * reach a machine as `node1.NAME`. So a request keeps that style if it names an existing bucket only in that style.
 */

import { type RawHead, readHead, type RequestHead, type Site } from '../../core/s3/request/head.ts'
import type { GatewayAccess } from '../access/gateway-access.ts'

function listsBuckets({ method, bucket, query }: RequestHead): boolean {
  return (
    method === 'GET' && bucket === '' && [...query].every(([name, value]) => `${name}=${value}` === 'x-id=ListBuckets')
  )
}

/** `hosted` is the request as virtual-host style reads it. */
export async function withoutMissingHost(
  hosted: RequestHead,
  request: RawHead,
  { givenDomains, isTrustedProxy }: Site,
  access: Pick<GatewayAccess, 'hasBucket'>,
): Promise<RequestHead> {
  // Only virtual-host style can have a path that starts with two slashes.
  if (givenDomains === undefined || hosted.key.startsWith('/')) return hosted
  const plain = readHead(request, { domains: givenDomains, isTrustedProxy })
  if (plain.isVirtualHost || (await access.hasBucket(hosted.bucket))) return hosted
  const isOfService = listsBuckets(plain) || (plain.bucket === '' && plain.method === 'POST')
  return isOfService || (await access.hasBucket(plain.bucket)) ? plain : hosted
}
