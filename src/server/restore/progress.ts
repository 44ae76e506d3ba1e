/** Counts the steps of a restore as they read their sources. */

import type { JournalSource } from '../../meta/journal/replay.ts'
import type { WorkCount } from '../../model/tasks/progress.ts'

export type OnWork = (count: WorkCount) => void

/** Returns a function to call with each piece. `total` is unknown for a pipe. */
export function byteCounter(onWork: OnWork | undefined, subject: string, total?: number): (piece: Uint8Array) => void {
  let done = 0
  return ({ length }) => {
    done += length
    onWork?.({ work: 'restore', subject, unit: 'bytes', done, total: total || null })
  }
}

/** `firstIndex` is that of the state at which the replay begins. */
export function countedJournals(
  onWork: OnWork | undefined,
  journals: readonly JournalSource[],
  firstIndex: number,
): JournalSource[] {
  const total = Math.max(firstIndex, ...journals.map(({ end }) => end.index)) - firstIndex
  return journals.map((journal) => ({
    startIndex: journal.startIndex,
    end: journal.end,
    async *batches(index) {
      for await (const batch of journal.batches(index)) {
        yield batch
        onWork?.({
          work: 'restore',
          subject: 'replay the journal',
          unit: 'entries',
          done: batch.end.index - firstIndex,
          total,
        })
      }
    },
  }))
}
