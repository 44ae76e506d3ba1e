/** Random changes of a bucket, and a model of their result. */

import * as fc from 'fast-check'
import type { Store } from '../../../src/sdk/api/types.ts'

export type State = Record<string, string>

const customerKey = new Uint8Array(32).fill(7)
const writes = ['put', 'put', 'cluster', 'customer', 'multipart'] as const
const removals = ['delete', 'delete', 'remove version', 'remove version'] as const
export const change = fc.record({
  kind: fc.constantFrom(...writes, ...removals, 'Enabled', 'Suspended', 'default encryption'),
  key: fc.constantFrom('a', 'a/b', 'é'),
  text: fc.constantFrom('', 'x', 'y'),
  pick: fc.nat(3),
})
export type Change = typeof change extends fc.Arbitrary<infer T> ? T : never

/** Changes a bucket, and follows S3's rules for its versions. */
export class Model {
  /** Newest first. A delete marker has no text. */
  #versions: { key: string; id: string; text: string | undefined }[] = []
  readonly #store: Store
  readonly #bucket: string

  constructor(store: Store, bucket: string) {
    this.#store = store
    this.#bucket = bucket
  }

  get state(): State {
    const latest = new Map([...this.#versions].reverse().map(({ key, text }) => [key, text]))
    return Object.fromEntries([...latest].flatMap(([key, text]) => (text === undefined ? [] : [[key, text]])))
  }

  #drop(key: string, id: string): void {
    this.#versions = this.#versions.filter((one) => one.key !== key || one.id !== id)
  }

  async #write({ kind, key, text }: Change): Promise<{ readonly versionId?: string | undefined }> {
    const [store, bucket] = [this.#store, this.#bucket]
    if (kind === 'delete') {
      const [outcome] = await store.remove(bucket, [{ key }])
      if (outcome instanceof Error) throw outcome
      return outcome!
    }
    const encryption = kind === 'customer' ? { customerKey } : kind === 'cluster' ? kind : undefined
    if (kind !== 'multipart') return store.put(bucket, key, text, { encryption })
    const upload = await store.uploads.create(bucket, key)
    return store.uploads.complete(upload, [await store.uploads.putPart(upload, 1, text)])
  }

  async play(one: Change, mayVersion: boolean): Promise<void> {
    const [store, bucket, { kind, key, text, pick }] = [this.#store, this.#bucket, one]
    if (kind === 'Enabled' || kind === 'Suspended') {
      if (mayVersion) await store.buckets.configure(bucket, { versioning: kind })
    } else if (kind === 'default encryption') await store.buckets.configure(bucket, { encryption: 'cluster' })
    else if (kind === 'remove version') {
      const own = this.#versions.filter((version) => version.key === key)
      const versionId = own[pick % own.length]?.id ?? 'null'
      await store.remove(bucket, [{ key, versionId }])
      this.#drop(key, versionId)
    } else {
      const { versionId: id = 'null' } = await this.#write(one)
      this.#drop(key, id)
      const shown = kind === 'customer' ? `customer ${text}` : text
      this.#versions.unshift({ key, id, text: kind === 'delete' ? undefined : shown })
    }
  }
}

export async function read(store: Store, bucket: string, key: string, versionId?: string): Promise<string> {
  const isCustomer = (await store.head(bucket, key, { versionId })).encryption === 'customer'
  const text = await (await store.get(bucket, key, { versionId, ...(isCustomer && { customerKey }) })).text()
  return isCustomer ? `customer ${text}` : text
}

export async function present(store: Store, bucket: string): Promise<State> {
  const state: State = {}
  for await (const { key } of store.list(bucket)) state[key] = await read(store, bucket, key)
  return state
}
