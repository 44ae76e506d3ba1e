/** A bucket whose reads and listings are all compared with a model. Calls on one key must not overlap. */

import { createHash } from 'node:crypto'
import { contentOf } from '../../src/drills/content.ts'
import { isStoreError, type Store } from '../../src/main/index.ts'
import { ObjectModel, type Versions } from '../soak/checks/object-model.ts'
import type { Context } from './types.ts'

/** Long enough for a restart on a slow host, and shorter than the time for which the model expects a late effect. */
const limits = { timeoutMs: 90_000 }
const readersAtOnce = 8

/** A stream has no known size. */
export const putWays = ['at once', 'as a stream', 'in parts'] as const

async function* streamOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes
}

/** The content type has the seed of the content and of the metadata, so a listing tells the versions apart too. */
function stampOf({ contentType, size }: { readonly contentType: string; readonly size: number }): string {
  return `${contentType} of ${size} bytes`
}

function kmsKeyOf(seed: number): { readonly keyId: string } | undefined {
  return seed % 8 === 0 ? { keyId: 'alias/aws/s3' } : undefined
}

export class ModelledBucket {
  readonly name: string
  readonly #context: Context
  readonly #metadataBytes: number
  readonly #model = new ObjectModel()

  constructor(context: Context, name: string, metadataBytes: number) {
    this.name = name
    this.#context = context
    this.#metadataBytes = metadataBytes
  }

  async create(): Promise<void> {
    await this.#context.cluster.store.buckets.create(this.name)
  }

  put(key: string, seed: number, size: number, way: (typeof putWays)[number] = 'at once'): Promise<void> {
    const kms = kmsKeyOf(seed)
    const described = { contentType: `ageing/${seed}`, metadata: { filler: this.#fillerOf(seed) } }
    const options = { ...limits, ...described, encryption: kms && { kms } }
    return this.#change('put', key, [stampOf({ ...options, size })], async (store) => {
      const bytes = contentOf(seed, size)
      if (way !== 'in parts')
        return await store.put(this.name, key, way === 'at once' ? bytes : streamOf(bytes), options)
      const upload = await store.uploads.create(this.name, key, options)
      try {
        const halves = [bytes.subarray(0, size >> 1), bytes.subarray(size >> 1)]
        const parts = await Promise.all(halves.map((half, i) => store.uploads.putPart(upload, i + 1, half, limits)))
        return await store.uploads.complete(upload, parts, { ...limits, partBytesMin: 0 })
      } catch (error) {
        // Its parts would take the space of the other features.
        await store.uploads.abort(upload, limits).catch(() => undefined)
        throw error
      }
    })
  }

  delete(key: string): Promise<void> {
    return this.#change('delete', key, [], async (store) => {
      const [outcome] = await store.remove(this.name, [{ key }], limits)
      if (isStoreError(outcome)) throw outcome
    })
  }

  async get(key: string): Promise<void> {
    await this.#context.cluster.attempt(`get ${this.name}/${key}`, () => this.#read(this.#context.cluster.store, key))
  }

  async list(prefix: string): Promise<void> {
    await this.#context.cluster.attempt(`list ${this.name}/${prefix}`, () =>
      this.#list(this.#context.cluster.store, prefix),
    )
  }

  /** Also reads the deleted ones of `keys`, because LevelDB can answer a point read and a scan differently. */
  async check(store: Store, keys: readonly string[]): Promise<void> {
    await this.#list(store, '')
    const left = [...keys]
    const read = async (): Promise<void> => {
      for (let key = left.pop(); key !== undefined; key = left.pop()) await this.#read(store, key)
    }
    await Promise.all(Array.from({ length: readersAtOnce }, read))
  }

  /** It does not compress, so the tables grow by its full size. */
  #fillerOf(seed: number): string {
    const outputLength = (this.#metadataBytes / 4) * 3
    return createHash('shake128', { outputLength }).update(String(seed)).digest('base64')
  }

  async #change(
    kind: string,
    key: string,
    versions: Versions,
    send: (store: Store) => Promise<unknown>,
  ): Promise<void> {
    const { cluster, tally } = this.#context
    const before = this.#model.settled(key)
    if (before === undefined) return await this.get(key)
    const change = this.#model.change(key, versions, Date.now())
    await cluster.attempt(`${kind} ${this.name}/${key}`, async () => {
      await send(cluster.store)
      change.acknowledged()
      if (before.length > 0) tally.count(kind === 'put' ? 'overwrites' : 'deletes')
      if (kind === 'put') tally.count('puts')
    })
  }

  async #read(store: Store, key: string): Promise<void> {
    const startMs = Date.now()
    const found = await store.get(this.name, key, limits).catch((error: unknown) => {
      if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    })
    this.#model.observe(key, found ? [stampOf(found.head)] : [], { startMs, endMs: Date.now() })
    this.#judge('gets')
    if (!found) return
    const { contentType, size, metadata } = found.head
    const seed = Number(contentType.split('/')[1])
    if (found.head.kms?.keyId !== kmsKeyOf(seed)?.keyId) throw new Error(`${this.name}/${key} has another KMS key`)
    if (metadata['filler'] !== this.#fillerOf(seed)) throw new Error(`${this.name}/${key} has wrong metadata`)
    if (Buffer.compare(await found.bytes(), contentOf(seed, size)) !== 0)
      throw new Error(`${this.name}/${key} has wrong bytes`)
  }

  async #list(store: Store, prefix: string): Promise<void> {
    const startMs = Date.now()
    const listing = new Map<string, Versions>()
    // A key that is listed twice gets two versions, which the model never allows.
    for await (const entry of store.list(this.name, { ...limits, prefix }))
      listing.set(entry.key, [...(listing.get(entry.key) ?? []), stampOf(entry)])
    this.#model.observeAll(prefix, listing, { startMs, endMs: Date.now() })
    this.#judge('listings')
  }

  #judge(event: string): void {
    const findings = this.#model.findings.splice(0)
    if (findings.length > 0) throw new Error(`in the bucket ${this.name}, ${findings.slice(0, 5).join('; ')}`)
    this.#context.tally.count(event)
  }
}
