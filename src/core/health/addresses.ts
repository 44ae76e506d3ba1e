/**
 * Checks the addresses that storage nodes advertise. Heartbeats use an outbound connection, so they prove nothing here.
 *
 * One working address is enough. A loopback address next to a routable one serves local clients and is not checked.
 */

import { isBeyondLoopback } from '../../model/address.ts'
import type { NodeId } from '../../model/ids.ts'
import { shortList } from '../../model/short-list.ts'

export interface Advertiser {
  readonly id: NodeId
  readonly addresses: readonly string[]
  /** Empty when it is not known. */
  readonly machine: string
  /** Why the leader's probe failed. Empty if it succeeded or has not run. */
  readonly probeFailure: string
}

/** True for loopback and wildcard addresses, at which every machine reaches itself. */
function isLocalOnly(address: string): boolean {
  return !isBeyondLoopback(address) || /^(0(\.0){0,3}|\[[0:]+\]):\d+$/.test(address)
}

/** The addresses that other machines depend on. */
export function judgedAddresses(addresses: readonly string[]): readonly string[] {
  const routable = addresses.filter((address) => !isLocalOnly(address))
  return routable.length > 0 ? routable : addresses
}

/** One line for each of the running `nodes` that has a problem. Nodes that share an address get the same line. */
export function addressProblems(nodes: readonly Advertiser[]): Map<NodeId, string> {
  const machines = new Set(nodes.map(({ machine }) => machine).filter((machine) => machine !== ''))
  const advertisers = new Map<string, Set<NodeId>>()
  for (const { id, addresses } of nodes) {
    for (const address of judgedAddresses(addresses)) {
      advertisers.set(address, (advertisers.get(address) ?? new Set<NodeId>()).add(id))
    }
  }
  const problems = new Map<NodeId, string>()
  for (const { id, addresses, probeFailure } of nodes) {
    const shared = judgedAddresses(addresses).find((address) => (advertisers.get(address)?.size ?? 0) > 1)
    if (shared !== undefined) {
      const ids = [...(advertisers.get(shared) ?? [])].sort()
      problems.set(id, `${shortList(ids)} advertise the same address ${shared}`)
    } else if (machines.size > 1 && addresses.every(isLocalOnly)) {
      problems.set(id, `${id} advertises only ${addresses.join(', ')}, which other machines cannot reach`)
    } else if (probeFailure !== '') problems.set(id, `${id} advertises ${probeFailure}`)
  }
  return problems
}
