/** Dispatches the commands for users, keys, policies, security and bucket settings. Their only reply is `done`. */

import { unreachable } from '../../../base/assert.ts'
import { withSubscriptions } from '../feed/subscriptions.ts'
import { createOwnedBucket, mustBucket } from '../objects/buckets.ts'
import type { AccessCommand } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { changeSettings } from './bucket-settings.ts'
import { attachPolicy, deletePolicy, detachPolicy, putPolicy } from './policies.ts'
import { recordMasterKey, revokeCertificate, setSecurityMode } from './settings.ts'
import { createKey, createUser, deleteUser, revokeKey, setGrant } from './users.ts'

export function executeAccessCommand(tx: Transaction, command: AccessCommand): void {
  switch (command.kind) {
    case 'createUser':
      return createUser(tx, command)
    case 'deleteUser':
      return deleteUser(tx, command.name)
    case 'createKey':
      return createKey(tx, command.user, command.key)
    case 'revokeKey':
      return revokeKey(tx, command.id)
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
