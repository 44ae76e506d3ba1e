/** Applies the leader's commands for the conversion queue. One from an earlier epoch is refused. */

import { findVersion, queueForErasure } from '../objects/versions.ts'
import { demand, refuse } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import { getBucketErasure } from '../stripes/totals.ts'
import type { Transaction } from '../view.ts'
import { dequeue, enqueue, getConversion, putConversion } from './queue.ts'
import { conversionBatchMax, conversionCommands, walkStart } from './schema.ts'

export type ConversionCommand = Extract<Command, { kind: keyof typeof conversionCommands }>

export function isConversionCommand(command: Command): command is ConversionCommand {
  return Object.hasOwn(conversionCommands, command.kind)
}

export function executeConversionCommand(tx: Transaction, command: ConversionCommand): void {
  const { bucket } = command
  const record = getConversion(tx, bucket)
  if (command.kind === 'openConversion') {
    if (record !== undefined || getBucketErasure(tx, bucket).policy.length === 0) return
    const totals = { walked: 0, objects: 0, bytes: 0, parked: 0 }
    return putConversion(tx, bucket, { hasPolicy: true, epoch: tx.index, cursor: walkStart, ...totals })
  }
  const named =
    command.kind === 'advanceConversion' ? command.found.length : command.done.length + command.parked.length
  demand(named <= conversionBatchMax, `a command names at most ${conversionBatchMax} versions of the conversion queue`)
  if (record?.epoch !== command.epoch) refuse('CONDITION_FAILED', 'the conversion of the bucket has begun again')
  if (command.kind === 'settleConversion') {
    for (const version of command.done) dequeue(tx, bucket, version)
    for (const version of command.parked) if (dequeue(tx, bucket, version)) enqueue(tx, bucket, version, true)
    return
  }
  putConversion(tx, bucket, { ...record, cursor: command.cursor, walked: command.walked })
  for (const { key, versionId } of command.found) {
    queueForErasure(tx, bucket, key, undefined, findVersion(tx, bucket, key, versionId)?.object)
  }
}
