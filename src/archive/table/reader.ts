/** Looks up and scans the sorted runs of tables, with bounded memory. */

import { equalBytes } from '../../base/bytes.ts'
import { decodeStored } from '../../core/archive/records.ts'
import {
  type Block,
  blockBytesMax,
  blockEntries,
  lowerBound,
  runIndex,
  type Segment,
  segmentIndex,
  tombstone,
} from '../../core/archive/table-format.ts'
import type { KvEntry, KvRange } from '../../ports/kv.ts'
import { readAhead } from '../store/read-ahead.ts'
import type { Batches, FileRef, Table, TableRef } from '../types.ts'
import { overlay, withoutTombstones } from './merge.ts'
import { Recent } from './recent.ts'
import type { TableFiles } from './table-files.ts'

type Range = Pick<KvRange, 'gte' | 'lt'>
type Bounded = Segment | Block

const lastKeyOf = (item: Bounded): Uint8Array => item.lastKey
const keyOf = (entry: KvEntry): Uint8Array => entry.key

function overlapping<Item extends Bounded>(items: readonly Item[], { gte, lt }: Range): Item[] {
  return items.slice(gte && lowerBound(items, lastKeyOf, gte), lt && lowerBound(items, lastKeyOf, lt) + 1)
}

export class TableReader {
  readonly files: TableFiles
  readonly #runs = new Recent<readonly Segment[]>(64)
  readonly #segments = new Recent<readonly Block[]>(128)
  readonly #blocks = new Recent<readonly KvEntry[]>(48)

  constructor(files: TableFiles) {
    this.files = files
  }

  table(ref: TableRef): Table {
    return {
      get: (key) => this.#get(ref, key),
      scan: (range) => withoutTombstones(overlay(ref.map((run) => this.scanRun(run, range)))),
    }
  }

  /** The run's index and its segments. */
  async filesOf(run: FileRef): Promise<FileRef[]> {
    return [run, ...(await this.#segmentsOf(run)).map((segment) => segment.file)]
  }

  /** Includes tombstones. */
  async *scanRun(run: FileRef, range: Range = {}): Batches<KvEntry> {
    const { gte, lt } = range
    const segments = overlapping(await this.#segmentsOf(run), range)
    for (const segment of segments) {
      const isPartly =
        (gte !== undefined && segment === segments[0]) || (lt !== undefined && segment === segments.at(-1))
      if (!isPartly) {
        yield* this.#scanSegment(segment)
        continue
      }
      for (const block of overlapping(await this.#blocksOf(segment), range)) {
        const entries = await this.#entriesOf(segment, block)
        yield entries.slice(gte && lowerBound(entries, keyOf, gte), lt && lowerBound(entries, keyOf, lt))
      }
    }
  }

  async *#scanSegment({ file, indexOffset }: Segment): Batches<KvEntry> {
    const plain = await this.files.whole(file)
    const blocks = decodeStored(segmentIndex, plain.subarray(indexOffset))
    const expanded = readAhead(blocks, 4, ({ offset, length }) => this.#expand(plain.subarray(offset, offset + length)))
    for await (const block of expanded) yield decodeStored(blockEntries, block)
  }

  async #get(ref: TableRef, key: Uint8Array): Promise<Uint8Array | undefined> {
    for (const run of ref.toReversed()) {
      const segments = await this.#segmentsOf(run)
      const segment = segments[lowerBound(segments, lastKeyOf, key)]
      if (segment === undefined) continue
      const blocks = await this.#blocksOf(segment)
      const block = blocks[lowerBound(blocks, lastKeyOf, key)]
      if (block === undefined) continue
      const entries = await this.#entriesOf(segment, block)
      const entry = entries[lowerBound(entries, keyOf, key)]
      if (entry !== undefined && equalBytes(entry.key, key)) return entry.value === tombstone ? undefined : entry.value
    }
    return undefined
  }

  #segmentsOf(run: FileRef): Promise<readonly Segment[]> {
    return this.#runs.get(run.name, async () => decodeStored(runIndex, await this.files.whole(run)))
  }

  #blocksOf({ file, indexOffset: offset }: Segment): Promise<readonly Block[]> {
    return this.#segments.get(file.name, async () =>
      decodeStored(segmentIndex, await this.files.range(file, { offset, length: file.bytes - offset })),
    )
  }

  #entriesOf({ file }: Segment, block: Block): Promise<readonly KvEntry[]> {
    return this.#blocks.get(`${file.name}:${block.offset}`, async () =>
      decodeStored(blockEntries, await this.#expand(await this.files.range(file, block))),
    )
  }

  #expand(compressed: Uint8Array): Promise<Uint8Array> {
    return this.files.store.env.compressor.expand(compressed, blockBytesMax)
  }
}
