/** Records the live drill that runs, and the last one. Invariant: at most one runs. */

import { refuse } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { drillCommands, drillsKey, type DrillsRecord, drillsRecord } from './schema.ts'

export type DrillCommand = Extract<Command, { kind: keyof typeof drillCommands }>

const abortedMax = 16

export function isDrillCommand(command: Command): command is DrillCommand {
  return Object.hasOwn(drillCommands, command.kind)
}

export function readDrills(reader: Pick<Transaction, 'get'>): DrillsRecord {
  return reader.get(drillsKey, drillsRecord) ?? { running: undefined, last: undefined, abortedIds: [] }
}

export function anotherDrill(scenario: string): string {
  return `the drill ${scenario} is running, and only one can run at a time: wait, or run "holdfast drill stop"`
}

export function executeDrillCommand(tx: Transaction, command: DrillCommand): void {
  const before = readDrills(tx)
  const { running, last, abortedIds } = before
  const { id } = command
  const put = (change: Partial<DrillsRecord>): void => tx.put(drillsKey, drillsRecord, { ...before, ...change })
  if (command.kind === 'beginDrill') {
    if (running?.id === id) return
    if (running !== undefined) refuse('CONDITION_FAILED', anotherDrill(running.scenario))
    if (last?.id === id || abortedIds.includes(id)) refuse('CONDITION_FAILED', 'this drill has already ended')
    put({ running: { id, scenario: command.scenario, startedMs: command.nowMs } })
  } else if (running?.id === id) {
    if (command.result === 'aborted') put({ running: undefined, abortedIds: [...abortedIds, id].slice(-abortedMax) })
    else put({ running: undefined, last: { ...running, passed: command.result === 'passed' }, abortedIds: [] })
  }
}
