/** Reads an object as verified plain text, from any source of chunks. */

import { type Chunked, Manifests, ringKeysOf } from '../../archive/get/manifests.ts'
import { readAhead } from '../../archive/store/read-ahead.ts'
import type { Table } from '../../archive/types.ts'
import { plainSizeOf } from '../../core/meta/objects/versions.ts'
import type { ObjectRecord, PageChunk } from '../../core/meta/schema/records.ts'
import { BlockDecryptor } from '../../core/object/encryption.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import { discard } from '../../wire/byte-pool.ts'
import { chunkMemory } from '../chunk-memory.ts'
import type { ChunkSource, ExportEnv } from '../types.ts'

/** The next chunk is read while the caller writes this one. */
const chunksAtOnce = 2

/** Overwrites a chunk, which holds whole blocks, with its plain text. */
function decrypted(decryptor: BlockDecryptor, stored: Uint8Array): Uint8Array {
  let length = 0
  for (let at = 0; at < stored.length; at += limits.blockBytes) {
    let plain: Uint8Array
    try {
      plain = decryptor.decrypt(stored.subarray(at, at + limits.blockBytes))
    } catch (cause) {
      throw new StoreError('DATA_LOST', asStoreError(cause, 'decrypt').message, { cause })
    }
    stored.set(plain, length)
    length += plain.length
    discard(plain)
  }
  return stored.subarray(0, length)
}

/** DATA_LOST concerns only the one object. */
export class ObjectReader {
  readonly chunks: ChunkSource
  readonly #env: ExportEnv
  readonly #manifests: Manifests

  private constructor(env: ExportEnv, manifests: Manifests, chunks: ChunkSource) {
    this.chunks = chunks
    this.#env = env
    this.#manifests = manifests
  }

  static async open(
    env: ExportEnv,
    records: Table,
    chunks: ChunkSource,
    masterKeys: readonly Uint8Array[],
  ): Promise<ObjectReader> {
    return new ObjectReader(env, new Manifests(records, await ringKeysOf(env.crypto, records, masterKeys)), chunks)
  }

  /** Of all parts, in order. */
  async *chunksOf(record: ObjectRecord): AsyncGenerator<PageChunk> {
    const puts: AsyncIterable<Chunked> | Chunked[] =
      record.attributes?.parts === undefined ? [record] : this.#manifests.parts(record)
    for await (const put of puts) {
      for (let page = 0; page * limits.pageChunksMax < put.chunks; page++) yield* await this.#manifests.page(put, page)
    }
  }

  /** True if the source lists all its chunks. It reads no data, and ignores encryption. */
  async isAvailable(record: ObjectRecord): Promise<boolean> {
    for await (const chunk of this.chunksOf(record)) if (!(await this.chunks.has(chunk))) return false
    return true
  }

  /** Why the object cannot be decrypted. */
  keyProblem(record: ObjectRecord): string | undefined {
    try {
      this.#dataKeyOf(record)
      return undefined
    } catch (error) {
      return asStoreError(error, 'unwrap the key').message
    }
  }

  /** Each piece is valid until the next is requested. `known`: its chunks, if the caller has listed them already. */
  async *read(record: ObjectRecord, known?: readonly PageChunk[]): AsyncGenerator<Uint8Array> {
    const { crypto, signal } = this.#env
    const size = plainSizeOf(record)
    const dataKey = this.#dataKeyOf(record)
    const decryptor = dataKey && new BlockDecryptor(crypto, dataKey, size, 0)
    let length = 0
    for await (const stored of readAhead(known ?? this.chunksOf(record), chunksAtOnce, (one) =>
      this.chunks.read(one),
    )) {
      throwIfAborted(signal)
      const plain = decryptor === undefined ? stored : decrypted(decryptor, stored)
      length += plain.length
      yield plain
      chunkMemory.giveBack(stored)
    }
    if (length !== size) throw new StoreError('DATA_LOST', `its chunks have ${length} of its ${size} bytes`)
  }

  #dataKeyOf(record: ObjectRecord): Uint8Array | undefined {
    if (record.size === 0) return undefined
    const cipherText = this.#manifests.cipherText(record)
    if (cipherText?.kind !== 'customer') return cipherText?.data
    throw new StoreError(
      'DATA_LOST',
      "it is encrypted with its client's own key (SSE-C), so only a cluster can serve it",
    )
  }
}
