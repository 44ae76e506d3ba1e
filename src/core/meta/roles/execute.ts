/** Applies the commands of roles. The leader has checked settings and tokens, so nothing here calls a provider. */

import { checkAccessName, groupNotFound } from '../../../model/access/rules.ts'
import { roleLimits, roleNotFound } from '../../../model/roles/rules.ts'
import { getUser } from '../access/policies.ts'
import { getAccess, raiseEpoch } from '../access/settings.ts'
import { addUser } from '../access/users.ts'
import { groupKeys, groupRecord } from '../identity/schema.ts'
import { refuse } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { userOfSubject } from './identities.ts'
import {
  type IdentityRecord,
  identityRecord,
  roleCommands,
  roleKeys,
  roleRecord,
  roleTableRecord,
  subjectRecord,
} from './schema.ts'

export type RoleCommand = Extract<Command, { kind: keyof typeof roleCommands }>

export function isRoleCommand(command: Command): command is RoleCommand {
  return Object.hasOwn(roleCommands, command.kind)
}

export function executeRoleCommand(tx: Transaction, command: RoleCommand): void {
  if (command.kind === 'recordLogin') return recordLogin(tx, command.newUser, command.identity)
  checkAccessName(command.name, 'role')
  return command.kind === 'putRole' ? putRole(tx, command) : deleteRole(tx, command.name)
}

function putRole(tx: Transaction, command: Extract<Command, { kind: 'putRole' }>): void {
  const { name, settings, issuer, audience, user } = command
  const userNumber = user === '' ? 0 : getUser(tx, user).number
  for (const group of command.groups) {
    if (tx.get(groupKeys.group(group), groupRecord) === undefined) throw groupNotFound(group)
  }
  const table = tx.getOr(roleKeys.table(), roleTableRecord, [])
  const head = table.find((one) => one.name === name)
  const before = head && tx.get(roleKeys.role(name), roleRecord)
  if (before?.settings === settings && before.userNumber === userNumber) return
  const heads = table.filter((one) => one !== head)
  if (heads.length >= roleLimits.rolesMax) {
    refuse('QUOTA_EXCEEDED', `the cluster has ${heads.length} roles, which is the limit: remove one first`)
  }
  raiseEpoch(tx)
  const { epoch } = getAccess(tx)
  const keepsKeys = command.widens !== '' && before?.settings === command.widens && before.userNumber === userNumber
  const revision = keepsKeys && head !== undefined ? head.revision : epoch
  heads.push({ name, number: head?.number ?? epoch, revision, issuer, audience })
  heads.sort((a, b) => (a.name < b.name ? -1 : 1))
  tx.put(roleKeys.table(), roleTableRecord, heads)
  tx.put(roleKeys.role(name), roleRecord, { settings, userNumber })
}

function deleteRole(tx: Transaction, name: string): void {
  const table = tx.getOr(roleKeys.table(), roleTableRecord, [])
  const others = table.filter((one) => one.name !== name)
  if (others.length === table.length) throw roleNotFound(name)
  tx.put(roleKeys.table(), roleTableRecord, others)
  tx.del(roleKeys.role(name))
  raiseEpoch(tx)
}

/** `addUser` refuses a name that is taken, so a login never takes over a user. */
function recordLogin(tx: Transaction, newUser: string, identity: IdentityRecord): void {
  const known = userOfSubject(tx, identity.id)
  if (known === undefined) {
    addUser(tx, { name: newUser, key: [], policies: [], groups: [] })
    tx.put(roleKeys.subject(identity.id), subjectRecord, { user: newUser })
  }
  tx.put(roleKeys.identity(known ?? newUser), identityRecord, identity)
}
