/**
 * Takes writes into memory tables and makes them durable. A flush commits them as one log record. A spill freezes a
 * table and commits it as a layer, so a stream of writes is stored only once.
 *
 * Invariant: data leaves memory only when a committed layer holds it. A failed flush or spill therefore loses nothing.
 */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { encodeIndex, type Layout } from '../../../core/volume/format.ts'
import { layoutOf, type MemoryTable, type TableExtent } from '../../../core/volume/memory-table.ts'
import { wasteFactors } from '../../../core/volume/merge-policy.ts'
import { isStoreError } from '../../../model/errors.ts'
import { throwIfAborted } from '../../call/scope.ts'
import type { Fence } from '../fence.ts'
import { isFull } from '../outages.ts'
import type { Layer } from './layers.ts'
import type { Merges } from './merges.ts'
import type { FrozenTable, Region } from './region.ts'
import { ownCopy } from './replay.ts'
import { SpillBatches } from './spill-batches.ts'
import type { LogRecord, VolumeState } from './state.ts'
import type { BufferUser } from './write-buffer.ts'

/** The part of the write buffer that one of several volumes may fill. It is above the point where spills begin. */
const shareMax = 13 / 16

function* objectBytes(layout: Layout, extents: readonly TableExtent[]): Generator<Uint8Array> {
  yield encodeIndex(layout)
  for (const { bytes } of extents) if (bytes !== undefined) yield bytes
}

/** Waits for all of the work, so that none of it overlaps what comes next. Then rejects like the first that failed. */
export async function settleAll(work: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) if (result.status === 'rejected') throw result.reason
}

const isDirty = (table: MemoryTable): boolean => table.dirtyBytes > 0
const hasTrims = (region: Region): boolean => region.tables.some(({ trimmedBytes }) => trimmedBytes > 0)

export class Writes implements BufferUser {
  readonly #state: VolumeState
  readonly #fence: Fence
  readonly #merges: Merges
  readonly #onCommit: (spilled?: Region) => void
  readonly #batches: SpillBatches
  readonly #flushes = new Coalescer(() => this.#flush())
  readonly #drains = new Coalescer(() =>
    settleAll([...this.#state.buffered].map((region) => this.#spillFrozen(region))),
  )

  /** `onCommit` is called after each log record, and with the region after each spill. */
  constructor(state: VolumeState, fence: Fence, merges: Merges, onCommit: (spilled?: Region) => void) {
    this.#state = state
    this.#fence = fence
    this.#merges = merges
    this.#batches = new SpillBatches(fence)
    this.#onCommit = onCommit
  }

  get isDirty(): boolean {
    return [...this.#state.buffered].some((region) => region.tables.some(isDirty))
  }

  /** True if the volume holds so much of a shared buffer that it would stall the others if it could not store. */
  get isOverShare(): boolean {
    const { memoryBytes, env } = this.#state
    return env.buffer.users.size > 1 && memoryBytes > shareMax * env.tuning.memoryBytes
  }

  /** Stores its frozen tables. Concurrent callers share the work. */
  drain(): Promise<void> {
    return this.#drains.run()
  }

  /** Copies `bytes`. Without them it trims. The caller has found room in the write buffer. */
  put(start: number, end: number, bytes: Uint8Array | undefined): void {
    const state = this.#state
    state.split(start, end, (number, from, to) => {
      if (bytes === undefined && state.regions.get(number)?.isEmpty !== false) return
      const region = state.region(number)
      const table = state.put(region, from, to, bytes && ownCopy(bytes.subarray(from - start, to - start)))
      if (table.memoryBytes >= state.env.tuning.spillBytes) this.#spillInBackground(region)
    })
    state.env.buffer.relieve()
  }

  /** One flush runs at a time, and the next serves all who asked meanwhile. */
  flush(): Promise<void> {
    return this.#flushes.run()
  }

  async #flush(): Promise<void> {
    try {
      await this.#commitDirty()
    } catch (error) {
      const trimmed = [...this.#state.buffered].filter(hasTrims)
      if (!isStoreError(error) || !isFull(error) || trimmed.length === 0) throw error
      await Promise.allSettled(trimmed.map((region) => this.spill(region)))
      await this.#commitDirty()
    }
  }

  async #commitDirty(): Promise<void> {
    const state = this.#state
    throwIfAborted(state.signal)
    // A log that is not being emptied must not grow, so the writes go to layers instead.
    const directBytes = state.logFill() > 2 ? 1 : state.env.tuning.spillBytes / 4
    const work: Promise<void>[] = []
    const logged: Region[] = []
    for (const region of state.buffered) {
      const dirtyBytes = region.active?.dirtyBytes ?? 0
      if (dirtyBytes >= directBytes) this.#freeze(region)
      else if (dirtyBytes > 0) logged.push(region)
      if (region.frozen.some(({ table }) => isDirty(table))) work.push(this.#spillFrozen(region))
    }
    if (logged.length > 0) work.push(this.#append(logged.sort((a, b) => a.number - b.number)))
    await settleAll(work)
  }

  async #append(regions: readonly Region[]): Promise<void> {
    const state = this.#state
    const parts = regions.map(({ active }) => (active as MemoryTable).unflushed())
    const extents = parts.flatMap((part) => part.extents)
    const layout = layoutOf(extents)
    const sequence = state.nextSequence()
    const key = state.newKey({ region: undefined, sequence })
    const record: LogRecord = { key, size: layout.size, sequence, uncovered: new Set(regions), isCommitted: false }
    state.log.add(record)
    try {
      await this.#fence.commit({
        puts: [{ key, size: layout.size, body: () => objectBytes(layout, extents) }],
        applied: () => {
          record.isCommitted = true
          for (const part of parts) part.markDurable()
        },
      })
    } finally {
      if (!record.isCommitted) state.log.delete(record)
    }
    this.#onCommit()
  }

  /** Stores all that the region has in memory. */
  spill(region: Region): Promise<void> {
    this.#freeze(region)
    return this.#spillFrozen(region)
  }

  fullest(): ReturnType<BufferUser['fullest']> {
    let fullest: Region | undefined
    let bytes = 0
    for (const region of this.#state.buffered) {
      if ((region.active?.memoryBytes ?? 0) <= bytes) continue
      fullest = region
      bytes = region.active?.memoryBytes ?? 0
    }
    return fullest && { bytes, spill: () => this.#spillInBackground(fullest) }
  }

  spillFrozen(): void {
    for (const region of this.#state.buffered) this.#spillInBackground(region)
  }

  /** A failure is reported by the next flush, or by a write that finds no room. */
  #spillInBackground(region: Region): void {
    this.spill(region).catch(() => undefined)
  }

  #freeze(region: Region): void {
    const table = region.active
    if (table === undefined) return
    region.active = undefined
    region.frozen.push({ table, sequence: this.#state.nextSequence() })
    this.#state.env.buffer.count(-table.memoryBytes, table.memoryBytes)
  }

  #spillFrozen(region: Region): Promise<void> {
    const last = region.frozen.at(-1)
    const spillAll = async (): Promise<void> => {
      while (last !== undefined && region.frozen.includes(last)) await this.#spillOldest(region)
      throwIfAborted(this.#state.signal)
    }
    return this.#state.env.buffer.track(region.spilling.run(spillAll))
  }

  async #spillOldest(region: Region): Promise<void> {
    // This wait slows writers down to the speed of merges. A merge that fails must not stop them.
    if (this.#merges.isOverdue(region)) await this.#merges.compact(region, wasteFactors.busy).catch(() => undefined)
    try {
      throwIfAborted(this.#state.signal)
      await this.#commitLayer(region, region.frozen[0] as FrozenTable)
    } catch (error) {
      if (!isStoreError(error) || !isFull(error) || !hasTrims(region)) throw error
      this.#freeze(region)
      await this.#merges.absorbFrozen(region).catch(() => Promise.reject(error))
    }
    this.#onCommit(region)
  }

  #commitLayer(region: Region, { table, sequence }: FrozenTable): Promise<void> {
    const state = this.#state
    const layout = layoutOf(table.extents)
    const layer: Layer = { key: state.newKey({ region: region.number, sequence }), size: layout.size, sequence }
    return this.#batches.commit({ ...layer, body: () => objectBytes(layout, table.extents) }, () => {
      state.replaceLayers(region, [], layer)
      state.spilled(region, sequence)
      region.liveBytes = Math.max(region.liveBytes, layout.size - layout.dataStart)
    })
  }
}
