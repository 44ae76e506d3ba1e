/** Checks the parts of the endpoint setting, and gives each one spelling. All throw INVALID_ARGUMENT. */

import { withoutBrackets } from '../../model/address.ts'
import { type EndpointSetting, hostOfUrl } from '../../model/endpoint/setting.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { parseRange, plainAddress } from '../auth/ip-address.ts'

const trustedProxiesMax = 32

const unusableRanges: Readonly<Record<string, readonly string[]>> = {
  'a loopback address': ['127.0.0.0/8', '::1'],
  'a wildcard': ['0.0.0.0', '::'],
  'a link-local address': ['169.254.0.0/16', 'fe80::/10'],
  'a multicast address': ['224.0.0.0/4', 'ff00::/8'],
  reserved: ['0.0.0.0/8', '240.0.0.0/4', '::/8'],
}

function invalid(message: string): StoreError {
  return new StoreError('INVALID_ARGUMENT', message)
}

/** `range` may be one address. False if either is a name. */
export function isInRange(address: string, range: string): boolean {
  return parseRange(range)?.(address) === true
}

function checkedAddress(text: string): string {
  const plain = text.includes('%') ? undefined : plainAddress(withoutBrackets(text))
  // An IPv4 address in the hex form of IPv6 cannot be given to an interface.
  if (plain === undefined || (plain.includes(':') && isInRange(plain, '0.0.0.0/0'))) {
    const advice = 'give one without a port or a prefix length, a DNS name with --name, or a URL with --url'
    throw invalid(`${quote(text)} is not an IP address: ${advice}`)
  }
  const [kind] = Object.entries(unusableRanges).find(([, all]) => all.some((range) => isInRange(plain, range))) ?? []
  if (kind !== undefined) throw invalid(`${plain} is ${kind}: give an unused address in the servers' network`)
  return plain.includes(':') ? hostOfUrl(`https://[${plain}]`) : plain
}

function isDnsName(host: string): boolean {
  return host.length <= 253 && /^\w[\w-]{0,62}(\.\w[\w-]{0,62})*$/.test(host) && plainAddress(host) === undefined
}

function checkedName(text: string): string {
  const url = `https://${text.replace(/\.$/, '')}`
  const name = /^[\p{L}\p{M}\p{N}._-]+$/u.test(text) && URL.canParse(url) ? hostOfUrl(url) : ''
  if (isDnsName(name)) return name
  throw invalid(`${quote(text)} is not a DNS name: give one such as s3.example.com, or a whole URL with --url`)
}

/** Returns the origin. */
export function checkedUrl(text: string, service: 'S3' | 'the console'): string {
  // The message must not repeat a password.
  if (text.includes('@')) throw invalid(`the URL of ${service} cannot have a user or a password`)
  const refuse = (advice: string): StoreError => invalid(`${quote(text)} cannot be the URL of ${service}: ${advice}`)
  if (!/^https?:\/\/\S+$/i.test(text) || !URL.canParse(text)) throw refuse('give https://HOST or https://HOST:PORT')
  const { origin, href, port, protocol } = new URL(text)
  const host = hostOfUrl(origin)
  if (href !== `${origin}/`) throw refuse('it needs a name or a port of its own, without a path')
  if (port === '0' || /^[0.:]+$/.test(host) || !(isDnsName(host) || plainAddress(host) !== undefined))
    throw refuse('give the host and the port that clients use')
  if (service === 'the console' && protocol !== 'https:') throw refuse('logins need https://')
  return origin
}

function checkedProxies(ranges: readonly string[]): string[] {
  if (ranges.length > trustedProxiesMax)
    throw invalid(`a cluster has at most ${trustedProxiesMax} trusted proxies: give CIDR ranges`)
  const bad = ranges.find((range) => parseRange(range) === undefined)
  if (bad !== undefined) throw invalid(`the trusted proxy ${quote(bad)} is not an IP address or a CIDR range`)
  return [...new Set(ranges)]
}

export function checkedSetting({ address, name, url, consoleUrl, trustedProxies }: EndpointSetting): EndpointSetting {
  const setting = {
    address: address && checkedAddress(address),
    name: name && checkedName(name),
    url: url && checkedUrl(url, 'S3'),
    consoleUrl: consoleUrl && checkedUrl(consoleUrl, 'the console'),
    trustedProxies: checkedProxies(trustedProxies),
  }
  if (setting.url === '' || setting.url !== setting.consoleUrl) return setting
  // An uploaded page would then run with the session of the console.
  throw invalid(`S3 and the console cannot share ${setting.url}: give the console another name or port`)
}
