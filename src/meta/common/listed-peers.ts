/** The meta nodes that clients and storage nodes are told about. */

import type { ReplicatorStatus } from './types.ts'

/** Clients send their keys to meta nodes, so they refuse the certificate of a witness machine. */
export function listedPeers({ peers }: ReplicatorStatus, hasMachines: boolean): ReplicatorStatus['peers'] {
  return hasMachines ? peers.filter(({ role }) => role !== 'witness') : peers
}
