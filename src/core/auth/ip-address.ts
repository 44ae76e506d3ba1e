/** IPv4 and IPv6 addresses and CIDR ranges. An IPv4 address equals its IPv4-mapped IPv6 form, as sockets report it. */

const ipv4Mapped = 0xffffn << 32n

function parseIpv4(text: string): bigint | undefined {
  const bytes = text.split('.')
  // A leading zero is refused, because some programs read it as octal.
  if (bytes.length !== 4 || !bytes.every((byte) => /^(0|[1-9]\d{0,2})$/.test(byte) && Number(byte) < 256)) {
    return undefined
  }
  return bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n)
}

function parseIpv6(text: string): bigint | undefined {
  const lastAt = text.lastIndexOf(':') + 1
  const ipv4 = parseIpv4(text.slice(lastAt))
  const halves = (ipv4 === undefined ? text : `${text.slice(0, lastAt)}0:0`).split('::')
  const [head = [], tail = []] = halves.map((half) => (half === '' ? [] : half.split(':')))
  const omitted = 8 - head.length - tail.length
  if (halves.length > 2 || (halves.length === 2 ? omitted < 1 : omitted !== 0)) return undefined
  const groups = [...head, ...Array.from({ length: omitted }, () => '0'), ...tail]
  if (!groups.every((group) => /^[0-9a-f]{1,4}$/i.test(group))) return undefined
  return groups.reduce((sum, group) => (sum << 16n) | BigInt(`0x${group}`), 0n) | (ipv4 ?? 0n)
}

function parseAddress(text: string): bigint | undefined {
  if (text.includes(':')) return parseIpv6(text)
  const ipv4 = parseIpv4(text)
  return ipv4 === undefined ? undefined : ipv4Mapped | ipv4
}

/** Returns the test for an address or a CIDR range, or undefined if `text` is neither. */
export function parseRange(text: string): ((address: string) => boolean) | undefined {
  const [, host = '', length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const base = parseAddress(host)
  const hostBits = length === undefined ? 0n : (host.includes(':') ? 128n : 32n) - BigInt(length)
  if (base === undefined || hostBits < 0n) return undefined
  const isIpv4 = (address: bigint): boolean => address >> 32n === ipv4Mapped >> 32n
  return (given) => {
    // A link-local address ends in `%` and its interface.
    const address = parseAddress(given.split('%')[0] ?? '')
    return address !== undefined && isIpv4(address) === isIpv4(base) && address >> hostBits === base >> hostBits
  }
}

/** The address without an interface or the prefix of an IPv4-mapped address. Undefined if `text` is no IP address. */
export function plainAddress(text: string): string | undefined {
  const address = (text.split('%', 1)[0] ?? '').replace(/^::ffff:(?=\d+\.)/i, '')
  return parseAddress(address) === undefined ? undefined : address
}
