/** What cluster.json says about a machine of `holdfast server`. */

import { addressOf } from '../../model/address.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { witnessNotes } from '../../server/member/witness.ts'
import type { ClusterFile, ClusterWitness } from '../local/cluster-file.ts'
import { securityEntry } from '../local/secure.ts'
import { readAdminKey, securityFiles } from '../local/security-files.ts'
import type { Child } from '../supervisor/supervisor.ts'
import { localHost } from './addresses.ts'
import { consoleUrl, type Layout, s3Endpoint, storagePort } from './child-arguments.ts'
import { publicEntry } from './endpoint/published.ts'

export interface MachineState {
  /** The disks of each storage node. */
  readonly disks: ReadonlyMap<string, readonly string[]>
  readonly children: readonly Child[]
  readonly isMemberLost?: boolean
  readonly isReady: boolean
  readonly hasStopped: boolean
}

function witnessEntry({ addresses }: Layout, assignment: Assignment, state: MachineState): ClusterWitness {
  const { member, spareReason } = assignment
  return {
    id: member?.id ?? '',
    address: addressOf(localHost(addresses.nodeListen), addresses.port),
    pid: state.children.find(({ kind }) => kind === 'meta')?.pid ?? 0,
    state: state.isMemberLost ? 'lost' : (member?.state ?? (spareReason === undefined ? 'joining' : 'spare')),
    notes: witnessNotes(assignment),
  }
}

export function clusterFileOf(layout: Layout, assignment: Assignment, state: MachineState): ClusterFile {
  const { children, isReady, hasStopped } = state
  const { clusterId, name, host, zone, members, gatewayId } = assignment
  const { dir, single } = layout.settings
  const pidOf = (kind: string, id: string): number =>
    children.find((child) => child.kind === kind && child.id === id)?.pid ?? 0
  // Scripts take the entry to mean that S3 can be used.
  const serves = gatewayId !== undefined && isReady
  const { accessKeyId = '', secretAccessKey = '' } = (serves && readAdminKey(securityFiles(dir).s3Key, 's3')) || {}
  const replicator = pidOf('replicator', 'replicator')
  return {
    clusterId,
    machine: name,
    pid: hasStopped ? 0 : process.pid,
    ...(single && { single }),
    meta: members.map(({ id, address }) => ({ id, address, pid: pidOf('meta', id) })),
    storage: [...state.disks].map(([id, disks]) => {
      return { id, address: addressOf(host, storagePort(assignment, id)), zone, pid: pidOf('storage', id), disks }
    }),
    ...(serves && { console: consoleUrl(layout) }),
    ...(serves && {
      s3: { endpoint: s3Endpoint(layout), accessKeyId, secretAccessKey, pid: pidOf('gateway', 'gateway') },
    }),
    ...(gatewayId !== undefined && { public: publicEntry(layout, assignment) }),
    ...(replicator !== 0 && { replicator: { pid: replicator } }),
    ...(assignment.role === 'witness' && { witness: witnessEntry(layout, assignment, state) }),
    security: securityEntry(dir),
  }
}
