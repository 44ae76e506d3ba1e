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

const ticks = 20

/** `withTimeout` for work that needs this process to run. The wait is counted in ticks, so a pause uses up only one. */
export function withRunningTimeout<T, Late = T>(
  clock: Pick<TimerClock, 'after'>,
  limitMs: number,
  work: Promise<T>,
  onTimeout: () => Late,
): Promise<T | Late> {
  const wait = (left: number): Promise<T | Late> =>
    withTimeout(clock, limitMs / ticks, work, () => (left > 1 ? wait(left - 1) : onTimeout())) as Promise<T | Late>
  return wait(ticks)
}
