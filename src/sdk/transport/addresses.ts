/**
 * Orders a node's advertised addresses, for example a container name and a port published on 127.0.0.1. Outside the
 * container network, a failing name lookup can take seconds. So addresses on the same hosts as the client's seeds come
 * first.
 */

import { hostOf } from '../../model/address.ts'

/** `addresses` with those on a host of `hosts` first; the order is otherwise kept. */
export function preferHosts(addresses: readonly string[], hosts: ReadonlySet<string>): readonly string[] {
  const near = addresses.filter((address) => hosts.has(hostOf(address)))
  if (near.length === 0 || near.length === addresses.length) return addresses
  return [...near, ...addresses.filter((address) => !hosts.has(hostOf(address)))]
}
