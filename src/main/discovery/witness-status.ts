/** What `status` and `doctor` say on a witness machine, which has no key with which to ask the cluster. */

import type { CommonOptions, WitnessStatus } from '../../cli/context.ts'
import { findConnection } from '../find-cluster.ts'
import { type ClusterWitness, clusterDirDefault, readClusterFile } from '../local/cluster-file.ts'
import { readRecentLogs } from '../local/logs.ts'
import { clusterServed, httpOf } from '../local/node-http.ts'
import { isServerProcess } from './candidates.ts'
import { clientDirectory } from './machine-server.ts'

async function stateOf({ state, address, pid }: ClusterWitness, serverPid: number): Promise<WitnessStatus['state']> {
  if (!isServerProcess(serverPid)) return 'stopped'
  if (state !== 'member') return state
  if (pid === 0) return 'failing'
  return (await clusterServed(httpOf(address))) === undefined ? 'no leader' : 'voting'
}

/** Undefined unless the options lead to the directory of a witness, and the caller has no key of its own. */
export async function witnessStatusOf(options: CommonOptions): Promise<WitnessStatus | undefined> {
  const { env } = process
  if ((options.meta ?? options.profile ?? options.cert) !== undefined) return undefined
  if (options.dir === undefined && (env['HOLDFAST_META'] || env['HOLDFAST_PROFILE'])) return undefined
  const dir = clientDirectory(options, env) ?? clusterDirDefault
  const { witness, machine = '', clusterId = '', meta = [], pid = 0 } = readClusterFile(dir) ?? {}
  if (witness === undefined || findConnection({ dir }, env).credentials !== undefined) return undefined
  const state = await stateOf(witness, pid)
  const servers = meta.map(({ address }) => address)
  const logs = state === 'voting' || state === 'spare' ? [] : readRecentLogs(dir)
  return { machine, clusterId, state, servers, notes: witness.notes, dir, logs }
}
