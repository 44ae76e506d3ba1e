/** Sequences of records in scratch files. Each holds one block in memory. */

import { equalBytes, getU32, putU32 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { Scratch } from '../../ports/archive/scratch.ts'
import type { KvEntry } from '../../ports/kv.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import type { ArchiveEnv, Batches } from '../types.ts'

const blockBytes: number = 512 * 1024
/** The lengths of key and value, as in the pieces of a backup. */
export const headBytes = 8
const sumBytes = 8
export const batchRecords = 1024

/** The scratch files of one image. Their checksums keep a failing disk's damage out of the point. */
export class SpoolFiles {
  readonly #hasher: ArchiveEnv['hasher']
  readonly #scratch: Scratch
  readonly #signal: AbortSignal
  readonly #prefix: string
  #count = 0

  constructor(hasher: ArchiveEnv['hasher'], scratch: Scratch, signal: AbortSignal, prefix = 'image-') {
    this.#prefix = prefix
    this.#hasher = hasher
    this.#scratch = scratch
    this.#signal = signal
  }

  async write(block: Uint8Array): Promise<string> {
    throwIfAborted(this.#signal)
    const name = `${this.#prefix}${this.#count++}`
    await this.#scratch.write(name, [this.#sumOf(block), block])
    return name
  }

  async read(name: string): Promise<Uint8Array> {
    throwIfAborted(this.#signal)
    const file = await this.#scratch.read(name)
    if (file === undefined || !equalBytes(file.subarray(0, sumBytes), this.#sumOf(file.subarray(sumBytes)))) {
      throw new StoreError('CORRUPT', `the archive's scratch file ${name} is missing or damaged: check its disk`)
    }
    return file.subarray(sumBytes)
  }

  /** By default, removes the files of all images, including those that a crash has left. */
  async remove(names?: readonly string[]): Promise<void> {
    for (const name of names ?? (await this.#scratch.list(this.#prefix))) await this.#scratch.remove(name)
  }

  #sumOf(block: Uint8Array): Uint8Array {
    const sum = new Uint8Array(sumBytes)
    this.#hasher.sumInto(block, sum, 0)
    return sum
  }
}

/** Can be read any number of times after the last `add`. */
export class Spool implements Batches<KvEntry> {
  readonly #files: SpoolFiles
  readonly #names: string[] = []
  #block = new Uint8Array(0)
  #length = 0

  constructor(files: SpoolFiles) {
    this.#files = files
  }

  static async of(files: SpoolFiles, batches: Batches<KvEntry>): Promise<Spool> {
    const spool = new Spool(files)
    for await (const batch of batches) await spool.add(batch)
    return spool
  }

  async add(records: readonly KvEntry[]): Promise<void> {
    for (const { key, value } of records) {
      const bytes = headBytes + key.length + value.length
      if (this.#length + bytes > this.#block.length) await this.#makeRoom(bytes)
      const at = this.#length
      putU32(this.#block, at, key.length)
      putU32(this.#block, at + 4, value.length)
      this.#block.set(key, at + headBytes)
      this.#block.set(value, at + headBytes + key.length)
      this.#length += bytes
    }
  }

  /** Adds whole records of a backup's piece. */
  async addEncoded(records: Uint8Array): Promise<void> {
    if (this.#length + records.length > this.#block.length) await this.#makeRoom(records.length)
    this.#block.set(records, this.#length)
    this.#length += records.length
  }

  remove(): Promise<void> {
    return this.#files.remove(this.#names)
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<KvEntry[]> {
    for (const name of this.#names) yield* batchesOf(await this.#files.read(name))
    yield* batchesOf(this.#block.subarray(0, this.#length))
  }

  /** The first block grows, because most kinds of records fill only a small part of it. */
  async #makeRoom(bytes: number): Promise<void> {
    const used = this.#block.subarray(0, this.#length)
    const needed = used.length + bytes
    this.#block = new Uint8Array(Math.max(bytes, Math.min(blockBytes, 4 * needed)))
    if (needed <= this.#block.length) return this.#block.set(used)
    this.#length = 0
    this.#names.push(await this.#files.write(used))
  }
}

function* batchesOf(block: Uint8Array): Generator<KvEntry[]> {
  const { buffer, byteOffset } = block
  for (let at = 0; at < block.length;) {
    const batch: KvEntry[] = []
    while (at < block.length && batch.length < batchRecords) {
      const key = new Uint8Array(buffer, byteOffset + at + headBytes, getU32(block, at))
      const value = new Uint8Array(buffer, byteOffset + at + headBytes + key.length, getU32(block, at + 4))
      batch.push({ key, value })
      at += headBytes + key.length + value.length
    }
    yield batch
  }
}
