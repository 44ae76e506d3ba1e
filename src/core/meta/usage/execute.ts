/** Applies the commands of usage and request limits. */

import type { Owner } from '../../../model/objects/attributes.ts'
import { getUser } from '../access/policies.ts'
import { raiseEpoch } from '../access/settings.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { limitRecord, usageCommands, usageKeys } from './schema.ts'
import { addUsage, forgetTraffic } from './traffic.ts'

export type UsageCommand = Extract<Command, { kind: keyof typeof usageCommands }>

export function isUsageCommand(command: Command): command is UsageCommand {
  return Object.hasOwn(usageCommands, command.kind)
}

export function executeUsageCommand(tx: Transaction, command: UsageCommand): void {
  if (command.kind === 'addUsage') return addUsage(tx, command)
  const { user, requestsPerSecond } = command
  const at = usageKeys.limit(getUser(tx, user).number)
  if (requestsPerSecond === 0) tx.del(at)
  else tx.put(at, limitRecord, { user, requestsPerSecond })
  // Gateways cache the limit with each key.
  raiseEpoch(tx)
}

/** For a user that is removed. Deletes only what exists, because members of an earlier release must write the same. */
export function forgetUsageOf(tx: Transaction, user: Owner): void {
  const at = usageKeys.limit(user.number)
  if (tx.get(at, limitRecord) !== undefined) tx.del(at)
  forgetTraffic(tx, 'user', user.name)
}
