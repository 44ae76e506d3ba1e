/** Ends the validity of a machine's key. */

import { noteRevocation } from '../access/settings.ts'
import type { Transaction } from '../view.ts'
import { nodesOf, readMachines } from './read.ts'
import { machineKeys, type MachineRecord, type RetiredRecord, retiredRecord } from './schema.ts'
import { putMachines } from './table.ts'

/** Revokes all certificates of the key, and remembers why it is refused. Call it while the record still has the key. */
export function retireKey(tx: Transaction, machine: MachineRecord, reason: RetiredRecord['reason']): void {
  for (const { role, id } of nodesOf(machine)) noteRevocation(tx, role, id)
  tx.put(machineKeys.retired(machine.publicKey), retiredRecord, { name: machine.name, reason, atMs: tx.nowMs })
}

/** Frees the machine's name and address. The caller removes its storage nodes and its member. */
export function deleteMachine(tx: Transaction, machine: MachineRecord): void {
  retireKey(tx, machine, 'removed')
  const others = readMachines(tx).filter(({ name }) => name !== machine.name)
  putMachines(tx, others)
}
