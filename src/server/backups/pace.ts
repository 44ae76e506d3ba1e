/** Spreads a large backup over time, because its meta node reads the state on the thread that serves requests. */

import type { Clock } from '../../ports/clock.ts'
import { sleep } from '../../sdk/call/scope.ts'

const bytesPerMsMin = (4 * 1024 * 1024) / 1000
/** A larger backup is read faster. */
const spreadMs = 4 * 3_600_000

interface Pace {
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly expectedBytes: number
  /** While this is true, nothing waits. */
  readonly isUrgent: () => boolean
}

/** Time that is lost waiting for `pieces` is not made up by a burst. */
export async function* paced(
  pieces: AsyncIterable<Uint8Array>,
  { clock, signal, expectedBytes, isUrgent }: Pace,
): AsyncGenerator<Uint8Array> {
  const bytesPerMs = Math.max(bytesPerMsMin, expectedBytes / spreadMs)
  let dueMs = clock.monotonicMs()
  for await (const piece of pieces) {
    yield piece
    if (isUrgent()) continue
    const nowMs = clock.monotonicMs()
    dueMs = Math.max(nowMs, dueMs + piece.length / bytesPerMs)
    if (dueMs > nowMs) await sleep(clock, dueMs - nowMs, signal)
  }
}
