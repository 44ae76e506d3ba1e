/** Node addresses (`host:port`). Every address from outside is checked here before it is used, stored or replicated. */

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
