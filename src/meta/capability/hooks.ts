/** Connects the capability issuer to a meta node's services. In mode `off` both hooks return their argument. */

import { assert } from '../../base/assert.ts'
import type { Env } from '../../ports/env.ts'
import type { NetServer } from '../../ports/net.ts'
import type { MetaCalls } from '../rpc/deps.ts'
import type { MetaMachine } from '../state/machine.ts'
import { CapabilityIssuer, type Issuer } from './issuer.ts'
import { withNodeKeys } from './node-streams.ts'
import { withCapabilities } from './replies.ts'
import { keyRingOf, type RingKey } from '../keys/ring.ts'

export interface CapabilityHooks {
  /** Wraps the handlers of the Meta service. */
  calls(calls: MetaCalls): MetaCalls
  /** Wraps the server that NodeControl is bound to. */
  nodeControl(server: NetServer): NetServer
}

/** The wall clock of `env` must be the cluster's time. */
export function capabilityHooks(
  { security, clock }: Pick<Env, 'security' | 'clock'>,
  machine: Pick<MetaMachine, 'points' | 'queries'>,
): CapabilityHooks {
  const ring = keyRingOf(security, machine.points)
  const { first } = ring
  if (security === undefined || first === undefined || security.configured === 'off') {
    return { calls: (calls) => calls, nodeControl: (server) => server }
  }
  const clusterIdOf = (): string => {
    const clusterId = machine.points.cluster()?.clusterId
    assert(clusterId !== undefined, 'chunks, leases and storage nodes exist only in a founded cluster')
    // A restored copy reads from the storage nodes of its original, which know only that cluster's keys.
    return machine.points.access().copyOf || clusterId
  }
  const issuers = new WeakMap<RingKey, CapabilityIssuer>()
  const issuerOf = (key: RingKey): CapabilityIssuer => {
    let found = issuers.get(key)
    if (found === undefined)
      issuers.set(key, (found = new CapabilityIssuer(security.crypto, key.masterKey, clusterIdOf)))
    return found
  }
  // The original of a copy may have a newer key than the backup. The operator then lists that one first.
  const signer = (): RingKey => (machine.points.access().copyOf === '' ? (ring.current() ?? first) : first)
  const issuer: Issuer = {
    issue: (capability) => issuerOf(signer()).issue(capability),
    nodeKey: (period, node) => issuerOf(signer()).nodeKey(period, node),
  }
  const others = (): Issuer[] => ring.all().slice(1).map(issuerOf)
  return {
    calls: (calls) => withCapabilities(calls, { issuer, clock, queries: machine.queries }),
    nodeControl: (server) => withNodeKeys(server, { issuer, others, clock, access: () => machine.points.access() }),
  }
}
