/** Reads machines, tokens and the CA from the state, for `apply` and for the leader. */

import { equalBytes } from '../../../base/bytes.ts'
import type { NodeRole } from '../../../model/access/security.ts'
import type { MachineNode } from '../../../model/enrollment/machines.ts'
import type { NodeId } from '../../../model/ids.ts'
import { revocationsRecord } from '../schema/access-records.ts'
import { keys } from '../schema/keys.ts'
import { clusterRecord, nodeRecord } from '../schema/records.ts'
import { noValue, type Transaction } from '../view.ts'
import {
  type AuthorityRecord,
  authorityRecord,
  machineKeys,
  type MachineRecord,
  machinesRecord,
  type TokenRecord,
  tokensRecord,
} from './schema.ts'

type RecordReader = Pick<Transaction, 'get'>

const nodeIdLengthMax = 63

export function readAuthority(reader: RecordReader): AuthorityRecord | undefined {
  return reader.get(machineKeys.authority(), authorityRecord)
}

/** In the order in which they joined. */
export function readMachines(reader: RecordReader): readonly MachineRecord[] {
  return reader.get(machineKeys.machines(), machinesRecord) ?? []
}

/** A restore or a recovery voids all tokens, because it may have lost their uses and revocations. */
export function readTokens(reader: RecordReader): readonly TokenRecord[] {
  const table = reader.get(machineKeys.tokens(), tokensRecord)
  const incarnation = reader.get(keys.cluster(), clusterRecord)?.incarnation
  if (table === undefined || table.incarnation !== incarnation) return []
  return table.tokens.map((token) => ({ ...token, ...table.creators?.find(({ id }) => id === token.id) }))
}

export function machineWithKey(machines: readonly MachineRecord[], publicKey: Uint8Array): MachineRecord | undefined {
  return machines.find((one) => equalBytes(one.publicKey, publicKey))
}

/** All nodes of the record, including removed storage nodes and a lost member. */
export function nodesOf({ storageIds, gatewayId, member }: MachineRecord): MachineNode[] {
  return [
    ...storageIds.map((id) => ({ role: 'storage', id }) as const),
    ...(gatewayId === undefined ? [] : [{ role: 'gateway', id: gatewayId } as const]),
    ...(member === undefined ? [] : [{ role: 'meta', id: member.id } as const]),
  ]
}

export function machineOfNode(machines: readonly MachineRecord[], node: MachineNode): MachineRecord | undefined {
  return machines.find((one) => nodesOf(one).some(({ role, id }) => role === node.role && id === node.id))
}

export function isRemovedStorageNode(reader: RecordReader, id: NodeId): boolean {
  return reader.get(keys.node(id), nodeRecord)?.mode === 'decommissioned'
}

export function revokedMsOf(reader: RecordReader, { role, id }: MachineNode): number | undefined {
  return reader.get(keys.revocations(), revocationsRecord)?.find((one) => one.role === role && one.node === id)
    ?.revokedMs
}

/**
 * The first of NAME, NAME-2, NAME-3 and so on that no node of this role ever had. `taken` lists ids that the state does
 * not know, such as those of Raft members that belong to no machine.
 */
export function unusedNodeId(
  reader: RecordReader,
  role: NodeRole,
  name: string,
  taken: readonly NodeId[] = [],
): NodeId {
  const isUsed = (id: NodeId): boolean =>
    taken.includes(id) ||
    reader.get(machineKeys.usedId(role, id), noValue) !== undefined ||
    revokedMsOf(reader, { role, id }) !== undefined ||
    (role === 'storage' && reader.get(keys.node(id), nodeRecord) !== undefined)
  let id = name
  for (let number = 2; isUsed(id); number++) id = `${name.slice(0, nodeIdLengthMax - `-${number}`.length)}-${number}`
  return id
}
