/** The only user of one bucket. It changes objects, and returns to earlier times. The ageing test uses it too. */

import { isStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { versionsIn } from '../migration/oracle.ts'
import type { Seeded } from '../world/seed.ts'
import { contentTypeOf, expiringPrefix, Past } from './past.ts'

const keys = ['a', 'a/b', 'c', `${expiringPrefix}d`]

export type Count = (event: string) => void

/** The source of a copy may be absent, and a leap of the clocks makes an open upload idle. */
function unlessNotFound(error: unknown): void {
  if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
}

export class UndoUser {
  readonly past: Past
  readonly bucket: string
  readonly #random: Seeded
  readonly #count: Count

  constructor(bucket: string, random: Seeded, count: Count) {
    this.bucket = bucket
    this.past = new Past(bucket)
    this.#random = random
    this.#count = count
  }

  async create(store: Store, versioning?: 'Enabled'): Promise<void> {
    const expiry = { filter: { prefix: expiringPrefix }, expireDays: 1, noncurrentDays: 1 }
    await store.buckets.create(this.bucket, { config: { ...(versioning && { versioning }) } })
    await store.buckets.configure(this.bucket, { lifecycle: [{ id: 'expire', enabled: true, ...expiry }] })
    await this.putAll(store)
  }

  async putAll(store: Store): Promise<void> {
    for (const key of keys) await this.put(store, key)
    await this.past.note(store)
  }

  async put(store: Store, key: string): Promise<void> {
    const random = this.#random
    const bytes = random.bytes(random.chance(0.05) ? 0 : 100 + random.below(2000))
    const kind = bytes.length % 2 === 0 ? ('cluster' as const) : { kms: { keyId: 'default' } }
    const encryption = random.chance(0.4) ? kind : undefined
    const options = { contentType: contentTypeOf(bytes), encryption }
    if (bytes.length === 0 || random.chance(0.5)) return void (await store.put(this.bucket, key, bytes, options))
    // Two small parts are the cheapest object that becomes a stripe.
    const upload = await store.uploads.create(this.bucket, key, options)
    const halves = [bytes.subarray(0, bytes.length >> 1), bytes.subarray(bytes.length >> 1)]
    const parts = await Promise.all(halves.map((half, at) => store.uploads.putPart(upload, at + 1, half)))
    await store.uploads.complete(upload, parts)
  }

  /** One random change or check. */
  async step(store: Store): Promise<void> {
    const [random, dice] = [this.#random, this.#random.unit()]
    if (dice < 0.35) await this.put(store, random.pick(keys)).catch(unlessNotFound)
    else if (dice < 0.5) await this.#remove(store, [{ key: random.pick(keys) }])
    else if (dice < 0.6) await this.#remove(store, random.shuffle(await versionsIn(store, this.bucket)).slice(0, 1))
    else if (dice < 0.7) await this.#copy(store)
    else await this.#goBack(store, dice < 0.85)
    await this.past.note(store)
  }

  /** Reads up to `most` times, the oldest among them, and reverts to one. Resolves to the number of reachable times. */
  async check(store: Store, most: number): Promise<number> {
    const moments = await this.past.reachable(store)
    for (const moment of [...moments.slice(0, 1), ...this.#random.shuffle(moments.slice(1))].slice(0, most))
      if (await this.past.read(store, moment)) this.#count('past times read')
    await this.#goBack(store, true)
    await this.past.note(store)
    return moments.length
  }

  async removeAll(store: Store): Promise<void> {
    await this.#remove(store, await versionsIn(store, this.bucket))
  }

  async #remove(store: Store, targets: readonly { key: string; versionId?: string }[]): Promise<void> {
    if (targets.length === 0) return
    const names = targets.map(({ key, versionId }) => ({ key, versionId }))
    const failure = (await store.remove(this.bucket, names)).find(isStoreError)
    if (failure !== undefined) throw failure
  }

  /** Live and kept versions then share their data. */
  async #copy(store: Store): Promise<void> {
    const { bucket } = this
    const [from = '', to = ''] = this.#random.shuffle(keys)
    await store.copy({ bucket, key: from }, { bucket, key: to }).catch(unlessNotFound)
  }

  async #goBack(store: Store, reverts: boolean): Promise<void> {
    const moments = await this.past.reachable(store)
    if (moments.length === 0) return
    // A horizon that claims too much shows at the oldest time.
    const moment = this.#random.pick(this.#random.chance(0.4) ? moments.slice(0, 1) : moments)
    if (await this.past[reverts ? 'revert' : 'read'](store, moment))
      this.#count(reverts ? 'reverts' : 'past times read')
  }
}
