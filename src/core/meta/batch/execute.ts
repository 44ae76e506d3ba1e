/**
 * Applies a batch in one transaction.
 *
 * Invariant: of the batches that were planned at one revision, at most one is applied. So two plans never mix, and a
 * repeated or delayed batch changes nothing.
 */

import { uint } from '../../../base/schema.ts'
import { startFilesMax } from '../../../model/apply/batch.ts'
import { refuse } from '../refuse.ts'
import { type Command, decodeCommand } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { batchRevisionKey, startFilesKey, startFilesRecord } from './schema.ts'

type Records = Pick<Transaction, 'get'>

export function batchRevision(records: Records): number {
  return records.get(batchRevisionKey, uint) ?? 0
}

export function startFiles(records: Records): readonly string[] {
  return records.get(startFilesKey, startFilesRecord) ?? []
}

export function checkBatchRevision(records: Records, revision: number): void {
  if (revision !== batchRevision(records)) refuse('CONFLICT', 'another file was applied meanwhile: try again')
}

export function executeBatch(
  tx: Transaction,
  { revision, commands, startFile }: Extract<Command, { kind: 'batch' }>,
  execute: (tx: Transaction, command: Command) => unknown,
): void {
  checkBatchRevision(tx, revision)
  for (const encoded of commands) execute(tx, decodeCommand(encoded))
  tx.put(batchRevisionKey, uint, revision + 1)
  if (startFile === undefined) return
  const others = startFiles(tx).filter((digest) => digest !== startFile)
  tx.put(startFilesKey, startFilesRecord, [startFile, ...others].slice(0, startFilesMax))
}
