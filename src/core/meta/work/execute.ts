/** Stores how far the leader's long work has come. */

import { emptyBytes } from '../../../base/bytes.ts'
import type { Schema } from '../../../base/schema.ts'
import { rewrapKey, rewrapRecord } from '../keys/schema.ts'
import { needsRewrap, requireCurrentKey } from '../keys/uses.ts'
import { bucketKeys, documentRecord } from '../schema/bucket-settings.ts'
import type { Command } from '../schema/commands.ts'
import { type HistoryRecord, historyRecord, type ObjectRecord, objectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { lifecyclePassRecord, rewrapPassRecord, workCommands, workKeys, workTotalsRecord } from './schema.ts'

export type WorkCommand = Extract<Command, { kind: keyof typeof workCommands }>

export function isWorkCommand(command: Command): command is WorkCommand {
  return Object.hasOwn(workCommands, command.kind)
}

export function executeWorkCommand(tx: Transaction, command: WorkCommand): void {
  if (command.kind === 'saveLifecyclePass') saveLifecyclePass(tx, command)
  else if (command.kind === 'saveRewrapPass') saveRewrapPass(tx, command)
  else if (command.totals.length === 0) tx.del(workKeys.totals())
  else tx.put(workKeys.totals(), workTotalsRecord, command.totals)
}

function saveLifecyclePass(tx: Transaction, { bucket, pass }: Extract<Command, { kind: 'saveLifecyclePass' }>): void {
  if (tx.get(bucketKeys.document('lifecycle', bucket), documentRecord)?.index !== pass.rulesIndex) return
  // A copy, because the state keeps it for longer than the entry's buffer lives.
  const cursor = pass.cursor && { ...pass.cursor, from: Uint8Array.from(pass.cursor.from) }
  tx.put(workKeys.lifecycle(bucket), lifecyclePassRecord, { ...pass, cursor })
}

/** Call it when a bucket loses its rules. The delete of a missing key would change the digest. */
export function forgetLifecyclePass(tx: Transaction, bucket: string): void {
  const key = workKeys.lifecycle(bucket)
  if (tx.get(key, lifecyclePassRecord) !== undefined) tx.del(key)
}

function saveRewrapPass(
  tx: Transaction,
  { check, number, records }: Extract<Command, { kind: 'saveRewrapPass' }>,
): void {
  requireCurrentKey(tx, check)
  const before = tx.get(workKeys.rewrap(), rewrapPassRecord)
  if (before?.check === check && number <= before.number) {
    if (number === before.number) tx.put(workKeys.rewrap(), rewrapPassRecord, { ...before, records })
    return
  }
  tx.put(workKeys.rewrap(), rewrapPassRecord, { check, number, records: 0, mayHaveMissed: false })
  tx.put(rewrapKey, rewrapRecord, { cursor: emptyBytes, rewrapped: tx.get(rewrapKey, rewrapRecord)?.rewrapped ?? 0 })
}

function isVersionToRewrap(tx: Transaction, schema: Schema<unknown> | undefined, value: unknown): boolean {
  if (schema === objectRecord) return needsRewrap(tx, (value as ObjectRecord).attributes)
  return schema === historyRecord && needsRewrap(tx, (value as HistoryRecord).object.attributes)
}

/** Call it before each entry commits. It looks at the writes, so that no command can move a version unnoticed. */
export function noteMovedVersions(tx: Transaction): void {
  if (!tx.hasWritten(isVersionToRewrap)) return
  const pass = tx.get(workKeys.rewrap(), rewrapPassRecord)
  if (pass?.mayHaveMissed === false) tx.put(workKeys.rewrap(), rewrapPassRecord, { ...pass, mayHaveMissed: true })
}
