/**
 * The addresses of meta nodes that a process has learned, beside those that it was given. Its clients may share them.
 *
 * A member's own address may mean nothing here, or lead to another cluster: the process may be outside a container
 * network or behind a proxy. So a learned address is only asked who leads, and only an answer of this cluster counts.
 */

import { hostOf, isAddress } from '../../model/address.ts'

const learnedMax = 16

export class MemberAddresses {
  readonly #seeds: readonly string[]
  readonly #hosts: ReadonlySet<string>
  #learned: readonly string[] = []
  #clusterId = ''
  #count: number

  constructor(seeds: readonly string[]) {
    this.#seeds = seeds
    this.#count = new Set(seeds).size
    this.#hosts = new Set(seeds.map(hostOf))
  }

  /** The newest first. None is a seed. */
  get learned(): readonly string[] {
    return this.#learned
  }

  /** The number of full members. It starts as that of the seeds, because a process that has all gets no list. */
  get count(): number {
    return this.#count
  }

  get all(): string[] {
    return [...this.#seeds, ...this.#learned]
  }

  /** Former members stay until newer ones displace them, because the list may come from a node that lags. */
  learn(clusterId: string, members: readonly { readonly addresses: readonly string[] }[]): void {
    const earlier = clusterId === this.#clusterId ? this.#learned : []
    const listed = members.flatMap(({ addresses }) => this.#usable(addresses))
    this.#learned = [...new Set([...listed, ...earlier])].slice(0, learnedMax)
    this.#clusterId = clusterId
    this.#count = members.length
  }

  /** True if a reply with this cluster id comes from another cluster than the learned addresses. */
  isForeign(clusterId: string): boolean {
    return clusterId !== '' && this.#clusterId !== '' && clusterId !== this.#clusterId
  }

  /** Avoids a member's other names where one is known to work, because a failing name lookup can take seconds. */
  #usable(addresses: readonly string[]): readonly string[] {
    if (addresses.some((address) => this.#seeds.includes(address))) return []
    const valid = addresses.filter(isAddress)
    const near = valid.filter((address) => this.#hosts.has(hostOf(address)))
    return near.length > 0 ? near : valid
  }
}
