/**
 * A simulated client of a bucket with an erasure coding policy. It uses the real SDK to put plain and multipart
 * objects, to overwrite, copy and delete them, and to read them whole and in ranges. Every byte read is compared.
 * It encodes bodies from a block and a half, and leaves the smaller parts to the converter.
 */

import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { isStoreError, type StoreError } from '../../model/errors.ts'
import type { Scheme } from '../../model/erasure/scheme.ts'
import type { Store } from '../../sdk/api/types.ts'
import { chunkBytes, StoreWorker, type StoreWorkerOptions } from '../clients/store-worker.ts'

export const codedBucket = 'coded'
export const stripeBytesMin = 100_000

async function* streamOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
}

/** An object's bytes. Undefined: the key is absent. */
type Content = Uint8Array | undefined

/** A key that only one client writes. It outlives the client's process. */
export class Slot {
  readonly bucket: string
  readonly key: string
  /** What the last acknowledged write stored. Several if it copied a key whose content was uncertain. */
  acked: readonly Content[] = [undefined]
  /** Writes without an answer, which may take effect at any later time. */
  readonly open = new Set<readonly Content[]>()

  constructor(bucket: string, key: string) {
    this.bucket = bucket
    this.key = key
  }

  get possible(): Content[] {
    return [...this.acked, ...[...this.open].flat()]
  }
}

export interface StripeClientOptions extends StoreWorkerOptions {
  readonly scheme: Scheme
  readonly slots: readonly Slot[]
  /** It mostly puts, and only bodies that it can encode. */
  readonly isWriter: boolean
  /** How often this process has used the erasure kernel. */
  readonly decodes: () => number
  readonly onDegradedRead: () => void
}

export class StripeClient extends StoreWorker<StripeClientOptions> {
  isPutting = false

  get sdk(): Store {
    return this.store
  }

  async run(): Promise<void> {
    const { random, slots, isWriter } = this.options
    while (!this.stopped) {
      const slot = random.pick(slots)
      const dice = random.unit()
      const isEmpty = slot.acked.includes(undefined)
      if (slot.bucket !== codedBucket && isEmpty) await (dice < 0.3 ? this.#copy(slot) : this.pause())
      else if (slot.bucket === codedBucket && (isEmpty || dice < (isWriter ? 0.7 : 0.1))) await this.put(slot)
      else if (dice < 0.15) await this.#copy(slot)
      else if (dice < 0.2 || (slot.bucket !== codedBucket && dice < 0.5)) await this.#delete(slot)
      else await this.read(slot, random.chance(0.6))
      await this.pause()
      if (!isWriter) await this.pause()
    }
    await this.store.close()
  }

  /** Returns true if the write was acknowledged. */
  async #write(slot: Slot, contents: readonly Content[], what: string, call: () => Promise<unknown>): Promise<boolean> {
    slot.open.add(contents)
    const result = await this.attempt(`${what} ${slot.key}`, call)
    if (!isStoreError(result)) slot.acked = contents
    if (!isStoreError(result) || result.outcome === 'definite') slot.open.delete(contents)
    return !isStoreError(result)
  }

  /** Stores an object of about one stripe. A plain one has chunks of a block or more, so most are multipart. */
  put(slot: Slot): Promise<boolean> {
    this.isPutting = true
    return this.#put(slot).finally(() => {
      this.isPutting = false
    })
  }

  #put(slot: Slot): Promise<boolean> {
    const { random, scheme, values, copies, isWriter } = this.options
    const replicas = random.chance(0.1) ? random.pick([copies - 1, copies + 1]) : copies
    const bytesOf = (length: number): Uint8Array => values.make(length, chunkBytes).bytes
    const large = (): Uint8Array =>
      bytesOf((scheme.m - 1 + random.below(scheme.k + 1)) * chunkBytes + 1 + random.below(chunkBytes))
    if (random.chance(isWriter ? 0.6 : 0.2)) {
      const bytes = large()
      const body = this.#bodyOf(bytes)
      return this.#write(slot, [bytes], 'put', () => this.store.put(slot.bucket, slot.key, body, { replicas }))
    }
    if (isWriter) return this.#upload(slot, [large(), random.chance(0.5) ? large() : bytesOf(3000)], replicas)
    const count = scheme.m + random.below(scheme.k + 1)
    // The three sizes are stored in the index, in the log, and in more than one block.
    const longest = random.pick([3000, 3000, 3000, 24_000, 24_000, 90_000])
    const parts = Array.from({ length: count }, () =>
      bytesOf(random.chance(0.15) ? 16 + random.below(500) : Math.ceil(longest * random.between(0.5, 1))),
    )
    return this.#upload(slot, parts, replicas)
  }

  /** A stream has no known size, and its put cannot start over. */
  #bodyOf(bytes: Uint8Array): Uint8Array | AsyncIterable<Uint8Array> {
    return bytes.length >= stripeBytesMin && this.options.random.chance(0.4) ? streamOf(bytes) : bytes
  }

  async #upload(slot: Slot, parts: readonly Uint8Array[], replicas: number): Promise<boolean> {
    const { uploads } = this.store
    const upload = await this.attempt('create an upload', () => uploads.create(slot.bucket, slot.key))
    if (isStoreError(upload)) return false
    const results = await Promise.all(
      parts.map((bytes, i) =>
        this.attempt('put a part', () => uploads.putPart(upload, i + 1, this.#bodyOf(bytes), { replicas })),
      ),
    )
    const stored = results.flatMap((part) => (isStoreError(part) ? [] : part))
    // Some uploads stay open, with their stripes.
    if (stored.length < parts.length || this.options.random.chance(0.1)) return false
    return this.#write(slot, [concatBytes(parts)], 'complete', () => uploads.complete(upload, stored))
  }

  /** The copy shares the manifest, and so the stripes, of its source. */
  async #copy(to: Slot): Promise<void> {
    const from = this.options.random.pick(this.options.slots.filter((slot) => slot !== to))
    const contents = from.possible.filter((content) => content !== undefined)
    if (contents.length === 0) return
    const name = ({ bucket, key }: Slot): { bucket: string; key: string } => ({ bucket, key })
    await this.#write(to, contents, 'copy to', () => this.store.copy(name(from), name(to)))
  }

  async #delete(slot: Slot): Promise<void> {
    await this.#write(slot, [undefined], 'delete', () => this.store.delete(slot.bucket, slot.key))
  }

  /** Returns false if the read failed, which is legal under faults. */
  async read(slot: Slot, isRange: boolean): Promise<boolean> {
    const { random, decodes, onDegradedRead } = this.options
    const object = await this.attempt(`get ${slot.key}`, () => this.store.get(slot.bucket, slot.key))
    if (isStoreError(object)) return this.#isRightlyAbsent(slot, object)
    const first = isRange ? random.below(object.size) : 0
    const end = isRange ? first + 1 + random.below(object.size - first) : object.size
    const decodesBefore = decodes()
    const bytes = await this.attempt(`read ${slot.key}`, () =>
      (isRange ? object.range(first, end - 1) : object).bytes(),
    )
    if (isStoreError(bytes)) return false
    const isRight = (content: Content): boolean =>
      content?.length === object.size && equalBytes(content.subarray(first, end), bytes)
    if (!slot.possible.some(isRight))
      throw new Error(`get ${slot.key}: bytes ${first} to ${end} are not the stored ones`)
    if (decodes() > decodesBefore) onDegradedRead()
    return true
  }

  #isRightlyAbsent(slot: Slot, error: StoreError): boolean {
    if (error.code !== 'NOT_FOUND') return false
    if (!slot.possible.includes(undefined)) throw new Error(`get ${slot.key}: an acknowledged object is gone`)
    return true
  }
}
