/** Writes the table of machines. */

import type { NodeRole } from '../../../model/access/security.ts'
import type { NodeId } from '../../../model/ids.ts'
import { noValue, type Transaction } from '../view.ts'
import { machineOfNode, nodesOf, readMachines } from './read.ts'
import { machineKeys, type MachineRecord, machinesRecord } from './schema.ts'

/** Adds the record, or replaces the one with its name. Marks its node ids as used for ever. */
export function putMachine(tx: Transaction, record: MachineRecord): void {
  const machines = readMachines(tx)
  const at = machines.findIndex(({ name }) => name === record.name)
  putMachines(tx, at < 0 ? [...machines, record] : machines.with(at, record))
  for (const { role, id } of nodesOf(record)) tx.put(machineKeys.usedId(role, id), noValue, true)
}

export function putMachines(tx: Transaction, machines: readonly MachineRecord[]): void {
  tx.put(machineKeys.machines(), machinesRecord, machines)
  tx.effect({ kind: 'machines' })
}

/** An operator has revoked the node's certificates. Its machine must not simply fetch new ones. */
export function stopRenewals(tx: Transaction, role: NodeRole, id: NodeId): void {
  const machine = machineOfNode(readMachines(tx), { role, id })
  if (machine === undefined) return
  // The removal of a member revokes its certificates too, and leaves the rest of its machine running.
  putMachine(tx, role === 'meta' ? { ...machine, lostMember: true } : { ...machine, isRevoked: true })
}
