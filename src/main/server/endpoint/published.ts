/** What a machine tells its gateway, its console and the local commands about the endpoint. */

import { isIP } from 'node:net'
import { isLoopbackHost } from '../../../model/address.ts'
import { domainsOf } from '../../../model/endpoint/names.ts'
import { endpointHosts, noEndpoint, publicUrls, type WebPorts } from '../../../model/endpoint/setting.ts'
import type { Assignment } from '../../../model/enrollment/machines.ts'
import type { ClusterPublic } from '../../local/cluster-file.ts'
import { isWildcard } from '../addresses.ts'
import { type Layout, s3Endpoint } from '../child-arguments.ts'

export function webPortsOf({ settings: { s3Tls }, addresses: { s3Port, consolePort } }: Layout): WebPorts {
  return { s3Tls, s3Port, consolePort }
}

/** A container's own host is a loopback address, and an operator's certificate rarely names an IP address. */
function linkHost({ settings, addresses: { webHost, webListen } }: Layout): string {
  const isUseless =
    (isLoopbackHost(webHost) && isWildcard(webListen)) || (settings.certificate !== undefined && isIP(webHost) !== 0)
  return (isUseless && settings.s3Names.find((name) => !name.includes('*'))) || webHost
}

export function publicEntry(
  layout: Layout,
  { endpoint, name, virtualHost }: Pick<Assignment, 'endpoint' | 'name' | 'virtualHost'>,
): ClusterPublic {
  const setting = endpoint ?? noEndpoint
  const urls = publicUrls(setting, layout.settings.urls, webPortsOf(layout))
  const { host, webNames } = layout.addresses
  return {
    ...urls,
    linkUrl: urls.url || s3Endpoint(layout, linkHost(layout)),
    mayBeProxy: (setting.url || layout.settings.urls.url) !== '',
    trustedProxies: setting.trustedProxies,
    domains: virtualHost ? domainsOf([...endpointHosts(setting), ...webNames, host, name, 'localhost']) : [],
  }
}
