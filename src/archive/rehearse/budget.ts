/** The space and time that a rehearsal may take on a live machine. Those of an archive and of an export share it. */

import { showBytes } from '../../model/disks/space.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import { Scope } from '../../sdk/call/scope.ts'

export const sampleBytesMax: number = 256 * 2 ** 20
const lookMs = 500
const stallMs = 3_600_000

export interface BudgetPlace {
  readonly clock: Clock
  readonly signal: AbortSignal
  /** Names the disk in a message. */
  readonly disk: string
  /** Its free space above the reserve. */
  roomBytes(): Promise<number>
}

export interface Budget {
  readonly bytes: number
  /** Aborts with NO_SPACE when the budget is used up, and with TIMEOUT after an hour without progress. */
  readonly signal: AbortSignal
  progressed(): void
}

/** The budget is half of the room. Other writers count too, so the live cluster always keeps the other half. */
export async function withinBudget<T>(
  place: BudgetPlace,
  neededBytes: number,
  run: (budget: Budget) => Promise<T>,
): Promise<T> {
  const { clock } = place
  const bytes = Math.max(0, await place.roomBytes()) / 2
  const noSpace = (needs: string): StoreError => {
    const budget = `${showBytes(bytes)}, which is half of the free space on ${place.disk}`
    return new StoreError('NO_SPACE', `it needs ${needs} ${budget}: free some space, or add a disk`)
  }
  if (neededBytes > bytes) throw noSpace(`about ${showBytes(neededBytes)}, but may use`)
  const scope = new Scope(clock, { signal: place.signal }, 'rehearse')
  let progressMs = clock.monotonicMs()
  let isLooking = false
  const look = (): void => {
    timer = clock.after(lookMs, look)
    if (clock.monotonicMs() - progressMs > stallMs)
      scope.abort(new StoreError('TIMEOUT', 'it made no progress for an hour'))
    if (isLooking) return
    isLooking = true
    place.roomBytes().then(
      (roomBytes) => (roomBytes < bytes ? scope.abort(noSpace('more than')) : void (isLooking = false)),
      (error: unknown) => scope.abort(asStoreError(error, 'measure the free space')),
    )
  }
  let timer = clock.after(lookMs, look)
  try {
    return await run({ bytes, signal: scope.signal, progressed: () => void (progressMs = clock.monotonicMs()) })
  } finally {
    timer.cancel()
    scope.close()
  }
}
