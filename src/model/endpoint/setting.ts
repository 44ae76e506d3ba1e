/** Where clients reach a cluster of `holdfast server`: a floating address, a name, or the URLs of a proxy. */

import { shellWord } from '../../base/shell-word.ts'
import { addressOf, withoutBrackets } from '../address.ts'

export const endpointVersion = 5

/** S3 and the console listen on a machine's first port plus these. */
export const webPortOffsets = { s3: 80, console: 90 } as const

/** Origins, such as `https://s3.example.com`. An empty one is not set. */
export interface PublicUrls {
  /** Of S3. */
  readonly url: string
  readonly consoleUrl: string
}

/** An empty field is not set. */
export interface EndpointSetting extends PublicUrls {
  /** The floating IP address, without brackets or a prefix length. */
  readonly address: string
  /** A DNS name of the gateways, at their own ports. */
  readonly name: string
  /** The addresses and CIDR ranges of proxies whose X-Forwarded headers are believed. */
  readonly trustedProxies: readonly string[]
}

/** How a machine serves S3 and the console. */
export interface WebPorts {
  readonly s3Tls: boolean
  readonly s3Port: number
  readonly consolePort: number
}

/** A server's own --public-url and --console-url, and its warnings about the setting. */
export interface EndpointReport extends PublicUrls {
  readonly warnings: readonly string[]
}

/** What a server finds about a setting. Each text continues "machine NAME: ". */
export interface EndpointCheck {
  readonly ports: WebPorts
  /** Why the setting is refused. */
  readonly problem?: string | undefined
  /** Why it is refused without --force. */
  readonly doubt?: string | undefined
  /** Why this machine cannot hold the address, although others may. */
  readonly unfit?: string | undefined
  readonly warnings: readonly string[]
}

export const noEndpoint: EndpointSetting = { address: '', name: '', url: '', consoleUrl: '', trustedProxies: [] }

/** Only the setting's fields, in a fixed order. */
export function settingOf(source: EndpointSetting | null | undefined): EndpointSetting & { trustedProxies: string[] } {
  const { address, name, url, consoleUrl, trustedProxies } = source ?? noEndpoint
  return { address, name, url, consoleUrl, trustedProxies: [...trustedProxies] }
}

export function isSameSetting(a: EndpointSetting | undefined, b: EndpointSetting | undefined): boolean {
  return JSON.stringify(settingOf(a)) === JSON.stringify(settingOf(b))
}

/** Without brackets. Empty for an empty URL. */
export function hostOfUrl(url: string): string {
  return url && withoutBrackets(new URL(url).hostname)
}

/** The hosts that the gateways' certificates must name. */
export function endpointHosts({
  address = '',
  name = '',
  url,
  consoleUrl,
}: PublicUrls & Partial<EndpointSetting>): string[] {
  return [...new Set([address, name, hostOfUrl(url), hostOfUrl(consoleUrl)])].filter((host) => host !== '')
}

/** Each URL comes from the setting, then from the machine's flag, then from the name or the address. */
export function publicUrls(setting: EndpointSetting, flags: PublicUrls, ports: WebPorts): PublicUrls {
  const at = (scheme: string, host: string, port: number): string =>
    host && new URL(`${scheme}://${addressOf(host, port)}`).origin
  const host = setting.name || setting.address
  const url = setting.url || flags.url || at(ports.s3Tls ? 'https' : 'http', host, ports.s3Port)
  const consoleUrl = setting.consoleUrl || flags.consoleUrl || at('https', host || hostOfUrl(url), ports.consolePort)
  return { url, consoleUrl }
}

/** The command that turns `current` into `wanted`. */
export function setCommand(wanted: EndpointSetting, current: EndpointSetting = noEndpoint): string {
  const part = (field: keyof EndpointSetting, ...flag: string[]): string[] => {
    const value = String(wanted[field])
    return value === String(current[field]) ? [] : [...flag, shellWord(value || 'none')]
  }
  return [
    'holdfast address set',
    ...part('address'),
    ...part('name', '--name'),
    ...part('url', '--url'),
    ...part('consoleUrl', '--console-url'),
    ...part('trustedProxies', '--trusted-proxy'),
  ].join(' ')
}
