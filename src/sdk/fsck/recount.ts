/** The last step of `admin.fsck`: the leader compares its summaries with the chunk records (docs/RULES.md, scale rule 5). */

import { StoreError } from '../../model/errors.ts'
import { showAge, taskLimits } from '../../model/tasks/tasks.ts'
import type { Clock } from '../../ports/clock.ts'
import { sleep } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { FsckProgress } from './progress.ts'

const pollMinMs = 5
const pollMaxMs = 1000

/** One line for each mismatch. Rejects with TIMEOUT if the recount stops advancing. */
export async function recount(
  meta: MetaCaller,
  clock: Clock,
  progress: FsckProgress,
  signal: AbortSignal,
): Promise<string[]> {
  let moved = { pages: -1, atMs: 0 }
  for (let pauseMs = pollMinMs; ; pauseMs = Math.min(2 * pauseMs, pollMaxMs)) {
    const { recount: state } = await meta.call('checkChunks', { recount: true }, { signal })
    if (!state) return []
    const { done, total, pages, hasEnded, mismatches } = state
    // A result at the first call is that of an earlier fsck, and proves nothing about the summaries of today.
    if (hasEnded && (moved.pages >= 0 || mismatches.length > 0)) return [...mismatches]
    if (pages !== moved.pages) moved = { pages, atMs: clock.monotonicMs() }
    if (clock.monotonicMs() - moved.atMs > taskLimits.stallMs) {
      throw new StoreError(
        'TIMEOUT',
        `fsck: the leader's recount has read nothing for ${showAge(taskLimits.stallMs)}: see "holdfast tasks"`,
      )
    }
    await progress.tell({ subject: 'recount the summaries', unit: 'records', done, total })
    await sleep(clock, pauseMs, signal)
  }
}
