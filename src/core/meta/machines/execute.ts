/** Dispatches the commands for machines, tokens and the CA. Their only reply is `done`. */

import { unreachable } from '../../../base/assert.ts'
import { getAccess } from '../access/settings.ts'
import type { RecordReader } from '../objects/versions.ts'
import { refuse } from '../refuse.ts'
import { keyRecord, userRecord } from '../schema/access-records.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import { admittedMachine, joinMachine, renewMachine } from './join.ts'
import { readAuthority } from './read.ts'
import { type AuthorityRecord, authorityRecord, type KeyOwner, machineCommands, machineKeys } from './schema.ts'
import { putMachine } from './table.ts'
import { changeToken, createToken } from './tokens.ts'
import { requireCurrentKey } from '../keys/uses.ts'
import { confirmEndpoint, setEndpoint } from '../endpoint/execute.ts'

export type MachineCommand = Extract<Command, { kind: keyof typeof machineCommands }>

export function isMachineCommand(command: Command): command is MachineCommand {
  return Object.hasOwn(machineCommands, command.kind)
}

export function mustHaveAuthority(reader: RecordReader): AuthorityRecord {
  const message = 'the cluster does not hold its CA, so it cannot admit machines: run "holdfast cert import" first'
  return readAuthority(reader) ?? refuse('CONDITION_FAILED', message)
}

function putAuthority(tx: Transaction, record: AuthorityRecord): void {
  tx.put(machineKeys.authority(), authorityRecord, record)
  tx.effect({ kind: 'machines' })
}

const noOwner: KeyOwner = { name: '', number: 0 }

function ownerOf(tx: Transaction, keyId: string): KeyOwner | undefined {
  const key = keyId === '' ? undefined : tx.get(keys.accessKey(keyId), keyRecord)
  const user = key && tx.get(keys.user(key.user), userRecord)
  return key && user && { name: key.user, number: user.number }
}

export function noteExport(tx: Transaction, check: string): void {
  const { masterKeyCheck } = getAccess(tx)
  if (check !== masterKeyCheck) {
    refuse('CONFLICT', `this master key (check value ${check}) is not the cluster's (${masterKeyCheck})`)
  }
  const authority = readAuthority(tx)
  if (authority !== undefined) putAuthority(tx, { ...authority, exportedCheck: check })
}

export function forgetExport(tx: Transaction): void {
  const authority = readAuthority(tx)
  if (authority !== undefined) putAuthority(tx, { ...authority, exportedCheck: '' })
}

export function executeMachineCommand(tx: Transaction, command: MachineCommand): void {
  switch (command.kind) {
    case 'importAuthority': {
      const { kind: _kind, nowMs: _nowMs, masterKeyCheck = '', ...fields } = command
      requireCurrentKey(tx, masterKeyCheck)
      const before = readAuthority(tx)
      return putAuthority(tx, {
        ...fields,
        exportedCheck: before?.exportedCheck ?? '',
        adminUser: ownerOf(tx, fields.adminKeyId) ?? before?.adminUser ?? noOwner,
        s3User: ownerOf(tx, fields.s3KeyId) ?? before?.s3User ?? noOwner,
      })
    }
    case 'noteMasterKeyExport':
      return noteExport(tx, command.check)
    case 'createToken':
      mustHaveAuthority(tx)
      return createToken(tx, command)
    case 'revokeToken':
      return changeToken(tx, command.id, { isRevoked: true })
    case 'joinMachine':
      return joinMachine(tx, command)
    case 'renewMachine':
      return renewMachine(tx, command)
    case 'setEndpoint':
      return setEndpoint(tx, command)
    case 'confirmEndpoint':
      return confirmEndpoint(tx, command.incarnation)
    case 'noteLostMember': {
      const machine = admittedMachine(tx, command.publicKey)
      if (machine.member?.id === command.id) putMachine(tx, { ...machine, lostMember: true })
      return
    }
    default:
      unreachable(command)
  }
}
