/** Runs work on a manual clock, so that its duration does not depend on machine load. */

import type { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turns } from '../../support/turns.ts'

/** Runs all work that is ready without advancing the clock. */
export async function settle(): Promise<void> {
  await turns(12)
}

/** Runs the clock, `stepMs` at a time, until `work` is done; gives its result and how long it took. */
export async function timed<T>(
  clock: ManualClock,
  work: Promise<T>,
  stepMs = 1,
): Promise<{ value: T; tookMs: number }> {
  const startMs = clock.monotonicMs()
  let over = false
  const watched = work.finally(() => {
    over = true
  })
  watched.catch(() => undefined)
  await settle()
  while (!over) {
    clock.advance(stepMs)
    await settle()
  }
  return { value: await watched, tookMs: clock.monotonicMs() - startMs }
}
