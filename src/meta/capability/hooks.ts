/** Connects the capability issuer to a meta node's services. In mode `off` both hooks return their argument. */

import { assert } from '../../base/assert.ts'
import type { Env } from '../../ports/env.ts'
import type { NetServer } from '../../ports/net.ts'
import type { MetaCalls } from '../rpc/deps.ts'
import type { MetaMachine } from '../state/machine.ts'
import { CapabilityIssuer } from './issuer.ts'
import { withNodeKeys } from './node-streams.ts'
import { withCapabilities } from './replies.ts'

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
  if (security?.masterKey === undefined || security.configured === 'off') {
    return { calls: (calls) => calls, nodeControl: (server) => server }
  }
  const issuer = new CapabilityIssuer(security.crypto, security.masterKey, () => {
    const clusterId = machine.points.cluster()?.clusterId
    assert(clusterId !== undefined, 'chunks, leases and storage nodes exist only in a founded cluster')
    // A restored copy reads from the storage nodes of its original, which know only that cluster's keys.
    return machine.points.access().copyOf || clusterId
  })
  return {
    calls: (calls) => withCapabilities(calls, { issuer, clock, queries: machine.queries }),
    nodeControl: (server) => withNodeKeys(server, { issuer, clock, access: () => machine.points.access() }),
  }
}
