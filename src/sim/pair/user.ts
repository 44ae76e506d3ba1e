/** A client with default settings that works throughout a run, and shows how long its current call has waited. */

import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { asStoreError, isStoreError, type StoreError } from '../../model/errors.ts'
import { type ChunkId, parseChunkId } from '../../model/ids.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { History, WriteRecord } from '../check/history.ts'
import { chunkBytes } from '../clients/store-worker.ts'
import type { Values } from '../clients/values.ts'
import { bucket, type RecoveryContext } from '../recovery/context.ts'
import type { Seeded } from '../world/seed.ts'

export const sharedKeys: readonly string[] = ['one', 'two', 'three', 'four']

/** An acknowledged object that the workload never overwrites or deletes. */
export interface KeptObject {
  readonly key: string
  readonly bytes: Uint8Array
  chunks: readonly ChunkId[]
}

export interface Workload {
  readonly history: History
  readonly values: Values
  readonly kept: KeptObject[]
}

export class PairUser {
  readonly machine: string
  stopped = false
  done = 0
  /** The call in progress. */
  call: { readonly what: string; readonly startMs: number } | undefined
  /** A call that starts after this time must succeed. */
  servedFromMs = 0
  readonly #context: RecoveryContext
  readonly #store: Store
  readonly #work: Workload
  readonly #random: Seeded

  constructor(context: RecoveryContext, machine: string, store: Store, work: Workload) {
    this.machine = machine
    this.#context = context
    this.#store = store
    this.#work = work
    this.#random = context.random.fork(`user on ${machine}`)
  }

  async run(): Promise<void> {
    const random = this.#random
    const { kept } = this.#work
    while (!this.stopped) {
      const [key, dice] = [random.pick(sharedKeys), random.unit()]
      if (dice < 0.3) await this.#put(key)
      else if (dice < 0.38) await this.#delete(key)
      else if (dice < 0.6) await this.read(key)
      else if (dice < 0.8 || kept.length === 0) await this.keep()
      else await this.readKept(random.pick(kept))
      await this.#context.sleep(random.between(50, 700))
    }
  }

  get #nowMs(): number {
    return this.#context.world.nowMs
  }

  async #try<T>(what: string, call: () => Promise<T>, answers: readonly string[] = []): Promise<T | StoreError> {
    const startMs = this.#nowMs
    this.call = { what, startMs }
    try {
      const result = await call()
      this.done++
      return result
    } catch (thrown) {
      const error = asStoreError(thrown, what)
      const { code, message, details } = error
      if (answers.includes(code)) return error
      const text = `${what} on ${this.machine} failed: ${code} ${message}`
      const isLoss = ['DATA_LOST', 'CORRUPT', 'NOT_FOUND', 'INTERNAL'].includes(code)
      if (startMs > this.servedFromMs || (isLoss && details.reason !== 'replicas-away'))
        throw new Error(text, { cause: thrown })
      this.#context.world.note('user', text)
      return error
    } finally {
      this.call = undefined
    }
  }

  /** The client stages the manifest of an object with three chunks. */
  #value(): ReturnType<Values['make']> {
    const length = this.#random.pick([100, 100, 100, 20_000, chunkBytes, 2 * chunkBytes]) + this.#random.below(2000)
    return this.#work.values.make(length, chunkBytes)
  }

  #settle(write: WriteRecord, result: unknown): void {
    if (isStoreError(result) && result.outcome !== 'definite') return
    write.outcome = isStoreError(result) ? 'failed' : 'acked'
    write.endMs = this.#nowMs
  }

  async #put(key: string): Promise<void> {
    const { etag, bytes } = this.#value()
    const write = this.#work.history.begin({ kind: 'put', key, etag, startMs: this.#nowMs })
    const entry = await this.#try(`put ${key}`, () => this.#store.put(bucket, key, bytes))
    this.#settle(write, entry)
    if (!isStoreError(entry)) write.version = entry.version
  }

  async #delete(key: string): Promise<void> {
    const write = this.#work.history.begin({ kind: 'delete', key, etag: '', startMs: this.#nowMs })
    this.#settle(write, await this.#try(`delete ${key}`, () => this.#store.delete(bucket, key), ['NOT_FOUND']))
  }

  async read(key: string): Promise<void> {
    const { history, values } = this.#work
    const startMs = this.#nowMs
    const object = await this.#try(`get ${key}`, () => this.#store.get(bucket, key), ['NOT_FOUND'])
    const read = { key, startMs, endMs: this.#nowMs }
    if (isStoreError(object)) {
      if (object.code === 'NOT_FOUND') history.reads.push({ ...read, seen: undefined })
      return
    }
    history.reads.push({ ...read, seen: { etag: object.etag, version: object.version } })
    const bytes = await this.#try(`read ${key}`, () => object.bytes())
    const wrong = isStoreError(bytes) ? undefined : values.wrong(object.etag, bytes)
    if (wrong !== undefined) throw new Error(`version ${object.version} of ${key} has ${wrong}`)
  }

  /** Stores a new object by a put or a multipart upload. */
  async keep(): Promise<void> {
    const [first, second] = [this.#value(), this.#value()]
    const key = `kept-${first.etag}`
    const isUpload = this.#random.chance(0.4)
    const parts = isUpload ? [first.bytes, second.bytes] : [first.bytes]
    const result = await (isUpload
      ? this.#upload(key, parts)
      : this.#try(`put ${key}`, () => this.#store.put(bucket, key, first.bytes)))
    if (isStoreError(result)) return
    const object: KeptObject = { key, bytes: concatBytes(parts), chunks: [] }
    this.#work.kept.push(object)
    const details = await this.#try(`stat ${key}`, () => this.#store.stat(bucket, key))
    if (!isStoreError(details)) object.chunks = details.chunks.flatMap(({ id }) => parseChunkId(id) ?? [])
  }

  /** The pauses let an upload span a failure or a return. */
  async #upload(key: string, bodies: readonly Uint8Array[]): Promise<unknown> {
    const { uploads } = this.#store
    const name = await this.#try(`begin ${key}`, () => uploads.create(bucket, key))
    if (isStoreError(name)) return name
    const parts: { number: number; s3Etag: string }[] = []
    for (const [at, body] of bodies.entries()) {
      const part = await this.#try(`put a part of ${key}`, () => uploads.putPart(name, at + 1, body))
      if (isStoreError(part)) return part
      parts.push({ number: at + 1, s3Etag: part.s3Etag })
      await this.#context.sleep(this.#random.between(0, 1500))
    }
    return this.#try(`complete ${key}`, () => uploads.complete(name, parts))
  }

  async readKept({ key, bytes }: KeptObject): Promise<void> {
    const found = await this.#try(`read ${key}`, async () => (await this.#store.get(bucket, key)).bytes())
    if (!isStoreError(found) && !equalBytes(found, bytes)) throw new Error(`${key} has other bytes than were put`)
  }
}
