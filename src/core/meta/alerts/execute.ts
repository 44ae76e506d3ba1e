/** Applies the commands of alert targets and mutes. */

import { alertLimits, noSuchTarget, targetExists } from '../../../model/alerts/targets.ts'
import { requireCurrentKey } from '../keys/uses.ts'
import { refuse } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { alertCommands, alertKeys, alertSecretRecord, type AlertTable, alertTableRecord } from './schema.ts'

export type AlertCommand = Extract<Command, { kind: keyof typeof alertCommands }>

export function isAlertCommand(command: Command): command is AlertCommand {
  return Object.hasOwn(alertCommands, command.kind)
}

export function readAlertTable(records: Pick<Transaction, 'get'>): AlertTable {
  return records.get(alertKeys.table(), alertTableRecord) ?? { targets: [], mutes: [] }
}

function changed(tx: Transaction, { targets, mutes }: AlertTable, command: AlertCommand): AlertTable {
  switch (command.kind) {
    case 'putAlertTarget': {
      const { target, secret } = command
      const others = targets.filter(({ name }) => name !== target.name)
      if (others.length < targets.length && !command.replace) throw targetExists(target.name)
      if (others.length >= alertLimits.targetsMax)
        refuse('INVALID_ARGUMENT', `a cluster has at most ${alertLimits.targetsMax} alert targets: remove one first`)
      requireCurrentKey(tx, secret.masterKeyCheck)
      // A copy, because the state keeps it for longer than the entry's buffer lives.
      tx.put(alertKeys.secret(target.name), alertSecretRecord, { ...secret, sealed: Uint8Array.from(secret.sealed) })
      return { targets: [...others, target].sort((a, b) => (a.name < b.name ? -1 : 1)), mutes }
    }
    case 'removeAlertTarget':
      if (!targets.some(({ name }) => name === command.name)) throw noSuchTarget(command.name)
      tx.del(alertKeys.secret(command.name))
      return { targets: targets.filter(({ name }) => name !== command.name), mutes }
    case 'muteAlert': {
      const { code, fromMs, forMs } = command
      const all = [...mutes.filter((mute) => mute.code !== code), { code, fromMs, untilMs: fromMs + forMs }]
      return { targets, mutes: all.filter(({ untilMs }) => untilMs > fromMs) }
    }
    case 'resumeAlerts':
      return { targets: targets.map((target) => ({ ...target, incarnation: command.incarnation })), mutes }
  }
}

export function executeAlertCommand(tx: Transaction, command: AlertCommand): void {
  tx.put(alertKeys.table(), alertTableRecord, changed(tx, readAlertTable(tx), command))
  tx.effect({ kind: 'machines' })
}
