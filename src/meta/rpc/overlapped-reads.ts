/**
 * Reads the state while the read barrier waits for the other members.
 *
 * The early result is used only if nothing was applied until the barrier passed. A read after the barrier would then see
 * the same state, so the result is linearizable. Otherwise the read runs again.
 */

import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from './callers.ts'

/**
 * Lets a gateway read the chunk of a small object during the barrier. A user gets nothing early, because its right can
 * depend on which version is current.
 */
export function offerChunk({ object, first }: holdfast.v1.OpenObjectReply.$Properties, caller: Caller): void {
  if (caller.principal.kind === 'user' || object?.attributes?.encryption || first?.chunks?.length !== 1) return
  if ((object?.size ?? 0) <= limits.blockBytes) caller.sendUnconfirmed?.(first)
}

export class OverlappedReads {
  readonly #clock: Pick<Clock, 'turn'>
  readonly #appliedIndex: () => number
  #waiting = 0

  constructor(clock: Pick<Clock, 'turn'>, appliedIndex: () => number) {
    this.#clock = clock
    this.#appliedIndex = appliedIndex
  }

  /** Settles like a call of `read` after `barrier`. `read` must have no side effects. `onEarly` is called only before that. */
  async after<T>(barrier: Promise<void>, read: () => Promise<T>, onEarly?: (unconfirmed: T) => void): Promise<T> {
    let early: Promise<T> | undefined
    let earlyIndex = -1
    let isOver = false
    const readEarly = (): void => {
      // A busy node has other work meanwhile, and would often read twice.
      if (isOver || this.#waiting > 1) return
      earlyIndex = this.#appliedIndex()
      early = read()
      // A failure is reported below, if it is still valid.
      early.then((value) => (isOver ? undefined : onEarly?.(value))).catch(() => undefined)
    }
    if (++this.#waiting === 1) {
      // The barrier's messages leave first.
      if (this.#clock.turn === undefined) readEarly()
      else this.#clock.turn(readEarly)
    }
    try {
      await barrier
    } finally {
      isOver = true
      this.#waiting--
    }
    return early !== undefined && earlyIndex === this.#appliedIndex() ? early : read()
  }
}
