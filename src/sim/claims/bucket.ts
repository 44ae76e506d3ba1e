/** The judge's own bucket, and a model of what it held at each time. Calls must not overlap. */

import { stripeCuts } from '../../core/object/stripe-cuts.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { type Facts, Model } from '../archive/model.ts'
import { contentsOf, contentTypeOf, outageCodes } from '../undo/past.ts'
import type { Seeded } from '../world/seed.ts'
import type { Testbed } from './testbed.ts'
import { hasWrittenStripe } from './written.ts'

export const folders: readonly string[] = ['a/', 'b/', 'c/', 'd/', 'e/']
/** Enough for a `MASS_DELETE` of the whole bucket. */
const keys = folders.flatMap((folder) => Array.from({ length: 13 }, (_, at) => `${folder}${at}`))
/** Under an erasure coding policy, these are large enough for their writer to encode them. */
const largeKeys = folders.map((folder) => `${folder}0`)
const largeBytes = stripeCuts.objectBytesMin + 100_000

/** A full or failing cluster may refuse a change. */
function unlessRefused(error: unknown): void {
  if (!isStoreError(error) || ![...outageCodes, 'NO_SPACE', 'NO_PLACEMENT'].includes(error.code)) throw error
}

export class JudgedBucket {
  readonly name: string
  /** It has the policy 4+2, without a delay. */
  readonly isCoded: boolean
  readonly #objectBytes: number
  readonly #testbed: Testbed
  readonly #random: Seeded
  readonly #model: Model
  /** Random bytes are slow to make, so the objects differ only in their length and their first bytes. */
  readonly #filler: Uint8Array

  constructor(testbed: Testbed, random: Seeded, name: string, objectBytes: number, isCoded = false) {
    this.name = name
    this.isCoded = isCoded
    this.#objectBytes = objectBytes
    this.#testbed = testbed
    this.#random = random
    this.#model = new Model(() => testbed.nowMs())
    this.#filler = random.bytes(isCoded ? largeBytes : objectBytes)
  }

  async create(): Promise<void> {
    for (const name of [this.name, `${this.name}-other`]) await this.#testbed.store.buckets.create(name)
    if (this.isCoded) await this.#testbed.store.erasure.set(this.name, '4+2', { afterMs: 0 })
    for (const key of keys) await this.put(key)
  }

  #isLarge(key: string): boolean {
    return this.isCoded && largeKeys.includes(key)
  }

  /** The objects of these keys have no more bytes together. */
  bytesAtMost(some: readonly string[]): number {
    return some.reduce((sum, key) => sum + (this.#isLarge(key) ? largeBytes : this.#objectBytes), 0)
  }

  /** Puts a large object. True if its writer has encoded it. */
  async putLarge(): Promise<boolean> {
    const key = this.#random.pick(largeKeys)
    await this.put(key)
    return await this.#testbed.store.stat(this.name, key).then(hasWrittenStripe, (error: unknown) => {
      if (!isStoreError(error) || error.code !== 'NOT_FOUND') unlessRefused(error)
      return false
    })
  }

  async put(key: string): Promise<void> {
    const random = this.#random
    const length = random.chance(0.1) ? 100 : Math.floor(random.between(0.5, 1) * this.#objectBytes)
    const bytes = this.#filler.slice(0, this.#isLarge(key) ? largeBytes - random.below(100_000) : length)
    bytes.set(random.bytes(8))
    const contentType = contentTypeOf(bytes)
    const put = (): Promise<unknown> => this.#testbed.store.put(this.name, key, bytes, { contentType })
    await this.#model.change({ [key]: contentType }, put).catch(unlessRefused)
  }

  async remove(removed: readonly string[]): Promise<void> {
    const remove = async (): Promise<void> => {
      const targets = removed.map((key) => ({ key }))
      const failure = (await this.#testbed.store.remove(this.name, targets)).find(isStoreError)
      if (failure !== undefined) throw failure
    }
    await this.#model.change(Object.fromEntries(removed.map((key) => [key, undefined])), remove).catch(unlessRefused)
  }

  /** Takes the space of this many objects in another bucket, and deletes them again. */
  async writeElsewhere(count: number): Promise<void> {
    const [{ store }, other] = [this.#testbed, `${this.name}-other`]
    const targets = keys.slice(0, count).map((key) => ({ key }))
    const bytes = this.#filler.subarray(0, this.#objectBytes)
    for (const { key } of targets) await store.put(other, key, bytes).catch(unlessRefused)
    await store.remove(other, targets).catch(unlessRefused)
  }

  /** Ordinary use. It also puts back what a failed revert has left out. */
  async work(changes: number): Promise<void> {
    const present = await this.list()
    for (const key of keys) if (present[key] === undefined) await this.put(key)
    for (let left = changes; left > 0; left--) await this.put(this.#random.pick(keys))
    await this.remove([this.#random.pick(keys)])
  }

  /** The content that the listing names for each key. */
  async list(): Promise<Facts> {
    const listed: Facts = {}
    for await (const { key, contentType } of this.#testbed.store.list(this.name)) listed[key] = contentType
    return listed
  }

  /** The content of each key, by its bytes. */
  async read(store: Store = this.#testbed.store): Promise<Facts> {
    return Object.fromEntries(await contentsOf(store, this.name))
  }

  /** The first difference. Each change that was acknowledged by `sinceMs` must be there, and later ones may be. */
  compare(found: Facts, sinceMs: number = this.#testbed.nowMs()): string | undefined {
    return this.#model.compare(sinceMs, found, this.#testbed.nowMs() + 1)
  }

  /** Tells the model of a command that leads to `facts`. If it rejects, each key may or may not have changed. */
  change<T>(facts: Facts, command: () => Promise<T>): Promise<T> {
    return this.#model.change(Object.fromEntries(keys.map((key) => [key, facts[key]])), command)
  }

  /** Continues from what a restore or a failed revert has left. */
  async accept(): Promise<void> {
    await this.change(await this.list(), async () => {})
  }
}
