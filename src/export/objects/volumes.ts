/** Reads a volume as the ranges that hold data (docs/formats/volume.md). Chunks whose bytes are all overwritten are not read. */

import { recordIn, volumeText } from '../../archive/image/records.ts'
import type { Table } from '../../archive/types.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type ObjectRecord, objectRecord, type PageChunk } from '../../core/meta/schema/records.ts'
import { cover, ExtentList, firstAfter, overlay, zeros } from '../../core/volume/extents.ts'
import { decodeIndex, headerBytes, indexBytesOf, type Layout } from '../../core/volume/format.ts'
import { type DataName, parseDataKey, volumeKeys } from '../../core/volume/keys.ts'
import { parseFence, parseHead } from '../../core/volume/records.ts'
import { StoreError } from '../../model/errors.ts'
import { chunkMemory } from '../chunk-memory.ts'
import type { ChunkSource } from '../types.ts'
import type { ObjectReader } from './reader.ts'
import { type Bucket, objectsOf, type StoredObject } from './walk.ts'

/** Bytes at an offset of a file. They are valid until the next piece is requested. */
export interface Piece {
  readonly offset: number
  readonly bytes: Uint8Array
}

/** A layer or a log record. */
interface DataObject extends DataName {
  readonly key: string
  readonly record: ObjectRecord
}

/** Reads ranges of one object, and keeps the chunk of the last one. */
class RangeReader {
  readonly count: number
  readonly #source: ChunkSource
  readonly #chunks: readonly PageChunk[]
  readonly #ends: number[] = []
  #held: { readonly index: number; readonly bytes: Uint8Array } | undefined

  private constructor(source: ChunkSource, chunks: readonly PageChunk[]) {
    this.count = chunks.length
    this.#source = source
    this.#chunks = chunks
    for (const { length } of chunks) this.#ends.push((this.#ends.at(-1) ?? 0) + length)
  }

  static async open(reader: ObjectReader, record: ObjectRecord): Promise<RangeReader> {
    const chunks: PageChunk[] = []
    for await (const chunk of reader.chunksOf(record)) chunks.push(chunk)
    return new RangeReader(reader.chunks, chunks)
  }

  startAt(index: number): number {
    return this.#ends[index - 1] ?? 0
  }

  endAt(index: number): number {
    return this.#ends[index] as number
  }

  /** The offsets count from `from`. */
  async *pieces(from: number, to: number): AsyncGenerator<Piece> {
    for (let at = from, index = firstAfter(this, from); at < to; at = this.endAt(index++)) {
      const chunk = this.#chunks[index]
      if (chunk === undefined) throw new StoreError('CORRUPT', 'a layer is shorter than its extents')
      if (this.#held?.index !== index) {
        this.release()
        this.#held = { index, bytes: await this.#source.read(chunk) }
      }
      const start = this.startAt(index)
      yield { offset: at - from, bytes: this.#held.bytes.subarray(at - start, to - start) }
    }
  }

  async first(length: number): Promise<Uint8Array> {
    const out = new Uint8Array(length)
    for await (const { offset, bytes } of this.pieces(0, length)) out.set(bytes, offset)
    return out
  }

  release(): void {
    if (this.#held !== undefined) chunkMemory.giveBack(this.#held.bytes)
    this.#held = undefined
  }
}

interface OpenObject extends Layout {
  readonly sequence: number
  readonly ranges: RangeReader
}

async function openObject(reader: ObjectReader, { key, record, sequence }: DataObject): Promise<OpenObject> {
  const { size } = record
  const ranges = await RangeReader.open(reader, record)
  const indexBytes = indexBytesOf(key, await ranges.first(Math.min(size, headerBytes)), size)
  const layout = decodeIndex(key, await ranges.first(indexBytes), size)
  ranges.release()
  return { ...layout, sequence, ranges }
}

function within(extents: ExtentList, from: number, to: number): ExtentList {
  const out = new ExtentList(firstAfter(extents, to) - firstAfter(extents, from) + 1)
  cover(extents, [from, to], (index, start, end) => out.push(start, end - start, extents.positionAt(index, start)))
  return out
}

/** Each object hides those before it. They are read one after another, so that no chunk is read for each extent. */
async function* regionPieces(objects: readonly OpenObject[], from: number, to: number): AsyncGenerator<Piece> {
  const parts = objects
    .map((object) => ({ ...object, extents: within(object.extents, from, to), visible: [] as number[] }))
    .filter(({ extents }) => extents.count > 0)
  const shown = overlay(parts.map(({ extents }) => extents))
  for (let index = 0; index < shown.count; index++) {
    if (shown.positionAt(index) !== zeros) parts[shown.sourceAt(index)]?.visible.push(index)
  }
  for (const { visible, ranges, dataStart } of parts) {
    for (const index of visible) {
      const position = dataStart + shown.positionAt(index)
      for await (const { offset, bytes } of ranges.pieces(position, position + shown.lengthAt(index))) {
        yield { offset: shown.startAt(index) + offset, bytes }
      }
    }
    ranges.release()
  }
}

/** A volume or a snapshot. Reads reject with DATA_LOST, or with CORRUPT if its records do not fit together. */
export class StoredVolume {
  readonly name: string
  /** 0 if its head is damaged. */
  readonly size: number = 0
  /** Of its layers and log records, which is at least what it holds. */
  readonly storedBytes: number = 0
  /** Its last commit. */
  readonly changed: Pick<ObjectRecord, 'version' | 'modifiedMs'>
  /** False while it is being created or deleted. */
  readonly isReady: boolean = true
  readonly #records: Table
  readonly #bucket: Bucket
  readonly #head: StoredObject
  readonly #fence: ObjectRecord | undefined

  private constructor(records: Table, bucket: Bucket, head: StoredObject, fence: ObjectRecord | undefined) {
    this.name = head.key.slice(0, head.key.indexOf('/'))
    this.changed = fence ?? head.record
    this.#records = records
    this.#bucket = bucket
    this.#head = head
    this.#fence = fence
    try {
      const { size, state } = parseHead(head.key, volumeText(head.record))
      this.size = size
      this.isReady = state === 'ready'
      this.storedBytes = parseFence('', fence === undefined ? '' : volumeText(fence)).bytes
    } catch {
      // `read` reports it.
    }
  }

  /** Undefined unless the object is the head of a volume. */
  static async of(records: Table, bucket: Bucket, head: StoredObject): Promise<StoredVolume | undefined> {
    const [name = ''] = head.key.split('/')
    if (head.key !== volumeKeys.head(name)) return undefined
    const fence = await recordIn(records, keys.object(bucket.number, volumeKeys.fence(name)), objectRecord)
    return new StoredVolume(records, bucket, head, fence)
  }

  /** Its layers and log records, oldest first. */
  async dataObjects(): Promise<DataObject[]> {
    const objects: DataObject[] = []
    for await (const batch of objectsOf(this.#records, this.#bucket, volumeKeys.dataPrefix(this.name))) {
      for (const { key, record } of batch) objects.push({ key, record, ...parseDataKey(key) })
    }
    const fence = parseFence(volumeKeys.fence(this.name), this.#fence === undefined ? '' : volumeText(this.#fence))
    // A missing layer would otherwise read as older data.
    if (objects.length !== fence.objects || objects.reduce((sum, { record }) => sum + record.size, 0) !== fence.bytes) {
      throw new StoreError(
        'CORRUPT',
        `it has ${objects.length} layers and log records, and ${fence.objects} were committed`,
      )
    }
    return objects.sort((a, b) => a.sequence - b.sequence)
  }

  /** The pieces do not overlap, and come in any order. All other bytes are zeros. */
  async *read(reader: ObjectReader): AsyncGenerator<Piece> {
    const { size, regionBytes } = parseHead(this.#head.key, volumeText(this.#head.record))
    const layers = new Map<number, DataObject[]>()
    const log: OpenObject[] = []
    for (const object of await this.dataObjects()) {
      if (object.region === undefined) log.push(await openObject(reader, object))
      else layers.set(object.region, [...(layers.get(object.region) ?? []), object])
    }
    for (let from = 0; from < size; from += regionBytes) {
      const own: OpenObject[] = []
      for (const layer of layers.get(from / regionBytes) ?? []) own.push(await openObject(reader, layer))
      // The newest layer has the writes of the earlier log records, and may have later ones.
      const later = log.filter(({ sequence }) => sequence > (own.at(-1)?.sequence ?? -1))
      yield* regionPieces([...own, ...later], from, Math.min(size, from + regionBytes))
    }
  }
}
