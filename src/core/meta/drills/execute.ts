/** Records the live drill that runs, and the last ones. Invariant: at most one runs. */

import { latestDrillsVersion } from '../../../model/drills/live.ts'
import { refuse } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import {
  drillCommands,
  drillsKey,
  type DrillsRecord,
  drillsRecord,
  type LatestDrills,
  latestDrillsKey,
  latestDrillsRecord,
} from './schema.ts'

export type DrillCommand = Extract<Command, { kind: keyof typeof drillCommands }>

const abortedMax = 16
const scenariosMax = 32

export function isDrillCommand(command: Command): command is DrillCommand {
  return Object.hasOwn(drillCommands, command.kind)
}

export function readDrills(reader: Pick<Transaction, 'get'>): DrillsRecord {
  return reader.get(drillsKey, drillsRecord) ?? { running: undefined, last: undefined, abortedIds: [] }
}

export function readLatestDrills(reader: Pick<Transaction, 'get'>): LatestDrills {
  return reader.get(latestDrillsKey, latestDrillsRecord) ?? []
}

function noteLatest(tx: Transaction, ended: LatestDrills[number]): void {
  if (tx.cluster().version < latestDrillsVersion) return
  const others = readLatestDrills(tx).filter(({ scenario }) => scenario !== ended.scenario)
  tx.put(latestDrillsKey, latestDrillsRecord, [ended, ...others].slice(0, scenariosMax))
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
    else {
      const ended = { ...running, passed: command.result === 'passed' }
      put({ running: undefined, last: ended, abortedIds: [] })
      noteLatest(tx, ended)
    }
  }
}
