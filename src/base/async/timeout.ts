/** Bounds the wait for work that cannot be cancelled. */

import type { TimerClock } from './pause-aware-clock.ts'

/** Settles like `work`. After `limitMs`, it returns or throws what `onTimeout` does, and `work` keeps running. */
export function withTimeout<T, Late = T>(
  clock: Pick<TimerClock, 'after'>,
  limitMs: number,
  work: Promise<T>,
  onTimeout: () => Late,
): Promise<T | Late> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(limitMs, () => {
      try {
        resolve(onTimeout())
      } catch (error) {
        reject(error as Error)
      }
    })
    work.finally(() => timer.cancel()).then(resolve, reject)
  })
}
