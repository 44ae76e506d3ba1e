/** Runs the steps of a pass side by side. */

import { Semaphore } from '../../../base/async/semaphore.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { Clock } from '../../../ports/clock.ts'
import { Scope, throwIfAborted } from '../../../sdk/call/scope.ts'

export interface Pool {
  /** Aborts at the first failure. */
  readonly signal: AbortSignal
  /** Resolves when `work` has begun. */
  add(work: () => Promise<void>): Promise<void>
}

/** Resolves when `feed` and all that it added have ended. No work is left running when it rejects. */
export async function withPool(
  clock: Clock,
  { size, signal: outer }: { readonly size: number; readonly signal: AbortSignal },
  feed: (pool: Pool) => Promise<void>,
): Promise<void> {
  const scope = new Scope(clock, { signal: outer }, 'migrate')
  const { signal } = scope
  const places = new Semaphore(size)
  const fail = (error: unknown): void => scope.abort(asStoreError(error, 'migrate'))
  const add = async (work: () => Promise<void>): Promise<void> => {
    const release = await places.acquire(1, signal)
    void work().catch(fail).finally(release)
  }
  await feed({ signal, add }).catch(fail)
  await places.acquire(size)
  try {
    throwIfAborted(signal)
  } finally {
    scope.abort(new StoreError('CANCELLED', 'the pass has ended'))
    scope.close()
  }
}
