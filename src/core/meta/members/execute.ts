/** Applies the commands for meta members and the removal of machines. Each can be repeated. Their only reply is `done`. */

import { unreachable } from '../../../base/assert.ts'
import { noteRevocation } from '../access/settings.ts'
import { machineWithKey, readMachines } from '../machines/read.ts'
import { deleteMachine } from '../machines/retire.ts'
import { machineKeys, type MachineRecord } from '../machines/schema.ts'
import { putMachine } from '../machines/table.ts'
import type { RecordReader } from '../objects/versions.ts'
import { refuse } from '../refuse.ts'
import { remove } from '../replicas/nodes.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { nodeRecord } from '../schema/records.ts'
import { noValue, type Transaction } from '../view.ts'
import { memberCommands, membershipDefault, membershipKey, type MembershipRecord, membershipRecord } from './schema.ts'

export type MemberCommand = Extract<Command, { kind: keyof typeof memberCommands }>

export function isMemberCommand(command: Command): command is MemberCommand {
  return Object.hasOwn(memberCommands, command.kind)
}

export function readMembership(reader: RecordReader): MembershipRecord {
  return reader.get(membershipKey, membershipRecord) ?? membershipDefault
}

/** True for the gateway of a machine that was removed. */
export function isRemovedGateway(reader: RecordReader, id: string): boolean {
  if (reader.get(machineKeys.usedId('gateway', id), noValue) === undefined) return false
  return !readMachines(reader).some(({ gatewayId }) => gatewayId === id)
}

function changeMembership(tx: Transaction, change: Partial<MembershipRecord>): void {
  tx.put(membershipKey, membershipRecord, { ...readMembership(tx), ...change })
  tx.effect({ kind: 'machines' })
}

function machineOf(tx: Transaction, publicKey: Uint8Array): MachineRecord {
  return (
    machineWithKey(readMachines(tx), publicKey) ?? refuse('CONFLICT', 'the machine was removed or has joined again')
  )
}

function setMember(tx: Transaction, command: Extract<Command, { kind: 'setMember' }>): void {
  const { fromId, id, state, replaces } = command
  const machine = machineOf(tx, command.publicKey)
  const current = machine.member?.id ?? ''
  if (current !== fromId) {
    if (current === id) return
    refuse('CONFLICT', `the meta node of machine ${machine.name} has changed`)
  }
  const isSame = id === current
  if (!isSame && current !== '') noteRevocation(tx, 'meta', current)
  const member = id === '' ? undefined : { id, state, sinceMs: tx.nowMs }
  putMachine(tx, { ...machine, member, lostMember: isSame && machine.lostMember })
  if (replaces !== '') changeMembership(tx, { retiring: [...new Set([...readMembership(tx).retiring, replaces])] })
}

function setLeaving(tx: Transaction, { name }: MachineRecord, isLeaving: boolean): void {
  const others = readMembership(tx).leaving.filter((one) => one !== name)
  changeMembership(tx, { leaving: isLeaving ? [...others, name] : others })
}

function removeMachine(tx: Transaction, publicKey: Uint8Array): void {
  const machine = machineWithKey(readMachines(tx), publicKey)
  if (machine === undefined) return
  for (const node of machine.storageIds) {
    const mode = tx.get(keys.node(node), nodeRecord)?.mode
    if (mode !== undefined && mode !== 'decommissioned') remove(tx, { kind: 'remove', nowMs: tx.nowMs, node, disk: 0 })
  }
  setLeaving(tx, machine, false)
  deleteMachine(tx, machine)
}

export function executeMemberCommand(tx: Transaction, command: MemberCommand): void {
  switch (command.kind) {
    case 'setMember':
      return setMember(tx, command)
    case 'setMemberPlan':
      return changeMembership(tx, { count: command.count, retiring: command.retiring })
    case 'setLeaving':
      return setLeaving(tx, machineOf(tx, command.publicKey), command.isLeaving)
    case 'removeMachine':
      return removeMachine(tx, command.publicKey)
    case 'maintainWitness':
      return putMachine(tx, { ...machineOf(tx, command.publicKey), maintenanceUntilMs: command.untilMs || undefined })
    default:
      unreachable(command)
  }
}
