/** What a member remembers of the checks of its state. Without the file, the next check starts at the oldest backup. */

import { bool, struct, text, trailing, type TypeOf, uint } from '../../base/schema.ts'
import type { Identity } from '../../meta/common/identity.ts'
import { seal, unseal } from '../../meta/wal/format.ts'
import type { Files } from '../../ports/files.ts'

const checkFile = 'state-checked'

/** Release 0.6 takes a record with `isOutvoted` for a damaged one, so the field is stored only from this cluster version. */
const outvotedVersion = 7
/** Ends the problem of a member that a majority has contradicted once, in a record without `isOutvoted`. */
const olderOutvotedEnd = '. It is replaced if its next check finds the same'

const firstFields = struct({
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
const checkRecord = trailing(firstFields, {
  /** `problem` is that a majority has contradicted this member once. */
  isOutvoted: bool,
})
export type CheckRecord = TypeOf<typeof checkRecord>

export function wasOutvoted({ isOutvoted, problem }: CheckRecord): boolean {
  return isOutvoted ?? problem.endsWith(olderOutvotedEnd)
}

/** The change that records the first contradiction by a majority. */
export function outvoted(problem: string, clusterVersion: number): Partial<CheckRecord> {
  return { problem: problem + olderOutvotedEnd, isOutvoted: clusterVersion >= outvotedVersion ? true : undefined }
}

/** The stored text stays that of release 0.6, which replaced a member one check earlier. */
export function showProblem(problem: string): string {
  return problem.replace(olderOutvotedEnd, '. It is replaced if three checks in a row find the same')
}

/** Another problem, or none, ends the contradiction. */
export function changed(record: CheckRecord, change: Partial<CheckRecord>): CheckRecord {
  const isSameProblem = (change.problem ?? record.problem) === record.problem
  return { ...record, ...(!isSameProblem && { isOutvoted: undefined }), ...change }
}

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
