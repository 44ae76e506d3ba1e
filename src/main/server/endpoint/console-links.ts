/** Chooses the host of the share links in a server's console. */

import { isIP } from 'node:net'
import { hostOfUrl } from '../../../model/endpoint/setting.ts'
import type { ClusterPublic } from '../../local/cluster-file.ts'

/** `own` is this machine's gateway, whose host may be a wildcard. `browserHost` is the request's `Host` header. */
export function linkEndpoint(
  own: { readonly endpoint: string; readonly consolePort: number | undefined },
  published: Pick<ClusterPublic, 'url' | 'linkUrl'> | undefined,
  browserHost: string,
): string {
  if (published?.url) return published.url
  const host = hostOfUrl(own.endpoint)
  if (isIP(host) === 0 || /^[0.:]+$/.test(host)) return own.endpoint
  // At the console's own port, the browser has reached this machine and no proxy. Only a tunnel leads to localhost.
  const [, name = 'localhost', port] = /^([\w.-]+):(\d+)$/.exec(browserHost) ?? []
  const isOwnName = isIP(name) === 0 && name !== 'localhost' && Number(port) === own.consolePort
  return isOwnName ? own.endpoint.replace(/(?<=\/\/).*(?=:\d+$)/, name) : (published?.linkUrl ?? own.endpoint)
}
