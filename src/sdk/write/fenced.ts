/**
 * Pages and commits that are refused with FENCED: a disk that acknowledged was fenced meanwhile, and too few copies remain.
 *
 * Late copies may make up for it, else new ones are made from those that are left (recopy.ts), and the same page or commit is sent
 * again.
 */

import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { ChunkWrite } from './chunk-write.ts'
import { type RecopyDeps, replaceLostCopies } from './recopy.ts'
import { Scope, sleep, throwIfAborted, withSignal } from '../call/scope.ts'

/** Times it is sent, each time with the acknowledgements that came in meanwhile. */
const fencedTries = 3
/** The same while new copies are made: more disks may be lost meanwhile. */
const recopyTries = 6
/**
 * New copies are made within this time, and so much more for each chunk: when every node was restarted during an upload, as in an
 * upgrade, that is two copies of up to 2 GiB.
 */
const fencedMs = 30_000
const fencedChunkMs = 1_000

/** The chunks of a page or commit. */
export interface Stored {
  readonly chunks: number
  /** Resolves when no late copy is under way. */
  readonly settled: () => Promise<unknown>
  /** Makes new copies where too few are left, as far as that can be done now; resolves to their number. */
  readonly replace: (signal: AbortSignal) => Promise<number>
}

/** Chunks whose writes are known yet. */
export function storedBy(deps: RecopyDeps, writes: readonly ChunkWrite[]): Stored {
  return {
    chunks: writes.length,
    settled: () => Promise.all(writes.map((write) => write.settled)),
    replace: (signal) => replaceLostCopies(deps, writes, signal),
  }
}

/** Sends a page or commit of what is stored, again when it was refused for lost copies. Rejects like `commit` when that does not help. */
export async function retryFenced<T>(
  deps: RecopyDeps,
  signal: AbortSignal,
  stored: Stored,
  commit: () => Promise<T>,
): Promise<T> {
  const { clock } = deps.env
  let endMs: number | undefined
  let copies = 0
  for (let attempt = 1; ; attempt++) {
    try {
      return await commit()
    } catch (error) {
      const failure = asStoreError(error, 'commit')
      if (failure.code !== 'FENCED' || attempt >= (copies > 0 ? recopyTries : fencedTries)) throw failure
      const nowMs = clock.monotonicMs()
      endMs ??= nowMs + fencedMs + stored.chunks * fencedChunkMs
      if (nowMs >= endMs) throw failure
      await withSignal(stored.settled(), signal)
      if (attempt > 1) await sleep(clock, 100 * attempt, signal)
      copies = await recopy(deps, signal, stored, endMs - clock.monotonicMs(), failure)
    }
  }
}

/** Copies made within `limitMs`. */
async function recopy(
  deps: RecopyDeps,
  signal: AbortSignal,
  stored: Stored,
  limitMs: number,
  refused: StoreError,
): Promise<number> {
  const { clock, log } = deps.env
  const scope = new Scope(clock, { signal, timeoutMs: Math.max(1, limitMs) }, 'copy chunks again')
  try {
    const copies = await stored.replace(scope.signal)
    if (copies > 0) log.info('lost copies replaced before the commit', { copies, reason: refused.message })
    return copies
  } catch (error) {
    throwIfAborted(signal)
    if (scope.signal.aborted) throw refused
    log.debug('lost copies not replaced', { reason: asStoreError(error, 'copy chunks again').message })
    return 0
  } finally {
    scope.close()
  }
}
