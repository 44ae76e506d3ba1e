/** Finds the cluster's CA by the hash in a token, before anything is sent to the cluster. */

import { addressOf, splitAddress } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import { waitForClock } from './clock-skew.ts'
import type { Certificate, EnrollmentEnv } from './ports.ts'

const nameMember = 'give --join the first port of a machine that runs a meta node, as "holdfast token create" shows'

export interface Trust {
  /** The one certificate that has the token's hash, or renews that one. */
  readonly ca: string
  /** The given address, or the node's own if its certificate lacks the given name. */
  readonly address: string
}

/** The result is only a claim until a connection has been verified with `ca`. */
export async function findAuthority(
  { clock, network }: EnrollmentEnv,
  address: string,
  caHash: string,
  signal: AbortSignal,
): Promise<Trust> {
  const chain = await network.fetchChain(address, signal).catch((cause: unknown) => {
    throwIfAborted(signal)
    const { code, message } = asStoreError(cause, address)
    throw new StoreError(code, `cannot join at ${message}; ${nameMember}`, { cause, outcome: 'definite' })
  })
  const [leaf] = chain
  const ca = chain.find((one) => one.hash === caHash || one.renews === caHash)
  if (leaf === undefined || ca === undefined || !leaf.isSignedBy(ca)) {
    const advice = 'check --join, or create a token on that cluster'
    throw new StoreError('WRONG_CLUSTER', `the token belongs to another cluster than ${address}: ${advice}`)
  }
  if (leaf.role === 'witness')
    throw new StoreError('USAGE', `${address} is a witness: give --join the address of a server`)
  if (leaf.role !== 'meta') throw new StoreError('USAGE', `${address} is not a meta node: ${nameMember}`)
  await waitForClock(clock, leaf.notBeforeMs, signal)
  return { ca: ca.pem, address: certifiedAddress(leaf, splitAddress(address)) }
}

/** People type a host name where the cluster has recorded an IP address, or the reverse. */
export function certifiedAddress(leaf: Certificate, { host, port }: { host: string; port: number }): string {
  return addressOf(leaf.names(host) ? host : (leaf.hosts[0] ?? host), port)
}
