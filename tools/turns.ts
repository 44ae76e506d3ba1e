/**
 * Drives a simulated world on the real event loop: runs one event, drains the microtask queue, and repeats.
 *
 * Asking V8 to drain the queue takes a fifth of the time of an event-loop iteration. The execution order is the same
 * either way, which a test verifies.
 */

import { setFlagsFromString } from 'node:v8'
import { runInThisContext } from 'node:vm'
import type { Turns } from '../src/sim/world/clock.ts'

setFlagsFromString('--allow-natives-syntax')
const followUp = runInThisContext('() => %PerformMicrotaskCheckpoint()') as () => void

/** Steps within one callback of the event loop. */
export const turns: Turns = (step) =>
  new Promise((resolve, reject) => {
    // Needs its own callback: V8 does not drain the queue from inside a promise reaction.
    setImmediate(() => {
      try {
        while (step()) followUp()
        resolve()
      } catch (error) {
        reject(error as Error)
      }
    })
  })

/** The same, with one event-loop iteration per step. */
export const slowTurns: Turns = async (step) => {
  const turn = (): Promise<void> =>
    new Promise((resolve) => {
      setImmediate(resolve)
    })
  do await turn()
  while (step())
}
