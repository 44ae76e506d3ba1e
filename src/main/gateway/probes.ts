/**
 * /livez, /readyz and /metrics on the S3 port, for load balancers that can check only the port that they forward to.
 *
 * Invariant: a bucket with such a name is not hidden. A probe has no signature and no query, and the bucket must be
 * missing. Only a client on this machine that did not come through a proxy gets the metrics.
 */

import { readHead, type Site } from '../../core/s3/request/head.ts'
import { adminRoutes } from '../../drivers/http/http-admin.ts'
import { isLoopbackIp } from '../../model/address.ts'
import type { RawWebHandler, RawWebRequest } from '../../ports/web.ts'
import { isPublicReason } from './cluster-watch.ts'

export interface Probes {
  readonly site: Site
  readonly notReady: () => string | undefined
  readonly metrics: (() => string | Promise<string>) | undefined
  /** False also if the cluster does not answer at once. */
  readonly hasBucket: (name: string) => Promise<boolean>
}

function isProbe(request: RawWebRequest, { site, metrics }: Probes): boolean {
  const { method, headers, isVirtualHost } = readHead(request, site)
  if ((method !== 'GET' && method !== 'HEAD') || isVirtualHost || headers['authorization'] !== undefined) return false
  if (request.target !== '/metrics') return true
  const isForwarded = Object.keys(headers).some((name) => /^(x-forwarded-|forwarded$|x-real-ip$|via$)/.test(name))
  return metrics !== undefined && !isForwarded && isLoopbackIp(request.from)
}

export function withProbes(s3: RawWebHandler, probes: Probes): RawWebHandler {
  const page = {
    notReady: () => {
      const reason = probes.notReady()
      return reason === undefined || isPublicReason(reason) ? reason : 'see the log of the gateway'
    },
    metrics: () => probes.metrics?.() ?? '',
    cluster: () => undefined,
  }
  return (request) => {
    const route = adminRoutes.get(request.target)
    if (route === undefined || !isProbe(request, probes)) return s3(request)
    return probes.hasBucket(request.target.slice(1)).then(async (exists) => {
      if (exists) return s3(request)
      const { status, body, headers } = route.reply(page)
      return { status, body: await body, headers: { 'content-type': 'text/plain; charset=utf-8', ...headers } }
    })
  }
}
