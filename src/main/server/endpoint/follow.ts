/** Lets the gateway and the console of a server follow the endpoint setting without a restart. */

import { parseRange } from '../../../core/auth/ip-address.ts'
import type { Site } from '../../../core/s3/request/head.ts'
import { type ClusterPublic, readClusterFile } from '../../local/cluster-file.ts'

export const rereadMs = 1000

/** `dir` is the value of --server-dir. The result is cheap enough for each request, and never throws. */
export function followPublic(dir: string | undefined): () => ClusterPublic | undefined {
  let current: ClusterPublic | undefined
  let readMs = Number.NEGATIVE_INFINITY
  return () => {
    if (dir === undefined || performance.now() - readMs < rereadMs) return current
    readMs = performance.now()
    try {
      current = readClusterFile(dir)?.public ?? current
    } catch {
      // A damaged file must fail no request, so the last setting stays.
    }
    return current
  }
}

/** Adds the server's current names and proxies to the `given` ones. */
export function followSite(
  published: () => ClusterPublic | undefined,
  given: { readonly domains: readonly string[]; readonly trustedProxies: readonly string[] },
): Site {
  let own: readonly string[] | undefined
  let all = given.domains
  return {
    isTrustedProxy: followProxies(published, given.trustedProxies),
    get domains() {
      const names = published()?.domains
      // A name under a given domain is a bucket.
      const isBucket = (name: string): boolean => given.domains.some((domain) => name.endsWith(`.${domain}`))
      if (names !== own) all = [...given.domains, ...(names ?? []).filter((name) => !isBucket(name))]
      own = names
      return all
    },
  }
}

/** Tests whether an address is a proxy of the current setting, or in one of the `fixed` ranges. */
export function followProxies(
  published: () => Pick<ClusterPublic, 'trustedProxies'> | undefined,
  fixed: readonly string[] = [],
): (address: string) => boolean {
  const rangesOf = (texts: readonly string[] = []): ((address: string) => boolean)[] =>
    [...fixed, ...texts].flatMap((text) => parseRange(text) ?? [])
  let parsed: readonly string[] | undefined
  let ranges = rangesOf()
  return (address) => {
    const texts = published()?.trustedProxies
    if (texts !== parsed) ranges = rangesOf(texts)
    parsed = texts
    return ranges.some((contains) => contains(address))
  }
}
