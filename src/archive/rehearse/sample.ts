/** Draws a new random sample of chunks, objects and volumes while a restore reads the records of a point. */

import { getU32 } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { keyParts } from '../../core/meta/schema/keys.ts'
import { bucketRecord, type PageChunk, rawChunkRecord } from '../../core/meta/schema/records.ts'
import { expiringOfKey, volumeKeys } from '../../core/volume/keys.ts'
import type { ImageHead } from '../../model/archive/points.ts'
import { volumesBucket } from '../../model/names.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { KvEntry } from '../../ports/kv.ts'
import { letterOf } from '../image/prefixes.ts'
import type { Batches } from '../types.ts'

/** A refill spends about as much time on a chunk as on this many bytes. */
const chunkCostBytes = 16 * 1024
/** Neighbours share requests, as in a full restore. Several runs cover old and new data. */
const runs = 8
const drawnMax = 16

function costOf({ chunks, bytes }: Pick<ImageHead, 'chunks' | 'bytes'>): number {
  return bytes + chunks * chunkCostBytes
}

interface Reservoir {
  seen: number
  readonly drawn: KvEntry[]
}

export class Sample {
  /** By id. Each run may exceed its part of the budget by one chunk. */
  readonly chunks: PageChunk[] = []
  readonly objects: Reservoir = { seen: 0, drawn: [] }
  readonly volumeFences: Reservoir = { seen: 0, drawn: [] }
  readonly #buckets = new Map<number, string>()
  readonly #entropy: Pick<Entropy, 'unit'>
  readonly #totalCost: number
  readonly #budgetBytes: number
  #position: number
  #cost = 0

  constructor(entropy: Pick<Entropy, 'unit'>, head: Pick<ImageHead, 'chunks' | 'bytes'>, budgetBytes: number) {
    this.#entropy = entropy
    this.#totalCost = costOf(head)
    this.#budgetBytes = budgetBytes
    this.#position = entropy.unit() * this.#totalCost
  }

  /** How many times longer the refill of all chunks takes than that of `chunks`. */
  get scale(): number {
    return this.#totalCost / Math.max(1, this.#cost)
  }

  bucketOf({ key }: KvEntry): string {
    return this.#buckets.get(getU32(key, 1)) ?? ''
  }

  async *watch(records: Batches<KvEntry>): Batches<KvEntry> {
    for await (const batch of records) {
      for (const record of batch) this.#see(record)
      yield batch
    }
  }

  #see(record: KvEntry): void {
    const { key, value } = record
    const letter = letterOf(key)
    if (letter === 'b') this.#buckets.set(decode(bucketRecord, value).number, keyParts.bucketName(key))
    if (letter === 'c') this.#seeChunk(record)
    if (letter !== 'o') return
    if (this.bucketOf(record) !== volumesBucket) this.#draw(this.objects, record)
    else if (keyParts.objectKey(key).endsWith(volumeKeys.fence('')) && !expiringOfKey(keyParts.objectKey(key)))
      this.#draw(this.volumeFences, record)
  }

  #seeChunk({ key, value }: KvEntry): void {
    const { length, root } = decode(rawChunkRecord, value)
    const cost = costOf({ chunks: 1, bytes: length })
    this.#position += cost
    if (this.#position % (this.#totalCost / runs) >= Math.max(cost, this.#budgetBytes / runs)) return
    this.chunks.push({ id: keyParts.chunk(key), length, root })
    this.#cost += cost
  }

  #draw(reservoir: Reservoir, record: KvEntry): void {
    const at = Math.floor(this.#entropy.unit() * ++reservoir.seen)
    if (reservoir.seen <= drawnMax) reservoir.drawn.splice(at, 0, record)
    else if (at < drawnMax) reservoir.drawn[at] = record
  }
}
