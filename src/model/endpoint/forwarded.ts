/** Reads the X-Forwarded headers of a trusted proxy, for the gateway and the console. */

import { tlsVersionOf } from '../access/security.ts'

interface Sender {
  readonly sourceIp: string
  readonly isTls: boolean
  readonly tlsVersion?: string | undefined
}

type IsTrusted = (ip: string) => boolean

/** A proxy appends to what the client sent, so only the last value is the proxy's own. */
export function lastOf(list: string | undefined): string | undefined {
  return list?.slice(list.lastIndexOf(',') + 1).trim() || undefined
}

/** The nearest address that is not a trusted proxy. The client may have forged those before it. */
function clientOf(forwardedFor: string | undefined, peer: string, isTrustedProxy: IsTrusted): string {
  if (forwardedFor === undefined) return peer
  const hops = forwardedFor.split(',').map((hop) => hop.trim().replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, '$1$2'))
  return hops.findLast((hop) => !isTrustedProxy(hop)) ?? hops[0] ?? peer
}

/** The client that a trusted proxy names. Where a header is missing, the proxy's own connection counts. */
export function forwardedSender(
  proxy: Sender,
  headers: Readonly<Record<string, string | undefined>>,
  isTrustedProxy: IsTrusted,
): Sender {
  const sourceIp = clientOf(headers['x-forwarded-for'], proxy.sourceIp, isTrustedProxy)
  const scheme = lastOf(headers['x-forwarded-proto'])
  if (scheme === undefined) return { ...proxy, sourceIp }
  const isTls = scheme.toLowerCase() === 'https'
  return { sourceIp, isTls, tlsVersion: isTls ? tlsVersionOf(lastOf(headers['x-forwarded-tls-version'])) : undefined }
}
