/** Finds the cluster's CA by the hash in a token, before anything is sent to the cluster. */

import { fetchChain } from '../../drivers/enrollment/fetch-chain.ts'
import { hostsOf, identityOf, validityOf } from '../../drivers/tls/identity.ts'
import { hashOfCertificate } from '../../drivers/tls/issue.ts'
import { addressOf, splitAddress } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import { waitForClock } from './clock-skew.ts'

const nameMember = 'give --join the first port of a machine that runs a meta node, as "holdfast token create" shows'

export interface Trust {
  /** The one certificate that has the token's hash. */
  readonly ca: string
  /** The given address, or the node's own if its certificate lacks the given name. */
  readonly address: string
}

/** The result is only a claim until a connection has been verified with `ca`. */
export async function findAuthority(address: string, caHash: string, signal: AbortSignal): Promise<Trust> {
  const chain = await fetchChain(address, signal).catch((cause: unknown) => {
    throwIfAborted(signal)
    const { code, message } = asStoreError(cause, address)
    throw new StoreError(code, `cannot join at ${message}; ${nameMember}`, { cause, outcome: 'definite' })
  })
  const [leaf] = chain
  const ca = chain.find((one) => hashOfCertificate(one) === caHash)
  if (leaf === undefined || ca === undefined || !leaf.verify(ca.publicKey)) {
    const advice = 'check --join, or create a token on that cluster'
    throw new StoreError('WRONG_CLUSTER', `the token belongs to another cluster than ${address}: ${advice}`)
  }
  if (identityOf(leaf)?.role !== 'meta') throw new StoreError('USAGE', `${address} is not a meta node: ${nameMember}`)
  await waitForClock(validityOf(leaf).notBeforeMs, signal)
  const { host, port } = splitAddress(address)
  const hosts = hostsOf(leaf)
  // People type a host name where the cluster has recorded an IP address, or the reverse.
  const [own = host] = hosts.includes(host) ? [] : hosts
  return { ca: ca.toString(), address: addressOf(own, port) }
}
