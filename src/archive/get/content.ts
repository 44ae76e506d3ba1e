/** Reads the stored bytes of a point's versions. */

import type { PageChunk } from '../../core/meta/schema/records.ts'
import type { RingKey } from '../../meta/keys/ring.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Archive, ArchiveEnv, Batches, Point, Table } from '../types.ts'
import { type Chunked, failRead, Manifests, ringKeysOf } from './manifests.ts'

/** Bounds the read-ahead of each stream. */
const readBytes: number = 2 * limits.chunkBytesDefault

export interface OpenPoint {
  readonly archive: Archive
  readonly table: Table
  /** The point itself, and then those that may have an intact copy of a chunk. */
  readonly points: readonly Point[]
  readonly onRead: (bytes: number) => Promise<void>
}

/** What the archive cannot supply is DATA_LOST, and concerns only one version. */
export class PointContent extends Manifests {
  readonly #point: OpenPoint

  private constructor(point: OpenPoint, ringKeys: readonly RingKey[]) {
    super(point.table, ringKeys)
    this.#point = point
  }

  static async open({ crypto }: Pick<ArchiveEnv, 'crypto'>, point: OpenPoint): Promise<PointContent> {
    return new PointContent(point, await ringKeysOf(crypto, point.table, point.archive.masterKeys()))
  }

  /** Of a single put or of a part. */
  async *bytes(content: Chunked, firstPage?: readonly PageChunk[]): AsyncGenerator<Uint8Array> {
    for (let page = 0; page * limits.pageChunksMax < content.chunks; page++) {
      const chunks = page === 0 && firstPage ? firstPage : await this.page(content, page)
      const step = Math.ceil(readBytes / Math.max(...chunks.map(({ length }) => length)))
      for (let at = 0; at < chunks.length; at += step) yield* this.#read(chunks.slice(at, at + step))
    }
  }

  async *#read(chunks: readonly PageChunk[]): AsyncGenerator<Uint8Array> {
    const { archive, points, onRead } = this.#point
    try {
      for await (const batch of archive.readChunks(points, oneBatch(chunks))) {
        for (const read of batch) {
          if ('error' in read) throw new StoreError('DATA_LOST', read.error.message)
          await onRead(read.bytes.length)
          yield read.bytes
        }
      }
    } catch (error) {
      failRead(error)
    }
  }
}

async function* oneBatch<T>(items: readonly T[]): Batches<T> {
  yield items
}
