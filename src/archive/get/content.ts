/** Reads the stored bytes, the parts and the data keys of a point's versions. */

import type { Schema } from '../../base/schema.ts'
import { checkBytes, checkOfWrapped } from '../../core/meta/keys/uses.ts'
import { accessDefault, accessRecord } from '../../core/meta/schema/access-records.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type ObjectRecord, type PageChunk, pageRecord } from '../../core/meta/schema/records.ts'
import { groupRecord, type PartRecord, tableRecord, uploadKeys } from '../../core/meta/schema/upload-records.ts'
import { unwrapKey } from '../../core/object/encryption.ts'
import { KeyRing, type RingKey } from '../../meta/keys/ring.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { ImportedObject } from '../../sdk/api/replication/replica-types.ts'
import { recordIn } from '../image/records.ts'
import type { Archive, ArchiveEnv, Batches, Point, Table } from '../types.ts'

/** Bounds the read-ahead of each stream. */
const readBytes: number = 2 * limits.chunkBytesDefault

type Chunked = Pick<ObjectRecord, 'manifest' | 'chunks'>

export interface OpenPoint {
  readonly archive: Archive
  readonly table: Table
  /** The point itself, and then those that may have an intact copy of a chunk. */
  readonly points: readonly Point[]
  readonly onRead: (bytes: number) => Promise<void>
}

/** What the archive cannot supply is DATA_LOST, and concerns only one version. */
export class PointContent {
  readonly table: Table
  readonly #point: OpenPoint
  readonly #keys: readonly RingKey[]

  private constructor(point: OpenPoint, ringKeys: readonly RingKey[]) {
    this.table = point.table
    this.#point = point
    this.#keys = ringKeys
  }

  /** A point that was made during a rotation has the older keys in its own ring. */
  static async open({ crypto }: Pick<ArchiveEnv, 'crypto'>, point: OpenPoint): Promise<PointContent> {
    const access = (await recordIn(point.table, keys.access(), accessRecord)) ?? accessDefault
    const ringKeys = point.archive.masterKeys().flatMap((masterKey) => {
      const ring = new KeyRing({ crypto, masterKey }, { access: () => access })
      return [ring.first ?? [], ring.all()].flat()
    })
    return new PointContent(point, ringKeys)
  }

  async page({ manifest, chunks }: Chunked, page: number): Promise<readonly PageChunk[]> {
    return chunks === 0 ? [] : this.#record(keys.page(manifest, page), pageRecord)
  }

  async *parts({ manifest }: Chunked): AsyncGenerator<PartRecord> {
    for (const { group } of (await this.#record(uploadKeys.table(manifest), tableRecord)).groups) {
      yield* await this.#record(uploadKeys.group(manifest, group), groupRecord)
    }
  }

  /** Of a single put or of a part. */
  async *bytes(content: Chunked, firstPage?: readonly PageChunk[]): AsyncGenerator<Uint8Array> {
    for (let page = 0; page * limits.pageChunksMax < content.chunks; page++) {
      const chunks = page === 0 && firstPage ? firstPage : await this.page(content, page)
      const step = Math.ceil(readBytes / Math.max(...chunks.map(({ length }) => length)))
      for (let at = 0; at < chunks.length; at += step) yield* this.#read(chunks.slice(at, at + step))
    }
  }

  cipherText({ attributes }: ObjectRecord): ImportedObject['cipherText'] {
    const encryption = attributes?.encryption
    if (encryption?.kind !== 'cluster') return encryption
    const check = checkOfWrapped(encryption.data)
    const key = this.#keys.find((one) => one.check === check)
    const data = key && unwrapKey(key.crypto, 'cluster', key.masterKey, encryption.data.subarray(checkBytes))
    if (data === undefined) throw new StoreError('DATA_LOST', `it needs the master key with check value ${check}`)
    return { kind: 'cluster', data }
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

  async #record<T>(key: Uint8Array, schema: Schema<T>): Promise<T> {
    const record = await recordIn(this.table, key, schema).catch(failRead)
    if (record === undefined) throw new StoreError('DATA_LOST', 'the point has no list of its chunks')
    return record
  }
}

async function* oneBatch<T>(items: readonly T[]): Batches<T> {
  yield items
}

/** A store that refuses or does not answer must not make a version count as lost. */
function failRead(cause: unknown): never {
  const { code, message, details } = asStoreError(cause, 'read the archive')
  // The worker then offers the job to the other archivers.
  if (details.reason === 'wrong-key') throw cause
  throw new StoreError(code === 'DATA_LOST' || code === 'CORRUPT' ? 'DATA_LOST' : 'UNAVAILABLE', message, { cause })
}
