/**
 * Retries manifest pages and commits that fail with FENCED because a disk was fenced after acknowledging and too few
 * replicas remain. Stragglers may make up the difference. Otherwise recopy.ts creates new replicas before the retry.
 * The data of a refused stripe gets replicas too.
 */

import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { Ack, ChunkWrite } from './replicas/chunk-write.ts'
import { type RecopyDeps, refreshDisks, replaceLostCopies } from './recopy.ts'
import { Member } from './stripes/stripe-write.ts'
import { type PageEntry, stripesIn } from './stripes/stripe-writer.ts'
import { Scope, sleep, throwIfAborted, withSignal } from '../call/scope.ts'

/** Maximum attempts. Each includes the acknowledgements received since the last. */
const fencedTries = 3
/** Maximum attempts while new replicas are being created, since more disks may be lost meanwhile. */
const recopyTries = 6
/**
 * Timeout for creating new replicas: `fencedMs`, plus `fencedChunkMs` per chunk. If every node restarted during an
 * upload, as in an upgrade, two replicas of up to 2 GiB are needed.
 */
const fencedMs = 30_000
const fencedChunkMs = 1_000

/** True if a disk or the writer lease was fenced. A fenced import session stays so, however often the put is repeated. */
export function isFencedWrite({ code, details }: StoreError): boolean {
  return code === 'FENCED' && details.reason !== 'import-fenced'
}

/** The chunks of a page or commit. */
export interface Stored {
  readonly chunks: number
  /** Resolves when no straggler is in flight. */
  readonly settled: () => Promise<unknown>
  /** Creates the missing replicas where possible, and resolves to their number. */
  readonly replace: (signal: AbortSignal) => Promise<number>
  /** Gives replicas to the data of the stripes that `refused` may mean, and resolves to the number of its chunks. */
  readonly replicateStripes?: (signal: AbortSignal, refused: StoreError) => Promise<number>
}

/** For chunks whose writes are still in memory. */
export function storedBy(deps: RecopyDeps, page: readonly PageEntry[]): Stored {
  const writes = (): ChunkWrite[] => page.flatMap((entry) => (entry instanceof Member ? (entry.replicas ?? []) : entry))
  const settled = (): Promise<unknown> => Promise.all(writes().map((write) => write.settled))
  const currentAcks = async (signal: AbortSignal): Promise<(ack: Ack) => boolean> => {
    const generations = await refreshDisks(deps, signal)
    return (ack) => generations.get(ack.target.disk) === ack.generation
  }
  return {
    chunks: page.length,
    settled,
    replace: async (signal) => replaceLostCopies(deps, writes(), await currentAcks(signal), signal),
    replicateStripes: async (signal, refused) => {
      const stripes = stripesIn(page)
      if (stripes.length === 0) return 0
      const isCurrent = await currentAcks(signal)
      let made = 0
      const broken = stripes.filter((stripe) => !stripe.isIntact(isCurrent))
      // Without a lost member, the cause is the policy or the layout, which holds for the other stripes too.
      const isAll = broken.length === 0 && refused.details.reason === 'stripe-refused'
      for (const stripe of isAll ? stripes : broken) made += await stripe.replicate(isCurrent, signal)
      await withSignal(settled(), signal)
      return made
    },
  }
}

/** Sends a page or commit, and retries it after replacing lost replicas. Otherwise rejects like `commit`. */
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
      if (!isFencedWrite(failure) || attempt >= (copies > 0 ? recopyTries : fencedTries)) throw failure
      // It has no time limit, because on a slow link it takes several times as long as the upload did. Each step has one.
      const replicated = (await stored.replicateStripes?.(signal, failure)) ?? 0
      const nowMs = clock.monotonicMs()
      if (replicated > 0) endMs = undefined
      endMs ??= nowMs + fencedMs + stored.chunks * fencedChunkMs
      if (nowMs >= endMs) throw failure
      await withSignal(stored.settled(), signal)
      if (attempt > 1) await sleep(clock, 100 * attempt, signal)
      copies = replicated + (await recopy(deps, signal, stored, endMs - clock.monotonicMs(), failure))
    }
  }
}

/** Resolves to the number of replicas created within `limitMs`. */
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
