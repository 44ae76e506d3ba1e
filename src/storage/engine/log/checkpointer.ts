/**
 * Makes the index durable, and retires the extents that this frees (docs/RULES.md, rule 5).
 *
 * A checkpoint captures the log position and the space accounting between two index batches. Everything before it is in
 * the index; everything after it is replayed. One checkpoint runs at a time, while appends continue. An extent is
 * retired when it has no live data and both it and the record that emptied it lie before the checkpoint.
 */

import { comparePositions, type Position } from '../../../core/chunk/position.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import type { Task } from '../../../ports/tasks.ts'
import type { ChunkIndex } from '../index/chunk-index.ts'
import type { ExtentTable } from './extent-table.ts'
import type { SpaceAccounting } from '../index/space-accounting.ts'
import type { DiskGate } from '../types.ts'

/** Bytes of group heads that trigger a checkpoint. Limits what replay must read. */
const headBytesMax = 16 * 1024 * 1024
/** Log bytes that trigger a checkpoint. Limits how far replay scans after a damaged header. */
const logBytesMax = 1024 * 1024 * 1024
/** An emptied extent is given back within about this time. */
const reclaimMs = 1000

export interface CheckpointerParts {
  readonly task?: Task
  readonly index: ChunkIndex
  readonly ledger: SpaceAccounting
  readonly table: ExtentTable
  readonly gate: DiskGate
  readonly clock: Clock
}

export class Checkpointer {
  readonly #parts: CheckpointerParts
  #position: Position
  #chain: Uint8Array
  #applying = false
  #headBytes = 0
  #headBytesTotal = 0
  #logBytes = 0
  #retiredBytes = 0
  #running: Promise<void> | undefined
  #reclaim: Timer | undefined
  #reclaimDue = false
  #stopped = false
  /** Callers waiting for the next checkpoint. */
  #awaited: (() => void)[] = []
  readonly #emptied = new Map<number, Position>()
  readonly #unsettled = new Set<number>()

  constructor(parts: CheckpointerParts, position: Position, chain: Uint8Array) {
    this.#parts = parts
    this.#position = position
    this.#chain = chain
  }

  /** Everything before it is synced and in the index. */
  get position(): Position {
    return this.#position
  }

  /** Bytes of the group heads indexed since the start. The index has written about as much, or less. */
  get headBytesTotal(): number {
    return this.#headBytesTotal
  }

  /** An index batch is about to be written: no position can be taken until `applied`. */
  applying(): void {
    this.#applying = true
  }

  /** Everything before `position` is in the index. */
  applied(position: Position, chain: Uint8Array, headBytes: number): void {
    this.#applying = false
    const before = this.#position
    this.#logBytes += position.extent === before.extent ? position.offset - before.offset : position.offset
    this.#headBytes += headBytes
    this.#headBytesTotal += headBytes
    this.#position = position
    this.#chain = chain
    const isFull = this.#headBytes >= headBytesMax || this.#logBytes >= logBytesMax
    if (isFull || this.#parts.ledger.needsCheckpoint || this.#reclaimDue) this.#start()
  }

  /** If the extent is empty, makes it a candidate for retirement at the following checkpoints. */
  emptied(extent: number): void {
    if (!this.#parts.ledger.isEmpty(extent)) return
    this.#emptied.set(extent, this.#position)
    if (extent >= this.#position.extent || this.#stopped) return
    this.#reclaim ??= this.#parts.clock.after(reclaimMs, () => this.reclaimNow())
  }

  /** Starts the checkpoint that emptied extents are waiting for, if there are any. */
  reclaimNow(): void {
    if (this.#reclaim === undefined) return
    this.#reclaim.cancel()
    this.#reclaim = undefined
    this.request()
  }

  /** Starts a checkpoint as soon as one can be taken. */
  request(): void {
    this.#reclaimDue = true
    if (!this.#applying) this.#start()
  }

  /** Bytes of retired extents whose files are not free yet. */
  get retiredBytes(): number {
    return this.#retiredBytes
  }

  /**
   * Resolves when a checkpoint started from now on is durable, so that the current index state survives a crash.
   * Returns false if `signal` aborts first.
   */
  covered(signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return Promise.resolve(false)
    return new Promise((resolve) => {
      const onAbort = (): void => resolve(false)
      signal.addEventListener('abort', onAbort, { once: true })
      this.#awaited.push(() => {
        signal.removeEventListener('abort', onAbort)
        resolve(true)
      })
      this.request()
    })
  }

  #start(): void {
    const { gate } = this.#parts
    if (this.#running !== undefined || this.#stopped || gate.refusal !== undefined || gate.closing) return
    const saving = this.#parts.task?.run(() => this.#save(false)) ?? this.#save(false)
    this.#follow(saving.catch((error: unknown) => void gate.stop('saving the index', error)))
  }

  /** Blocks other checkpoints until `saving` ends. Each saves only changed figures, so they must not be reordered. */
  #follow(saving: Promise<void>): void {
    this.#running = saving.finally(() => {
      this.#running = undefined
      // A checkpoint became due meanwhile, and on an idle disk nothing else would start it.
      if (this.#reclaimDue && !this.#applying) this.#start()
    })
  }

  /** Saves a checkpoint now; the caller has made sure that no index batch is in flight. */
  async save(clean: boolean): Promise<void> {
    while (this.#running !== undefined) await this.#running
    const saving = this.#save(clean)
    this.#follow(saving.catch(() => undefined))
    await saving
  }

  async #save(clean: boolean): Promise<void> {
    const { index, ledger, table } = this.#parts
    const position = this.#position
    this.#headBytes = 0
    this.#logBytes = 0
    this.#reclaimDue = false
    const awaited = this.#awaited
    this.#awaited = []
    const figures = ledger.takeDirty()
    const { extent, offset } = position
    await index.saveCheckpoint({ extent, offset, chain: this.#chain.slice(), chunks: ledger.chunks, clean }, figures)
    for (const covered of awaited) covered()
    for (const [emptied, at] of this.#emptied) {
      if (emptied >= extent || comparePositions(at, position) > 0) continue
      if (!ledger.isEmpty(emptied)) this.#emptied.delete(emptied)
      else if (ledger.tombstones.settled(emptied, (other) => table.has(other))) this.#retire(emptied)
      // Rewriting an extent of needed tombstones would only fill another one.
      else if (!ledger.ranking.isMostlyTombstones(emptied)) this.#unsettled.add(emptied)
    }
    if (this.#unsettled.size > 0) ledger.batchApplied()
  }

  #retire(extent: number): void {
    this.#emptied.delete(extent)
    this.#unsettled.delete(extent)
    const { ledger, table } = this.#parts
    const { emptyBytes } = ledger.ranking
    ledger.retired(extent)
    const bytes = emptyBytes - ledger.ranking.emptyBytes
    this.#retiredBytes += bytes
    table.retire(extent, () => {
      this.#retiredBytes -= bytes
      for (const other of ledger.recycled(extent)) this.emptied(other)
    })
  }

  /** An empty extent that may hold needed tombstones, and must be scanned before it is retired. */
  get unsettled(): number | undefined {
    for (const extent of this.#unsettled) return extent
    return undefined
  }

  /** The empty extent's tombstones were rewritten, so the next checkpoint retires it. */
  settled(extent: number): void {
    this.#unsettled.delete(extent)
    this.#parts.ledger.tombstones.forget(extent)
    this.emptied(extent)
  }

  /** Stops automatic checkpoints, because the index may be closed or replaced. */
  stop(): void {
    this.#parts.task?.close()
    this.#stopped = true
    this.#reclaim?.cancel()
    this.#reclaim = undefined
  }
}
