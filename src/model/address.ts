/**
 * Addresses (`host:port`): parsing, formatting and the checks for loopback. Every address from outside is checked here
 * before it is used, stored or replicated.
 */

import { StoreError } from './errors.ts'

/** A node's HTTP port is its gRPC port plus this. */
export const adminPortOffset = 1000

/** 253 characters of host, a colon and a port, or brackets around an IPv6 address. */
const addressMax = 261

/** The port of `host:port`, which may be 0. Undefined if `text` has another form. */
export function portOf(text: string): number | undefined {
  const match = /^(?:\[[0-9a-fA-F:.]+\]|[\p{L}\p{M}\p{N}._-]+):(\d{1,5})$/u.exec(text)
  const port = Number(match?.[1])
  return text.length <= addressMax && port <= 65_535 ? port : undefined
}

/** True for a `host:port` that a client can connect to. */
export function isAddress(text: string): boolean {
  return (portOf(text) ?? 0) > 0
}

/** True if the host of `host:port` is a name that can lead to another machine later. */
export function hasHostName(address: string): boolean {
  return !/^(\[|([\d.]+|localhost):)/i.test(address)
}

export const defaultPorts = { meta: 7400, storage: 7410 } as const

/**
 * Adds `port` to a host name, an IPv4 address or an IPv6 address. Anything else is returned unchanged, for the caller to
 * check. That includes `7400` and `::1:7400`, in which the number is more likely a port than part of a host.
 */
export function withDefaultPort(text: string, port: number): string {
  if (/^\d+$|:\d{4,5}$/.test(text)) return text
  const isBareIpv6 = text.includes('::') || text.split(':').length === 8
  const candidate = isBareIpv6 && !text.startsWith('[') ? `[${text}]:${port}` : `${text}:${port}`
  return portOf(candidate) === undefined ? text : candidate
}

/** The addresses in a list of meta nodes, or in comma-separated text, each with a port. They are not checked. */
export function metaAddresses(given: string | readonly string[]): string[] {
  const parts = (typeof given === 'string' ? given.split(',') : given).map((address) => address.trim())
  return parts.filter((address) => address !== '').map((address) => withDefaultPort(address, defaultPorts.meta))
}

export interface HostAndPort {
  /** An IPv6 address has no brackets. */
  readonly host: string
  readonly port: number
}

/** `host:port`, with brackets around an IPv6 address. */
export function addressOf(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** The host of `host:port`, brackets of an IPv6 address included. */
export function hostOf(address: string): string {
  const colon = address.lastIndexOf(':')
  return colon < 0 ? address : address.slice(0, colon)
}

export function withoutBrackets(host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1')
}

/** For an address that was checked before. */
export function splitAddress(address: string): HostAndPort {
  return { host: withoutBrackets(hostOf(address)), port: Number(address.slice(address.lastIndexOf(':') + 1)) }
}

/** The port may be 0. The system judges the host when it is bound. Throws USAGE. */
export function parseListenAddress(address: string): HostAndPort {
  const port = Number(/^(?:\[[0-9a-fA-F:.]+\]|[^:\s/]+):(\d{1,5})$/.exec(address)?.[1])
  if (port <= 65_535) return splitAddress(address)
  const shown = JSON.stringify(address.slice(0, 80))
  throw new StoreError('USAGE', `address ${shown} is not host:port: give for example 127.0.0.1:7400`)
}

/** The IP address of a connection's peer, without port, brackets or the prefix of an IPv4-mapped address. */
export function peerIpOf(peer: string): string {
  return withoutBrackets(peer.replace(/:\d+$/, '')).replace(/^::ffff:(?=\d+\.)/, '')
}

/** For peers. No name counts, because a forwarding header can claim any name. */
export function isLoopbackIp(ip: string): boolean {
  return /^(?:(?:::ffff:)?127(?:\.\d+){3}|::1)$/i.test(ip)
}

/** For a configured host without brackets. Only the usual spellings count. */
export function isLoopbackHost(host: string): boolean {
  return /^(?:localhost|127(?:\.\d+){3}|::1)$/.test(host)
}

/** True if other machines may reach a node that listens on this `host:port` or advertises it, however it is spelled. */
export function isBeyondLoopback(address: string): boolean {
  return !/^(localhost\.?|(\[::ffff:)?127(\.\d+){1,3}\]?|\[[0:]+1\]):\d+$/i.test(address)
}

/** A process reports PORT_IN_USE with these words. Its parent has only them, because other failures have the same exit code. */
export const portTaken = 'the port is taken'
