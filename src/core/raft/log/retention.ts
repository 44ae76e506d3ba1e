/**
 * Decides how much of the Raft log stays for absent members and for the journal (docs/RULES.md, scale rule 8).
 * Every full member keeps it, because any of them may lead when the absent one returns.
 */

import type { RaftLimits } from '../types.ts'

/** The index of the log takes 20 bytes of memory for each entry, and a start reads all its files. */
const entriesMax = 4_000_000
const fileBytesMax = 4 * 1024 ** 3
const reportedStep = 256

export interface RetentionFacts {
  readonly log: {
    readonly baseIndex: number
    readonly lastIndex: number
    readonly bytes: number
    readonly fileBytes?: number
  }
  /** For each reader, the last entry that it has. */
  readonly readers: readonly number[]
  readonly stateBytes: number
  /** The free space above twice the reserve. */
  readonly spareBytes: number
}

type Limits = Pick<RaftLimits, 'retainBytes' | 'trailingEntries'>

/** What a member tells the others. It moves in steps, because each change costs a new head of the frames. */
export function reportedIndex(stored: number, { trailingEntries }: Limits): number {
  return Math.max(1, stored - (stored % Math.min(reportedStep, trailingEntries + 1)))
}

/** The entries after the result stay. A reader that is too far behind keeps none, because a part is of no use to it. */
export function retainedAfter(facts: RetentionFacts, { retainBytes, trailingEntries }: Limits): number {
  const { baseIndex, lastIndex, bytes, fileBytes = bytes } = facts.log
  const entries = lastIndex - baseIndex
  // The log takes at most half of the spare space.
  const roomBytes = Math.min(fileBytesMax, (facts.spareBytes + fileBytes) / 2)
  // Replaying a byte of the log costs about as much as sending and installing a byte of the state.
  const share = Math.min(entriesMax / entries, roomBytes / fileBytes, Math.max(facts.stateBytes, retainBytes) / bytes)
  // A member reports a little less than it has, especially after a restart.
  // At the limit a quarter goes at once, because each compaction flushes the state.
  const oldest = share >= 1 ? baseIndex - trailingEntries : lastIndex - entries * Math.min(share, 3 / 4)
  return Math.min(lastIndex, ...facts.readers.filter((index) => index >= oldest))
}
