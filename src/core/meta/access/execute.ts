/** Dispatches the commands for users, groups, keys, policies, security and bucket settings. Their only reply is `done`. */

import { unreachable } from '../../../base/assert.ts'
import { withSubscriptions } from '../feed/subscriptions.ts'
import { changeGroup, createGroup, deleteGroup } from '../identity/groups.ts'
import { createOwnedBucket, mustBucket } from '../objects/buckets.ts'
import type { AccessCommand } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { addKey, changeKey } from './access-keys.ts'
import { changeSettings } from './bucket-settings.ts'
import { setGrant } from './grants.ts'
import { attachPolicy, deletePolicy, detachPolicy, putPolicy } from './policies.ts'
import { recordMasterKey, revokeCertificate, setSecurityMode } from './settings.ts'
import { addUser, deleteUser, setUserDisabled } from './users.ts'

export function executeAccessCommand(tx: Transaction, command: AccessCommand): void {
  switch (command.kind) {
    case 'createUser':
      return addUser(tx, { ...command, key: [command.key], groups: [] })
    case 'addUser':
      return addUser(tx, command)
    case 'setUserDisabled':
      return setUserDisabled(tx, command)
    case 'addKey':
      return addKey(tx, command)
    case 'changeKey':
      return changeKey(tx, command)
    case 'createGroup':
      return createGroup(tx, command)
    case 'changeGroup':
      return changeGroup(tx, command)
    case 'deleteGroup':
      return deleteGroup(tx, command.name)
    case 'deleteUser':
      return deleteUser(tx, command.name)
    case 'createKey':
      return addKey(tx, { ...command, byUser: 0, details: {} })
    case 'revokeKey':
      return changeKey(tx, { id: command.id, change: 'revoke', byUser: 0, byKey: '' })
    case 'putPolicy':
      return putPolicy(tx, command.name, command.document)
    case 'deletePolicy':
      return deletePolicy(tx, command.name)
    case 'attachPolicy':
      return attachPolicy(tx, command.policy, command.user)
    case 'detachPolicy':
      return detachPolicy(tx, command.policy, command.user)
    case 'setGrant':
      return setGrant(tx, command)
    case 'setSecurityMode':
      return setSecurityMode(tx, command.required)
    case 'recordMasterKey':
      return recordMasterKey(tx, command.check, command.replaces)
    case 'revokeCertificate':
      return revokeCertificate(tx, command.role, command.node)
    case 'createOwnedBucket':
      return withSubscriptions(tx, command.name, command.change, () => createOwnedBucket(tx, command))
    case 'configureBucket':
      mustBucket(tx, command.name)
      return withSubscriptions(tx, command.name, command.change, () => changeSettings(tx, command.name, command.change))
    default:
      unreachable(command)
  }
}
