/**
 * Removes all bytes of deleted and moved chunks from a disk's files, for `holdfast erase` (docs/design/disk.md#wiping).
 * A pass removes the free files, compacts the index, and wipes each extent (extent-wiper.ts).
 *
 * Invariants: during a pass, no file is reused before it is wiped. Dead bytes are never copied, so what was dead at the
 * start is gone at the end. Nothing is stored: after a restart, the leader asks again.
 */

import { brokenAssertionIn } from '../../../base/assert.ts'
import { BackgroundThrottle } from '../../../core/chunk/pace.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import { scanBufferBytes } from '../log/extent-walk.ts'
import type { MoverParts } from '../space/mover.ts'
import type { CompactionOptions } from '../types.ts'
import { ExtentWiper, type WipePass } from './extent-wiper.ts'

const pollMs = 50
const retryMs = 60_000
/** One step compacts this much of the index. LevelDB adds its newest tables, and those at the ends of the range. */
const indexStepBytes = 8 * 2 ** 20
const indexRoomBytes = 4 * indexStepBytes

interface WiperParts extends MoverParts {
  readonly options: CompactionOptions
  /** The part of the rate that the clients leave. */
  ratePart(): number
}

interface Request {
  readonly name: string
  readonly stopped: AbortController
  /** Steps. 0 only once all is done. */
  left: number
  isIndexDone: boolean
  failure: { readonly error: StoreError; readonly untilMs: number } | undefined
}

export class Wiper {
  readonly #disk: WiperParts
  readonly #throttle: BackgroundThrottle
  /** The live bytes of each sealed extent when it was wiped. They only fall, so an equal figure shows that nothing died. */
  readonly #wiped = new Map<number, number>()
  #request: Request | undefined
  #task: Task | undefined
  #buffer: Uint8Array | undefined
  #isRunning = false

  constructor(disk: WiperParts) {
    this.#disk = disk
    this.#throttle = new BackgroundThrottle(disk.options.bytesPerSecond, this.#nowMs())
  }

  /** Implements `DiskEngine.wipe`. */
  request(name: string): number {
    if (this.#request?.name !== name) {
      this.#request?.stopped.abort()
      this.#request = { name, stopped: new AbortController(), left: 1, isIndexDone: false, failure: undefined }
    }
    const request = this.#request
    if (request.failure !== undefined && this.#nowMs() < request.failure.untilMs) throw request.failure.error
    if (request.left > 0 && !this.#isRunning) this.#start(request)
    return request.left
  }

  stop(): void {
    this.#request?.stopped.abort()
    this.#task?.close()
  }

  #nowMs(): number {
    return this.#disk.deps.clock.monotonicMs()
  }

  #start(request: Request): void {
    const { deps, path, work, parts } = this.#disk
    const task = (this.#task ??= taskOf(deps, 'wipe deleted data', { instance: path }))
    this.#isRunning = true
    request.failure = undefined
    const pass = (): Promise<void> =>
      work
        .run(() => this.#run(request))
        .catch((error: unknown) => {
          if (!request.stopped.signal.aborted || brokenAssertionIn(error)) throw error
        })
    task
      .run(pass)
      .catch((cause: unknown) => {
        const error = asStoreError(cause, 'wipe deleted data')
        request.failure = { error, untilMs: this.#nowMs() + retryMs }
        deps.log.warn('deleted data was not wiped', { disk: path, code: error.code, reason: error.message })
      })
      .finally(() => {
        parts.table.mayReuse = () => true
        this.#isRunning = false
      })
  }

  async #run(request: Request): Promise<void> {
    const { table, ledger } = this.#disk.parts
    const pass = this.#passOf(request.stopped.signal)
    table.mayReuse = () => false
    await table.shrink(ledger.totalLiveBytes)
    for (const extent of this.#wiped.keys()) if (!table.has(extent)) this.#wiped.delete(extent)
    const due = new Set(
      table.sequences(0, Number.MAX_SAFE_INTEGER).filter((one) => this.#wiped.get(one) !== ledger.liveBytes(one)),
    )
    table.mayReuse = (extent) => !due.has(extent)
    // One damaged extent, or a lack of space for the index, must not keep the rest.
    const failures: unknown[] = []
    const attempt = (step: Promise<void>): Promise<void> =>
      step.catch((error: unknown) => {
        if (pass.signal.aborted || this.#disk.gate.refusal !== undefined || brokenAssertionIn(error)) throw error
        if (failures.length === 0) failures.push(error)
      })
    for (const extent of due) {
      request.left = due.size + 1
      await attempt(this.#wipeExtent(extent, pass).then(() => void due.delete(extent)))
    }
    if (!request.isIndexDone) await attempt(this.#compactIndex(pass).then(() => void (request.isIndexDone = true)))
    if (failures.length > 0) throw failures[0]
    request.left = 0
    this.#disk.deps.log.info('deleted data wiped', { disk: this.#disk.path })
  }

  async #wipeExtent(extent: number, pass: WipePass): Promise<void> {
    const liveBytes = await new ExtentWiper(this.#disk, pass, extent).run()
    if (liveBytes !== undefined) this.#wiped.set(extent, liveBytes)
  }

  /** The index has copies of small chunks, which LevelDB keeps in its log and tables after their delete. */
  async #compactIndex(pass: WipePass): Promise<void> {
    const { index, space, checkpointer } = this.#disk.parts
    for (let from = 0; from < Number.MAX_SAFE_INTEGER;) {
      await space.refresh()
      // A failed write would make the index refuse all others.
      if (space.freeBytes < Math.min(indexRoomBytes, index.tableBytes) + index.unflushedBytes)
        throw new StoreError('NO_SPACE', 'there is no room to compact the index: free some space on its filesystem')
      const to = await index.endOfBytes(from, indexStepBytes)
      await pass.pace(Math.min(indexRoomBytes, 2 * index.tableBytes))
      await index.compact(from, to)
      from = to
    }
    // A scan may have kept a replaced table, which LevelDB removes at its next flush.
    await checkpointer.covered(pass.signal)
    pass.signal.throwIfAborted()
  }

  #passOf(signal: AbortSignal): WipePass {
    const { deps, gate } = this.#disk
    const wait = async (ms: number): Promise<void> => {
      // In slices, so that the disk closes without delay.
      for (let left = ms; left > 0 && !signal.aborted; left -= pollMs)
        await new Promise<void>((resolve) => deps.clock.after(Math.min(left, pollMs), resolve))
      signal.throwIfAborted()
      gate.checkWritable()
      this.#task?.progressed()
    }
    return {
      signal,
      buffer: (this.#buffer ??= deps.extents.arena(scanBufferBytes)),
      pace: (bytes) => wait(this.#throttle.take(bytes / this.#disk.ratePart(), this.#nowMs(), true)),
      until: async (holds, limitMs) => {
        await wait(0)
        for (const endMs = this.#nowMs() + limitMs; !holds() && this.#nowMs() < endMs;) await wait(pollMs)
        return holds()
      },
    }
  }
}
