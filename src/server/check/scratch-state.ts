/** A temporary copy of the state beside a running meta node, built from a backup and its journal. */

import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import { readApplied } from '../../core/meta/view.ts'
import type { JournalSource } from '../../meta/journal/replay.ts'
import { ImageReader, imagePieces } from '../../meta/state/image.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Kv } from '../../ports/kv.ts'
import { sleep, throwIfAborted } from '../../sdk/call/scope.ts'
import type { StoredBackup } from '../backups/disk.ts'
import { compareImages, type Differences } from './compare.ts'
import { type Pause, piecesOf, replayUpTo } from './replay.ts'

export const checkStoreName = 'state-check'
/** Twice the default reserve of a meta node, below which it refuses writes. */
const leftBytesMin = 512 * 1024 * 1024
/** The work takes at most a quarter of the time, in steps of about this length. */
const stepMs = 10
const restFactor = 3
const restMsMax = 1000
const spaceEveryMs = 1000

export interface ScratchOptions {
  readonly clock: Clock
  readonly stores: Pick<NodeStores, 'kv' | 'files'>
  readonly signal: AbortSignal
  readonly onProgress: () => void
}

async function checkSpace({ stores }: ScratchOptions, neededBytes: number): Promise<void> {
  const missingBytes = neededBytes + leftBytesMin - (await stores.files.freeBytes())
  if (missingBytes <= 0) return
  const mebibytes = Math.ceil(missingBytes / 2 ** 20)
  throw new StoreError('NO_SPACE', `the filesystem of the meta directory needs ${mebibytes} MiB more free space`)
}

function pauseOf(options: ScratchOptions): Pause {
  const { clock, signal, onProgress } = options
  let resumedMs = clock.monotonicMs()
  let spaceMs = resumedMs
  return async () => {
    throwIfAborted(signal)
    const nowMs = clock.monotonicMs()
    if (nowMs - resumedMs < stepMs) return
    onProgress()
    if (nowMs - spaceMs >= spaceEveryMs) {
      spaceMs = nowMs
      await checkSpace(options, 0)
    }
    await sleep(clock, Math.min(restFactor * (nowMs - resumedMs), restMsMax), signal)
    resumedMs = clock.monotonicMs()
  }
}

export class ScratchState {
  readonly pause: Pause
  readonly #kv: Kv
  readonly #baseIndex: number

  private constructor(kv: Kv, baseIndex: number, pause: Pause) {
    this.#kv = kv
    this.#baseIndex = baseIndex
    this.pause = pause
  }

  /**
   * Loads `base`, calls `use`, and removes the copy. Rejects with CORRUPT if the backup is damaged, and with NO_SPACE before
   * the meta node would lack space. The copy has no disk index, because no entry reads that.
   */
  static async with<T>(
    options: ScratchOptions,
    base: StoredBackup,
    use: (state: ScratchState) => Promise<T>,
  ): Promise<T> {
    const stores = options.stores.kv
    await stores.destroy(checkStoreName)
    await checkSpace(options, 2 * base.bytes)
    const kv = await stores.open(checkStoreName)
    try {
      const state = new ScratchState(kv, base.index, pauseOf(options))
      const reader = new ImageReader({ buildsDiskIndex: false })
      for await (const piece of piecesOf(base, state.pause)) {
        for (const writes of reader.writes(piece)) await kv.batch(writes, { sync: false })
      }
      return await use(state)
    } finally {
      await kv.close()
      await stores.destroy(checkStoreName)
    }
  }

  /** True if it now has every change of that state. The journal of an idle cluster ends at its last change. */
  async advance(
    journals: readonly JournalSource[],
    { index, digest }: Pick<AppliedRecord, 'index' | 'digest'>,
  ): Promise<boolean> {
    await replayUpTo(this.#kv, journals, index, this.pause)
    const reached = readApplied(this.#kv)
    const endsAtLastChange = journals.some(({ end }) => end.index === reached.index && end.digest === digest)
    return reached.index === index || (reached.index < index && endsAtLastChange)
  }

  compare(pieces: AsyncIterable<Uint8Array>): Promise<Differences> {
    return compareImages(imagePieces(this.#kv.snapshot()), pieces, this.#baseIndex)
  }
}
