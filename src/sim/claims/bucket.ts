/** The judge's own bucket, and a model of what it held at each time. Calls must not overlap. */

import { isStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { type Facts, Model } from '../archive/model.ts'
import { contentsOf, contentTypeOf, outageCodes } from '../undo/past.ts'
import type { Seeded } from '../world/seed.ts'
import type { Testbed } from './testbed.ts'

export const folders: readonly string[] = ['a/', 'b/', 'c/', 'd/', 'e/']
/** Enough for a `MASS_DELETE` of the whole bucket. */
const keys = folders.flatMap((folder) => Array.from({ length: 13 }, (_, at) => `${folder}${at}`))

/** A full or failing cluster may refuse a change. */
function unlessRefused(error: unknown): void {
  if (!isStoreError(error) || ![...outageCodes, 'NO_SPACE', 'NO_PLACEMENT'].includes(error.code)) throw error
}

export class JudgedBucket {
  readonly name: string
  /** No object is larger. */
  readonly objectBytes: number
  readonly #testbed: Testbed
  readonly #random: Seeded
  readonly #model: Model
  /** Random bytes are slow to make, so the objects differ only in their length and their first bytes. */
  readonly #filler: Uint8Array

  constructor(testbed: Testbed, random: Seeded, name: string, objectBytes: number) {
    this.name = name
    this.objectBytes = objectBytes
    this.#testbed = testbed
    this.#random = random
    this.#model = new Model(() => testbed.nowMs())
    this.#filler = random.bytes(objectBytes)
  }

  async create(): Promise<void> {
    for (const name of [this.name, `${this.name}-other`]) await this.#testbed.store.buckets.create(name)
    for (const key of keys) await this.put(key)
  }

  async put(key: string): Promise<void> {
    const random = this.#random
    const bytes = this.#filler.slice(
      0,
      random.chance(0.1) ? 100 : Math.floor(random.between(0.5, 1) * this.objectBytes),
    )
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
    for (const { key } of targets) await store.put(other, key, this.#filler).catch(unlessRefused)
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
