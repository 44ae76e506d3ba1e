/** Reads a chunk from its copies. If none is intact, it joins the intact blocks of all of them. */

import { equalBytes } from '../../base/bytes.ts'
import { decodeChunkRecord } from '../../core/chunk/index-record.ts'
import { chunkIdOfKey } from '../../core/chunk/keyspace.ts'
import { blockSumsOf, firstBadBlock, type Sum, sumsMatchRoot } from '../../core/chunk/sums.ts'
import type { PageChunk } from '../../core/meta/schema/records.ts'
import { blockCount, limits } from '../../model/limits.ts'
import { faultOf } from '../../server/restore/survey.ts'
import { chunkMemory } from '../chunk-memory.ts'
import type { Candidate, Catalog, Copy } from './catalog.ts'
import type { DiskSearch } from './search.ts'

/** What could be read of a chunk. */
export interface Salvaged {
  readonly bytes: Uint8Array
  /** The blocks of `bytes` that are not valid. */
  readonly badBlocks: Set<number>
  /** Why there are any. */
  readonly problem: string
}

export function blockOf(bytes: Uint8Array, block: number): Uint8Array {
  return bytes.subarray(block * limits.blockBytes, (block + 1) * limits.blockBytes)
}

export function matchesRoot(sum: Sum, bytes: Uint8Array, { length, root }: PageChunk): boolean {
  return bytes.length === length && sumsMatchRoot(sum, length, blockSumsOf(sum, bytes), root)
}

export class CopyReader {
  readonly #disks: readonly DiskSearch[]
  readonly #catalog: Catalog
  readonly #sum: Sum

  constructor(disks: readonly DiskSearch[], catalog: Catalog, sum: Sum) {
    this.#disks = disks
    this.#catalog = catalog
    this.#sum = sum
  }

  async read(chunk: PageChunk): Promise<Salvaged> {
    // A failing drive may take seconds for each error, so the others are asked first.
    const rank = (a: Candidate, b: Candidate): number =>
      Number(b.isCurrent) - Number(a.isCurrent) || this.#diskOf(a).failures - this.#diskOf(b).failures
    const copies = this.#catalog.copiesOf(chunk).sort(rank)
    let problem = 'is on none of the disks'
    for (const copy of copies) {
      const read = await this.#bytesOf(copy, 0, chunk.length)
      if (typeof read !== 'string' && matchesRoot(this.#sum, read, chunk)) return whole(read)
      if (copy === copies[0]) problem = this.#problemOf(copy, read)
      if (typeof read !== 'string') chunkMemory.giveBack(read)
      const inline = await this.#inIndex(chunk, copy)
      if (inline !== undefined && matchesRoot(this.#sum, inline, chunk)) return whole(inline)
    }
    const badBlocks = new Set(Array(blockCount(chunk.length)).keys())
    const salvaged = { bytes: chunkMemory.take(chunk.length), badBlocks, problem }
    if (badBlocks.size > 1) await this.#joinBlocks(chunk, copies, salvaged)
    return salvaged
  }

  async #joinBlocks(chunk: PageChunk, copies: readonly Copy[], { bytes, badBlocks }: Salvaged): Promise<void> {
    const blockSums = await this.#blockSumsOf(chunk, copies)
    if (blockSums === undefined) return
    for (const copy of copies) {
      for (const block of badBlocks) {
        const into = blockOf(bytes, block)
        const read = await this.#bytesOf(copy, block * limits.blockBytes, into.length)
        if (typeof read === 'string') continue
        if (firstBadBlock(this.#sum, read, block, blockSums) === undefined) {
          into.set(read)
          badBlocks.delete(block)
        }
        chunkMemory.giveBack(read)
      }
    }
  }

  /** They are read from the log when needed. In the catalog they would take ten times its space. */
  async #blockSumsOf({ length, root }: PageChunk, copies: readonly Copy[]): Promise<Uint8Array | undefined> {
    for (const copy of copies) {
      const contents = await this.#diskOf(copy).recordsAt(copy.extent, copy.group).catch(faultOf)
      for (const { record } of typeof contents === 'string' ? [] : contents) {
        if (record.kind !== 'put' || !equalBytes(record.root, root)) continue
        if (sumsMatchRoot(this.#sum, length, record.blockSums, root)) return record.blockSums
      }
    }
    return undefined
  }

  /** Unverified bytes, or why they cannot be read. */
  async #bytesOf(copy: Copy, skip: number, length: number): Promise<Uint8Array | string> {
    const disk = this.#diskOf(copy)
    try {
      return await disk.extents.with(copy.extent, async (file) => {
        const into = chunkMemory.take(length)
        return (await file.read(into, copy.payload + skip)) === length ? into : `extent ${copy.extent} ends early`
      })
    } catch (error) {
      disk.failures++
      return faultOf(error)
    }
  }

  async #inIndex({ id }: PageChunk, copy: Copy): Promise<Uint8Array | undefined> {
    if (copy.table === 0) return undefined
    const { index, backups } = this.#diskOf(copy).disk
    const writes = await backups.io.run(() => index.writesAt(copy)).catch(faultOf)
    const value =
      typeof writes === 'string' ? undefined : writes.find((one) => chunkIdOfKey(one.key) === id && one.value)?.value
    return value && decodeChunkRecord(id, value, this.#sum)?.inline
  }

  #problemOf(copy: Candidate, read: Uint8Array | string): string {
    const { path } = this.#diskOf(copy).disk.backups
    if (!copy.isCurrent) return `was deleted or quarantined on ${path}`
    return typeof read === 'string' ? `cannot be read on ${path} (${read})` : `is damaged on ${path}`
  }

  #diskOf({ disk }: Copy): DiskSearch {
    return this.#disks[disk] as DiskSearch
  }
}

function whole(bytes: Uint8Array): Salvaged {
  return { bytes, badBlocks: new Set(), problem: '' }
}
