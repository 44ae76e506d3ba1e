/**
 * A virtual metadata state with millions of chunks. Replica locations take a few bytes in arrays, and records are
 * generated on read. Writes are stored in an overlay. Every chunk has three replicas, on random nodes in three zones.
 */

import { getU32, getU64, toHex } from '../../src/base/bytes.ts'
import { Prng } from '../../src/base/prng.ts'
import { decode, encode } from '../../src/base/schema.ts'
import { keyParts, keys } from '../../src/core/meta/schema/keys.ts'
import { chunkRecord, diskChunkRecord, type ReplicaRecord } from '../../src/core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../src/model/ids.ts'
import type { Files } from '../../src/ports/files.ts'
import type { Kv, KvEntry, KvFactory, KvOperation, KvRange } from '../../src/ports/kv.ts'
import { stateName } from '../../src/meta/state/machine.ts'
import { bytesOf, keyOf, type Tree, treeDelete, treeGet, treePut, treeScan } from '../../src/sim/world/ordered-map.ts'

const copies = 3
const firstChunk: ChunkId = 1 << 16
export const chunkBytes: number = 4 * 2 ** 20
const alike = {
  length: chunkBytes,
  root: new Uint8Array(8),
  copies,
  references: 1,
  pinned: false,
  commitId: toHex(new Uint8Array(16)),
  committedMs: 0,
  garbageMs: 0,
}
const chunkKeyBytes = 9
const chunkPrefix = 'c'.charCodeAt(0)
const diskPrefix = 'd'.charCodeAt(0)

/** Which disks hold which chunks. Disks have the numbers 1 to `nodes`, disk n is in zone n modulo `zones`. */
export class ChunkImage {
  readonly chunks: number
  /** Three for each chunk. */
  readonly #disks: Uint16Array
  /** Positions of chunks by disk, rising; those of disk n begin at `#starts[n]`. */
  readonly #byDisk: Uint32Array
  readonly #starts: Uint32Array

  constructor(chunks: number, nodes: number, zones: number) {
    this.chunks = chunks
    const random = new Prng(1)
    const inZone = nodes / zones
    this.#disks = new Uint16Array(copies * chunks)
    this.#starts = new Uint32Array(nodes + 2)
    for (let at = 0; at < chunks; at++) {
      const taken: number[] = []
      while (taken.length < copies) {
        const zone = random.below(zones)
        if (taken.includes(zone)) continue
        const disk = 1 + zone + zones * random.below(inZone)
        this.#disks[copies * at + taken.length] = disk
        this.#starts[disk + 1] = (this.#starts[disk + 1] as number) + 1
        taken.push(zone)
      }
    }
    for (let disk = 1; disk <= nodes + 1; disk++) {
      this.#starts[disk] = (this.#starts[disk] as number) + (this.#starts[disk - 1] as number)
    }
    this.#byDisk = new Uint32Array(copies * chunks)
    const next = this.#starts.slice()
    for (const [i, disk] of this.#disks.entries()) {
      const at = next[disk] as number
      this.#byDisk[at] = Math.floor(i / copies)
      next[disk] = at + 1
    }
  }

  get end(): ChunkId {
    return firstChunk + this.chunks
  }

  #disksOf(chunk: ChunkId): readonly DiskNumber[] {
    const at = copies * (chunk - firstChunk)
    return [...this.#disks.subarray(at, at + copies)]
  }

  /** Chunks on the disk from one on, rising. */
  *#chunksOf(disk: DiskNumber, from: ChunkId): Generator<ChunkId> {
    let low = this.#starts[disk] ?? 0
    const end = this.#starts[disk + 1] ?? 0
    for (let high = end; low < high;) {
      const middle = (low + high) >> 1
      if (firstChunk + (this.#byDisk[middle] as number) < from) low = middle + 1
      else high = middle
    }
    for (let at = low; at < end; at++) yield firstChunk + (this.#byDisk[at] as number)
  }

  /** The value of a key that was never written over. */
  value(key: Uint8Array): Uint8Array | undefined {
    if (key[0] !== chunkPrefix || key.length !== chunkKeyBytes) return undefined
    const chunk = getU64(key, 1)
    return chunk >= firstChunk && chunk < this.end ? this.#record(chunk) : undefined
  }

  /** Entries of a range within the chunks, or within those of one disk; other ranges have none. */
  *entries({ gte, lt }: KvRange): Generator<KvEntry> {
    if (gte?.[0] === chunkPrefix) {
      const end = lt?.[0] === chunkPrefix ? Math.min(getU64(lt, 1), this.end) : this.end
      for (let chunk = Math.max(firstChunk, getU64(gte, 1)); chunk < end; chunk++) {
        yield { key: keys.chunk(chunk), value: this.#record(chunk) }
      }
    }
    if (gte?.[0] !== diskPrefix || lt?.[0] !== diskPrefix) return
    const disk = getU32(gte, 1)
    const end = getU32(lt, 1) === disk ? getU64(lt, 5) : this.end
    for (const chunk of this.#chunksOf(disk, getU64(gte, 5))) {
      if (chunk >= end) return
      const value = encode(diskChunkRecord, { copies, replicas: this.#replicas(chunk) })
      yield { key: keys.diskChunk(disk, chunk), value }
    }
  }

  #record(chunk: ChunkId): Uint8Array {
    return encode(chunkRecord, { ...alike, replicas: this.#replicas(chunk) })
  }

  #replicas(chunk: ChunkId): ReplicaRecord[] {
    return this.#disksOf(chunk).map((disk) => ({ disk, generation: 1, state: 'current' }))
  }
}

/** What a machine over an image has beside its store. */
export const noFiles: Files = {
  read: async () => undefined,
  write: async () => undefined,
  overwrite: async () => undefined,
  remove: async () => undefined,
  list: async () => [],
  freeBytes: async () => 2 ** 40,
}

/** A tombstone for a deleted value. */
const deleted = new Uint8Array(0)

/** A store that begins with the image. `wait` passes before a scan gives its first entry. */
export class ImageStore implements KvFactory {
  readonly #image: ChunkImage
  readonly #wait: () => Promise<void>
  #written: Tree

  constructor(image: ChunkImage, wait: () => Promise<void>) {
    this.#image = image
    this.#wait = wait
  }

  /** Stores with other names are empty. The state machine clears them on open, as leftovers of an install. */
  async destroy(name: string): Promise<void> {
    if (name === stateName) this.#written = undefined
  }

  async open(): Promise<Kv> {
    const get = (key: Uint8Array): Uint8Array | undefined => {
      const value = treeGet(this.#written, keyOf(key))
      return value === deleted ? undefined : (value ?? this.#image.value(key))
    }
    const notHere = (): never => {
      throw new Error('nobody takes an image of this state')
    }
    return {
      get: async (key) => get(key),
      getSync: get,
      batch: async (operations) => {
        for (const operation of operations) this.#write(keyOf(operation.key), operation)
      },
      iterate: (range) => this.#scan(range),
      snapshot: notHere,
      flush: async () => undefined,
      close: async () => undefined,
    }
  }

  #write(name: string, operation: KvOperation): void {
    // Only keys that exist in the image need a tombstone.
    const shows = operation.key[0] === chunkPrefix || operation.key[0] === diskPrefix
    if (operation.type === 'put') this.#written = treePut(this.#written, name, operation.value)
    else this.#written = shows ? treePut(this.#written, name, deleted) : treeDelete(this.#written, name)
  }

  /** The chunks that the disk has, as the metadata says now. */
  *chunksOn(disk: DiskNumber): Generator<{ readonly chunk: ChunkId; readonly replicas: readonly ReplicaRecord[] }> {
    const range = { gte: keys.diskChunk(disk, 0), lt: keys.diskChunk(disk + 1, 0) }
    for (const { key, value } of this.#merged(range)) {
      yield { chunk: keyParts.diskChunk(key).chunk, replicas: decode(diskChunkRecord, value).replicas }
    }
  }

  async *#scan(range: KvRange): AsyncGenerator<KvEntry> {
    await this.#wait()
    let left = range.limit ?? Number.POSITIVE_INFINITY
    for (const entry of this.#merged(range)) {
      if (left-- <= 0) return
      yield entry
    }
  }

  /** The overlay takes precedence over the image. */
  *#merged(range: KvRange): Generator<KvEntry> {
    const text = (key: Uint8Array | undefined): string | undefined => (key === undefined ? undefined : keyOf(key))
    const written = treeScan(this.#written, text(range.gte), text(range.lt), false)
    let next = written.next()
    for (const entry of this.#image.entries(range)) {
      const key = keyOf(entry.key)
      for (; next.done !== true && next.value.key < key; next = written.next()) yield* shown(next.value)
      if (next.done === true || next.value.key !== key) yield entry
    }
    for (; next.done !== true; next = written.next()) yield* shown(next.value)
  }
}

function* shown({ key, value }: { key: string; value: Uint8Array }): Generator<KvEntry> {
  if (value !== deleted) yield { key: bytesOf(key), value }
}
