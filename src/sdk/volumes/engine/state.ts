/** What an open volume knows: its regions and its log. Apart from the memory tables, all of it comes from one listing. */

import type { Layout } from '../../../core/volume/format.ts'
import type { Head } from '../../../core/volume/records.ts'
import { type DataName, parseDataKey, volumeKeys } from '../../../core/volume/keys.ts'
import { MemoryTable } from '../../../core/volume/memory-table.ts'
import { withPageSums } from '../../../core/volume/page-sums.ts'
import type { ByteBudget } from '../../call/byte-budget.ts'
import type { CacheEnv } from '../cache/layer-data.ts'
import { ReadAhead } from '../cache/read-ahead.ts'
import { totalSize } from '../fence.ts'
import { randomToken } from '../heads.ts'
import type { DataObject, VolumeEnv } from '../object-port.ts'
import { type IndexCache, type Layer, LayerReader } from './layers.ts'
import { Region } from './region.ts'
import type { Shortage } from './shortage.ts'
import { copyFor, recycleSlabs } from './slabs.ts'
import { Space } from './space.ts'
import type { WriteBuffer } from './write-buffer.ts'

/** What the volumes of one client share. */
export interface EngineEnv extends VolumeEnv, CacheEnv {
  readonly buffer: WriteBuffer
  readonly cache: IndexCache
  readonly shortage: Shortage
  /** The data that merges hold while they compute its page checksums. */
  readonly mergeMemory: ByteBudget
}

/** The writes of one flush. */
export interface LogRecord {
  /** The key and the size change when a trim is applied to the record. */
  key: string
  size: number
  readonly sequence: number
  /** The regions whose part of it is in no committed layer yet. The record may be deleted once there is none. */
  readonly uncovered: Set<Region>
  isCommitted: boolean
}

export class VolumeState {
  readonly env: EngineEnv
  readonly name: string
  readonly regionBytes: number
  /** Aborts when the volume fails or is closed. */
  readonly signal: AbortSignal
  readonly reader: LayerReader
  readonly readAhead: ReadAhead
  readonly space: Space
  readonly regions: Map<number, Region> = new Map()
  /** The regions that have a memory table. */
  readonly buffered: Set<Region> = new Set()
  /** From the oldest. It includes a record that is being committed. */
  readonly log: Set<LogRecord> = new Set()
  /** The memory of its tables. */
  memoryBytes = 0
  /** The cluster version at the attach allows page checksums. */
  writesPageSums = false
  #sequence = 0

  constructor(env: EngineEnv, name: string, { regionBytes, replicas }: Head, signal: AbortSignal) {
    this.env = env
    this.name = name
    this.regionBytes = regionBytes
    this.signal = signal
    this.reader = new LayerReader(env.objects, env.cache, signal)
    this.readAhead = new ReadAhead(env.dataCache, env.tuning.readAheadBytes)
    const storedBytes = (): number => [...this.regions.values()].reduce((sum, region) => sum + region.storedBytes, 0)
    this.space = new Space(env, { name, replicas, signal, storedBytes })
  }

  /** Takes the layers and log records from a listing. The records must be replayed next. */
  load(listing: readonly DataObject[]): void {
    const named = listing.map(({ key, size }) => ({ key, size, ...parseDataKey(key) }))
    for (const { key, size, region: number, sequence } of named.sort((a, b) => a.sequence - b.sequence)) {
      this.#sequence = sequence
      if (number === undefined) this.log.add({ key, size, sequence, uncovered: new Set(), isCommitted: true })
      else {
        const region = this.region(number)
        region.liveBytes = region.layers.length === 0 ? size : 0
        region.layers = [...region.layers, { key, size, sequence }]
      }
    }
  }

  region(number: number): Region {
    const known = this.regions.get(number)
    if (known !== undefined) return known
    const region = new Region(number)
    this.regions.set(number, region)
    return region
  }

  /** Calls `visit` for the part of a range in each region. */
  split(start: number, end: number, visit: (region: number, from: number, to: number) => void): void {
    for (let from = start; from < end;) {
      const number = Math.floor(from / this.regionBytes)
      const to = Math.min(end, (number + 1) * this.regionBytes)
      visit(number, from, to)
      from = to
    }
  }

  /** Adds a copy of a write, or a trim without `bytes`, to the region's active table. */
  put(region: Region, start: number, end: number, bytes: Uint8Array | undefined): MemoryTable {
    this.readAhead.invalidate(start, end)
    const table = (region.active ??= new MemoryTable())
    this.buffered.add(region)
    let added = 0
    let at = start
    if (bytes === undefined) added = table.put(start, end, undefined)
    else for (const part of copyFor(table, bytes)) added += table.put(at, (at += part.length), part)
    this.memoryBytes += added
    this.env.buffer.count(added, 0)
    return table
  }

  /** Adds page checksums to the layout of a new layer. Those of an oversized layer would be too many to load at once. */
  layerLayout(layout: Layout): Layout {
    const hasSums = this.writesPageSums && layout.size <= this.space.stepBytesMax
    return hasSums ? withPageSums(layout, this.env.tuning.pageBytes) : layout
  }

  nextSequence(): number {
    return ++this.#sequence
  }

  newKey(name: DataName): string {
    return volumeKeys.data(this.name, name, randomToken(this.env))
  }

  /** The log is this many times its limit. */
  logFill(records: readonly LogRecord[] = [...this.log]): number {
    return Math.max(records.length / this.env.tuning.logRecords, totalSize(records) / this.space.logBytes)
  }

  /** Replaces the `inputs` of a committed merge or delete. Each output takes the place that its sequence gives it. */
  replaceLayers(region: Region, inputs: readonly Layer[], outputs: readonly Layer[]): void {
    const layers = region.layers.filter((layer) => !inputs.includes(layer))
    region.layers = [...layers, ...outputs].sort((a, b) => a.sequence - b.sequence)
    for (const layer of inputs) this.env.cache.retire(layer)
    if (this.signal.aborted) for (const output of outputs) this.env.cache.retire(output)
  }

  /** Frees the region's frozen tables up to `sequence`, which a committed layer now holds. */
  spilled(region: Region, sequence: number): void {
    while (region.frozen[0] !== undefined && region.frozen[0].sequence <= sequence) {
      const { memoryBytes, trimmedBytes } = region.frozen[0].table
      recycleSlabs(region.frozen[0].table)
      region.frozen.shift()
      region.trimmedBytes += trimmedBytes
      region.liveBytes = Math.max(0, region.liveBytes - trimmedBytes)
      this.memoryBytes -= memoryBytes
      this.env.buffer.count(0, -memoryBytes)
    }
    region.isChanged = true
    if (region.frozen.length === 0 && region.active === undefined) {
      this.buffered.delete(region)
      region.trimsGoFirst = false
    }
    for (const record of this.log) if (record.sequence < sequence) record.uncovered.delete(region)
  }

  /** Returns all memory. Call it after the signal has aborted. */
  release(): void {
    this.readAhead.invalidate()
    for (const region of this.regions.values()) {
      for (const layer of region.layers) this.env.cache.retire(layer)
      for (const { table } of region.frozen.splice(0)) this.env.buffer.count(0, -table.memoryBytes)
      this.env.buffer.count(-(region.active?.memoryBytes ?? 0), 0)
      region.active = undefined
    }
    this.buffered.clear()
  }
}
