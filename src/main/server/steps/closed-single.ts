/** Recognizes the server that no other machine can join. */

import { hostOf, isLoopbackHost } from '../../../model/address.ts'
import type { ServerState } from '../../../server/start/state-file.ts'
import { readClusterFile } from '../../local/cluster-file.ts'

/** True for a single process that keeps its nodes on loopback. Throws if cluster.json is damaged. */
export function isClosedSingle(dir: string, { single }: ServerState['options']): boolean {
  const members = readClusterFile(dir)?.meta ?? []
  return single === 'on' && members.every(({ address }) => isLoopbackHost(hostOf(address)))
}
