/** Restores the metadata from the backups on a machine's data disks, as the only member of the cluster. */

import { StoreError } from '../../model/errors.ts'
import { isNodeId, type NodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import { RecoveredSecurity } from '../commands/recovered-security.ts'
import { findBackup, type FoundBackup } from './find-backup.ts'
import { advertisedOf, type NewNode, restoreNode } from './restore-node.ts'

export interface RestoreFromDisksOptions extends Pick<NewNode, 'laterMembers'> {
  readonly disks: readonly string[]
  /** One of them must open the backup. Empty: that is not checked. */
  readonly masterKeys: readonly Uint8Array[]
  /** Missing, empty, or left by an interrupted restore. */
  readonly dataDir: string
  /** The new member. It must not be among the `usedIds` of the backup. */
  readonly id: NodeId | ((found: FoundBackup) => NodeId)
  /** HOST:PORT, as for a meta node. */
  readonly listen: string
  readonly advertise?: string | undefined
  /** An incarnation that only the disks of other machines have seen. */
  readonly seen?: number | undefined
}

export interface RestoredFromDisks {
  readonly file: string
  readonly id: NodeId
  readonly clusterId: string
  /** The new cluster incarnation. */
  readonly incarnation: number
  /** When the backup was taken. */
  readonly createdMs: number
  readonly ageMs: number
  /** Lines for the operator: disks and files that were skipped, and storage nodes that were ignored. */
  readonly warnings: readonly string[]
}

/** Throws as `findBackup` and `restoreNode` do. A refusal changes nothing, and an interrupted restore can be repeated. */
export async function restoreFromDisks(options: RestoreFromDisksOptions): Promise<RestoredFromDisks> {
  const { disks, masterKeys, dataDir, listen, advertise, seen, laterMembers } = options
  const addresses = advertisedOf(listen, advertise)
  const found = await findBackup(disks)
  const id = typeof options.id === 'string' ? options.id : options.id(found)
  if (!isNodeId(id)) throw new StoreError('USAGE', `restore the metadata: ${quote(id)} is not a node name`)
  if (found.usedIds.includes(id)) {
    throw new StoreError('CONDITION_FAILED', `restore the metadata: meta node ${id} existed before: use a new name`)
  }
  const security = new RecoveredSecurity(undefined, {}, masterKeys)
  const warnings = [...found.skipped]
  const tell = (line: string): void => void warnings.push(line)
  const report = await restoreNode(found, { dataDir, id, addresses, seen, laterMembers, copy: false, security, tell })
  const { clusterId, clusterIncarnation: incarnation, backup } = report
  const { file, ageMs } = found
  warnings.push(...security.warnings())
  return { file, id, clusterId, incarnation, createdMs: backup.createdMs, ageMs, warnings }
}
