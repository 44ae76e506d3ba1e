/**
 * Takes writes into memory tables and makes them durable. A flush commits them as one log record. A spill freezes a
 * table and commits it as a layer, so a stream of writes is stored only once.
 *
 * Invariant: data leaves memory only when a committed layer holds it. A failed flush or spill therefore loses nothing.
 */

import { Coalescer } from '../../../base/async/coalescer.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { Layout } from '../../../core/volume/format.ts'
import {
  layoutOf,
  MemoryTable,
  type TableExtent,
  type Unflushed,
  unflushedOf,
  unionOf,
  withTrims,
} from '../../../core/volume/memory-table.ts'
import { wasteFactors } from '../../../core/volume/merge-policy.ts'
import { IndexEncoder } from '../../../core/volume/page-sums.ts'
import { throwIfAborted } from '../../call/scope.ts'
import { type Fence, totalSize } from '../fence.ts'
import { isFull } from '../outages.ts'
import type { Layer } from './layers.ts'
import type { Merges } from './merges.ts'
import type { FrozenTable, Region } from './region.ts'
import { SpillBatches } from './spill-batches.ts'
import type { LogRecord, VolumeState } from './state.ts'
import type { BufferUser } from './write-buffer.ts'

/** The part of the write buffer that one of several volumes may fill. It is above the point where spills begin. */
const shareMax = 13 / 16
/** A table exceeds the size of a layer by at most this factor. */
const tableShareMax = 17 / 16
/** The part of the allowed regions that stays in memory when there are too many. The others share their commits. */
const keptShare = 3 / 4

function* objectBytes(layout: Layout, extents: readonly TableExtent[], sum: Sum): Generator<Uint8Array> {
  const index = new IndexEncoder(layout, sum)
  for (const { bytes } of extents) if (bytes !== undefined) index.add(bytes)
  yield index.finish()
  for (const { bytes } of extents) if (bytes !== undefined) yield bytes
}

/** Waits for all of the work, so that none of it overlaps what comes next. Then rejects like the first that failed. */
export async function settleAll(work: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) if (result.status === 'rejected') throw result.reason
}

const isDirty = (table: MemoryTable): boolean => table.dirtyBytes > 0
const isTrim = ({ bytes }: TableExtent): boolean => bytes === undefined
const byNumber = (a: Region, b: Region): number => a.number - b.number

export class Writes implements BufferUser {
  readonly #state: VolumeState
  readonly #fence: Fence
  readonly #merges: Merges
  readonly #onCommit: (spilled?: Region) => void
  readonly #batches: SpillBatches
  /** Layers of trims must not wait behind data that the cluster cannot take. */
  readonly #trimBatches: SpillBatches
  readonly #flushes = new Coalescer(() => this.#flush())
  readonly #drains = new Coalescer(() =>
    settleAll([...this.#state.buffered].map((region) => this.#spillFrozen(region))),
  )
  readonly #sheds = new Coalescer(() => {
    const { buffered, env } = this.#state
    const bytesOf = ({ active }: Region): number => active?.memoryBytes ?? env.tuning.memoryBytes
    const count = buffered.size - Math.floor(keptShare * env.tuning.dirtyRegions)
    const fullest = this.isScattered ? [...buffered].sort((a, b) => bytesOf(b) - bytesOf(a)).slice(0, count) : []
    return settleAll(fullest.map((region) => this.spill(region)))
  })

  /** `onCommit` is called after each log record, and with the region after each spill. */
  constructor(state: VolumeState, fence: Fence, merges: Merges, onCommit: (spilled?: Region) => void) {
    this.#state = state
    this.#fence = fence
    this.#merges = merges
    this.#batches = new SpillBatches(fence, { freesSpace: false })
    this.#trimBatches = new SpillBatches(fence, { freesSpace: true })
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

  /** True if spills are slow for lack of space and have a backlog. More of it would only make the next flush longer. */
  get isBehind(): boolean {
    const { memoryBytes, space, env } = this.#state
    return space.isTight && !env.shortage.isStuck && memoryBytes > 2 * env.tuning.spillBytes
  }

  /** True if too many regions have a memory table. Writers then wait for `shed`. */
  get isScattered(): boolean {
    return this.#state.buffered.size > this.#state.env.tuning.dirtyRegions
  }

  /** Spills the fullest regions, and those whose spill has begun. Concurrent callers share the work. */
  shed(): Promise<void> {
    return this.#sheds.run()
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
      const { layerBytes, spillBytes } = state.space
      for (let at = from; at < to;) {
        const isWhole = bytes === undefined || to - at <= layerBytes
        const until = isWhole ? to : at - (at % layerBytes) + layerBytes
        const part = bytes?.subarray(at - start, until - start)
        const tableBytes = (region.active?.memoryBytes ?? 0) + (part?.length ?? 0)
        if (tableBytes > tableShareMax * layerBytes) this.#spillInBackground(region)
        if (state.put(region, at, until, part).memoryBytes >= spillBytes) this.#spillInBackground(region)
        at = until
      }
    })
    state.env.buffer.relieve()
  }

  /** One flush runs at a time, and the next serves all who asked meanwhile. */
  flush(): Promise<void> {
    return this.#flushes.run()
  }

  async #flush(): Promise<void> {
    const { space, env, signal } = this.#state
    if (space.isExhausted && (await this.#flushTrims())) return
    const attempt = (): Promise<void> =>
      this.#commitDirty().catch(async (error: unknown) => {
        if (!isFull(error) || !(await this.#flushTrims())) throw error
      })
    await env.shortage.retry(attempt, signal)
  }

  /** Flushes without a spill, because that may need space. Returns false if any data is unflushed. */
  async #flushTrims(): Promise<boolean> {
    const { buffered, log, env, signal } = this.#state
    throwIfAborted(signal)
    const regions = [...buffered].filter(({ tables }) => tables.some(isDirty)).sort(byNumber)
    const parts = regions.map(({ tables }) => unflushedOf(tables))
    if (regions.length === 0 || !parts.every(({ extents }) => extents.every(isTrim))) return false
    // Only the layer of an active table can cover the new record.
    for (const region of regions) region.active ??= new MemoryTable()
    try {
      if (log.size <= 2 * env.tuning.logRecords) return await this.#append(regions, parts).then(() => true)
    } catch (error) {
      if (!isFull(error)) throw error
    }
    // A quota refuses even the smallest new object, but it lets objects shrink.
    for (const [at, region] of regions.entries()) {
      const part = parts[at] as Unflushed
      const erase = (): Promise<void> => region.spilling.run(() => this.#merges.erase(region, unionOf(part.extents)))
      await env.shortage.afterHolds(erase, signal)
      part.markDurable()
    }
    return true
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
    const parts = logged.sort(byNumber).map(({ active }) => (active as MemoryTable).unflushed())
    if (logged.length > 0) work.push(this.#append(logged, parts))
    await settleAll(work)
  }

  async #append(regions: readonly Region[], parts: readonly Unflushed[]): Promise<void> {
    const state = this.#state
    const extents = parts.flatMap((part) => part.extents)
    const layout = layoutOf(extents)
    const sequence = state.nextSequence()
    const key = state.newKey({ region: undefined, sequence })
    const record: LogRecord = { key, size: layout.size, sequence, uncovered: new Set(regions), isCommitted: false }
    state.log.add(record)
    try {
      await this.#fence.commit({
        puts: [{ key, size: layout.size, body: () => objectBytes(layout, extents, state.env.sum) }],
        freesSpace: extents.every(isTrim),
        applied: () => {
          record.isCommitted = true
          for (const part of parts) part.markDurable()
        },
      })
    } finally {
      if (!record.isCommitted) state.log.delete(record)
    }
    state.space.noteChange(layout.size)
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
    const request = ++region.spillRequests
    const spillAll = async (): Promise<void> => {
      while (last !== undefined && region.frozen.includes(last)) {
        if (region.refusal !== undefined && request <= region.refusal.requests) throw region.refusal.error
        const requests = region.spillRequests
        await this.#spillOldest(region).catch((error: unknown) => {
          if (isFull(error)) region.refusal = { error, requests }
          throw error
        })
      }
      throwIfAborted(this.#state.signal)
    }
    return this.#state.env.buffer.track(region.spilling.run(spillAll))
  }

  async #spillOldest(region: Region): Promise<void> {
    const { space, env, signal } = this.#state
    await space.refreshIfStale()
    // This wait slows writers down to the speed of merges. A merge that fails must not stop them.
    if (this.#merges.isOverdue(region)) await this.#merges.compact(region, wasteFactors.busy).catch(() => undefined)
    // Trims behind a backlog would otherwise free space only after each refusal.
    if (space.isExhausted && region.frozen.length > 1 && region.hasTrims)
      await this.#merges.free(region, env.tuning.spillBytes, space.isQuotaNearer).catch(() => undefined)
    const attempt = async (): Promise<void> => {
      throwIfAborted(signal)
      try {
        await this.#commitLayer(region, region.frozen[0] as FrozenTable)
      } catch (error) {
        if (!isFull(error) || region.trimsGoFirst || !region.hasTrims) throw error
        region.trimsGoFirst = true
        await attempt()
      }
    }
    // Trims become durable without a spill, so only data is worth a wait for other clients.
    await env.shortage.retry(attempt, signal, !region.tables.every(({ extents }) => extents.every(isTrim)))
    this.#onCommit(region)
  }

  #commitLayer(region: Region, { table, sequence }: FrozenTable): Promise<void> {
    const state = this.#state
    const later = region.trimsGoFirst ? region.tables.slice(0, -1).flatMap(({ trims }) => trims) : []
    const extents = later.length === 0 ? table.extents : withTrims(table.extents, unionOf(later))
    const layout =
      state.space.isExhausted || region.trimsGoFirst ? layoutOf(extents) : state.layerLayout(layoutOf(extents))
    const layer: Layer = { key: state.newKey({ region: region.number, sequence }), size: layout.size, sequence }
    const put = { ...layer, body: () => objectBytes(layout, extents, state.env.sum) }
    const applied = (): void => {
      state.replaceLayers(region, [], [layer])
      state.spilled(region, sequence)
      region.liveBytes = Math.max(region.liveBytes, layout.size - layout.dataStart)
    }
    if (extents.every(isTrim)) return this.#trimBatches.commit(put, applied)
    const isCovered = (record: LogRecord): boolean =>
      record.sequence < sequence && record.uncovered.size === 1 && record.uncovered.has(region)
    const freesSpace =
      (state.space.isExhausted || region.trimsGoFirst) && layout.size < totalSize([...state.log].filter(isCovered))
    if (freesSpace)
      return state.space.write(layout.size, () => this.#fence.commit({ puts: [put], freesSpace, applied }))
    return state.space.grow(layout.size, () => this.#batches.commit(put, applied))
  }
}
