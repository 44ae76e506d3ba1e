/** The DNS names under which a server takes requests in virtual-host style, as BUCKET.NAME. */

/** A name that ends in a digit could match an IP address. */
export function isDnsName(name: string): boolean {
  return /^([a-z\d-]+\.)*[a-z][a-z\d-]*$/.test(name)
}

/** `hosts` may have addresses and wildcards. */
export function domainsOf(hosts: readonly string[]): string[] {
  return [...new Set(hosts.map((host) => host.toLowerCase().replace(/^\*\./, '')))].filter(isDnsName)
}

/** The hosts, and a wildcard for the buckets of each name. Clients accept no wildcard before a single label. */
export function withWildcards(hosts: readonly string[]): string[] {
  const wildcards = domainsOf(hosts).flatMap((name) => (name.includes('.') && name.length <= 251 ? `*.${name}` : []))
  return [...new Set([...hosts, ...wildcards])]
}

export const virtualHostCommand = 'holdfast defaults set --virtual-host on'
