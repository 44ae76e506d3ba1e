/** What a member remembers of the checks of its state. Without the file, the next check starts at the oldest backup. */

import { bool, struct, text, type TypeOf, uint } from '../../base/schema.ts'
import type { Identity } from '../../meta/common/identity.ts'
import { seal, unseal } from '../../meta/wal/format.ts'
import type { Files } from '../../ports/files.ts'

const checkFile = 'state-checked'

const checkRecord = struct({
  node: text,
  clusterIncarnation: uint,
  /** The index of the newest backup that has passed. The next check starts there or later. */
  goodIndex: uint,
  /** The backups after `goodIndex` and up to this index need no check: they have failed it, are damaged, or hold a replaced state. */
  wrongIndex: uint,
  /** The other members had the same state, at or before `goodIndex`. */
  isCompared: bool,
  /** What is wrong with the state that is in use, or empty. */
  problem: text,
  /** The next start rebuilds the state from the backup of `goodIndex`. */
  wantsRebuild: bool,
})
export type CheckRecord = TypeOf<typeof checkRecord>

export async function readCheck(
  files: Files,
  { node, clusterIncarnation }: Pick<Identity, 'node' | 'clusterIncarnation'>,
): Promise<CheckRecord> {
  const stored = await files.read(checkFile)
  const record = stored && unseal(checkRecord, stored)
  if (record?.node === node && record.clusterIncarnation === clusterIncarnation) return record
  return { node, clusterIncarnation, goodIndex: 0, wrongIndex: 0, isCompared: false, problem: '', wantsRebuild: false }
}

export function writeCheck(files: Files, record: CheckRecord): Promise<void> {
  return files.write(checkFile, seal(checkRecord, record))
}
