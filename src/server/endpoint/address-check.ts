/** Decides whether a machine could hold a floating address. */

import { isInRange } from '../../core/endpoint/checks.ts'
import type { EndpointCheck } from '../../model/endpoint/setting.ts'

export interface NetworkFacts {
  /** What S3 and the console listen on. */
  readonly listen: string
  /** The machine's addresses with their prefix lengths, without loopback. */
  readonly networks: readonly string[]
  /** True if a host accepts or refuses a connection to the address. */
  readonly answers: (address: string) => Promise<boolean>
}

function isSingle(network: string): boolean {
  return network.endsWith(network.includes(':') ? '/128' : '/32')
}

/** The first and the last address of an IPv4 network belong to no host. */
function isEdge(address: string, network: string): boolean {
  const size = 2 ** (32 - Number(network.split('/')[1]))
  if (address.includes(':') || size <= 2) return false
  const offset = address.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0) % size
  return offset === 0 || offset === size - 1
}

/** Empty if a gateway that listens on `listen` would answer at the address. */
export function listenProblem(address: string, listen: string): string {
  const wildcard = address.includes(':') ? '::' : '0.0.0.0'
  if (listen === '::' || listen === wildcard) return ''
  return `S3 listens only on ${listen}: restart the server with --listen ${wildcard} and --advertise HOST`
}

/** `isNew`: the cluster does not use the address yet. Only an address in the machine's own networks is probed. */
export async function checkAddress(
  address: string,
  isNew: boolean,
  { listen, networks, answers }: NetworkFacts,
): Promise<Pick<EndpointCheck, 'problem' | 'doubt' | 'unfit'>> {
  const text = listenProblem(address, listen)
  if (text !== '') return isNew ? { problem: text } : { unfit: text }
  const own = networks.find((one) => isInRange(address, one.replace(/\/\d+$/, '')))
  if (own !== undefined && !isSingle(own)) return { problem: `${address} is its own address: give an unused one` }
  const shared = networks.filter((one) => !isSingle(one))
  const network = shared.find((one) => isInRange(address, one))
  if (network === undefined)
    return {
      unfit: `it cannot hold ${address}, which is outside its networks (${shared.slice(0, 8).join(', ') || 'none'})`,
    }
  if (isEdge(address, network)) return { problem: `${address} is the network or broadcast address: give another one` }
  return isNew && (own !== undefined || (await answers(address)))
    ? { doubt: `a host already answers at ${address}` }
    : {}
}
