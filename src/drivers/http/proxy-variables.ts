/** Chooses the proxy for a URL from HTTP_PROXY, HTTPS_PROXY and NO_PROXY. As in curl, the lower-case name comes first. */

import { BlockList, isIP } from 'node:net'
import { unescape } from 'node:querystring'
import { isBeyondLoopback, withoutBrackets } from '../../model/address.ts'

type Variables = Readonly<Record<string, string | undefined>>

export interface HttpProxy {
  /** For messages. It holds no credentials. */
  readonly name: string
  readonly host: string
  readonly port: number
  readonly isTls: boolean
  readonly headers: Readonly<Record<string, string>>
}

export function portOfUrl({ port, protocol }: URL): number {
  return Number(port || (protocol === 'https:' ? 443 : 80))
}

/** `network` is an address, or one with a prefix length. False for anything else. */
export function isInNetwork(address: string, network: string): boolean {
  const [, base = '', bits] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(network) ?? []
  const version = isIP(base)
  const [family, bitsMax] = version === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const)
  if (version === 0 || isIP(address) !== version || Number(bits) > bitsMax) return false
  const list = new BlockList()
  list.addSubnet(base, Number(bits ?? bitsMax), family)
  return list.check(address, family)
}

function isExcluded(target: URL, entry: string): boolean {
  const [, pattern = entry, port] = /^([^:]+|\[.+\]):(\d+)$/.exec(entry) ?? []
  if (port !== undefined && Number(port) !== portOfUrl(target)) return false
  const host = withoutBrackets(target.hostname).replace(/\.$/, '')
  if (pattern === '*') return true
  if (isIP(host) !== 0) return isInNetwork(host, withoutBrackets(pattern))
  return `.${host}`.endsWith(`.${pattern.replaceAll(/^\*?\.|\.$/g, '')}`)
}

/** The credentials are split off first, because a password with `/` or `#` would otherwise be shown as the host. */
function parseProxy(variable: string, text: string): HttpProxy | undefined {
  const [, scheme = 'http', credentials, address] = /^(?:(\w+):\/\/)?(?:(.*)@)?(.*)$/s.exec(text) ?? []
  if (!/^https?$/i.test(scheme) || !URL.canParse(`${scheme}://${address}`)) return undefined
  const url = new URL(`${scheme}://${address}`)
  const pair = credentials && unescape(credentials.includes(':') ? credentials : `${credentials}:`)
  return {
    name: `${url.origin} (${variable})`,
    host: withoutBrackets(url.hostname),
    port: portOfUrl(url),
    isTls: url.protocol === 'https:',
    headers: pair ? { 'proxy-authorization': `Basic ${Buffer.from(pair).toString('base64')}` } : {},
  }
}

function isLoopback(host: string): boolean {
  return !isBeyondLoopback(isIP(host) === 6 ? `[${host}]:0` : `${host}:0`)
}

/** Undefined for a direct connection. `onUnusable` gets the name of a variable that names no HTTP proxy. */
export function proxyFor(
  target: URL,
  variables: Variables,
  onUnusable: (variable: string) => void,
): HttpProxy | undefined {
  const read = (lower: string): [name: string, value: string] => {
    const name = variables[lower]?.trim() ? lower : lower.toUpperCase()
    return [name, variables[name]?.trim() ?? '']
  }
  const [variable, text] = read(target.protocol === 'https:' ? 'https_proxy' : 'http_proxy')
  const excluded = read('no_proxy')[1]
    .toLowerCase()
    .split(/[\s,]+/)
  if (text === '' || excluded.some((entry) => isExcluded(target, entry))) return undefined
  const proxy = parseProxy(variable, text)
  if (proxy === undefined) onUnusable(variable)
  // A proxy on another machine would reach its own loopback interface.
  return proxy && isLoopback(target.hostname) && !isLoopback(proxy.host) ? undefined : proxy
}
