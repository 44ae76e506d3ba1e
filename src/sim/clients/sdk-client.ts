/**
 * A simulated client that uses the real SDK: puts, verified gets, deletes, lists, copies, multi-object commits and
 * admin calls, recorded in the history. The seed selects its options (sessions or only commit ids, reads from the
 * leader or from any node).
 */

import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { createClient } from '../../sdk/client.ts'
import type { CommitOperation, Conditions, ObjectEntry, PutOptions, Store } from '../../sdk/api/types.ts'
import type { History, ReadRecord, WriteRecord } from '../check/history.ts'
import { type Value, valueOf } from './values.ts'
import type { SimWorker, WorkloadOptions } from './workload.ts'
import type { holdfast } from '../../wire/messages.ts'

const chunkBytes = 64 * 1024
const retryMs = 6000

export interface SdkClientOptions extends WorkloadOptions {
  readonly env: Env
  readonly meta: readonly string[]
  /** If set, the client relays most chunks. */
  readonly onPull?: (() => void) | undefined
}

function reportingPulls(env: Env, onPull: () => void): Env {
  const open: Env['net']['open'] = (...args) => {
    const stream = env.net.open(...args)
    const send = stream.send.bind(stream)
    stream.send = (message, sent) => {
      if ((message as holdfast.v1.ChunkRequest.$Properties).putBegin?.source) onPull()
      return send(message, sent)
    }
    return stream
  }
  return { ...env, net: { ...env.net, open } }
}

/** What a put or a commit is to do with one key. */
interface Draft {
  readonly write: WriteRecord
  readonly operation: CommitOperation
}

export class SdkClient implements SimWorker {
  readonly #options: SdkClientOptions
  readonly #store: Store
  stopped = false
  trouble = ''
  done = 0
  #copies = 0

  constructor(options: SdkClientOptions) {
    this.#options = options
    const { random, env, meta, onPull } = options
    this.#store = createClient(onPull ? reportingPulls(env, onPull) : env, {
      meta: random.shuffle(meta),
      retryMs,
      chunkBytes,
      sessions: random.chance(0.7),
      reads: random.chance(0.5) ? 'any' : 'leader',
      ...(onPull && { isLinkFull: () => random.chance(0.7) }),
    })
  }

  async run(): Promise<void> {
    const { random, keys } = this.#options
    while (!this.stopped) {
      const key = random.pick(keys)
      const dice = random.unit()
      if (dice < 0.4) await this.put(key)
      else if (dice < 0.5) await this.#delete(key)
      else if (dice < 0.8) await this.read(key)
      else if (dice < 0.88) await this.list()
      else if (dice < 0.96) await this.#commit()
      else await this.#copy(key)
      await this.#wait(random.between(0, 80))
    }
    await this.#store.close()
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#options.env.clock.after(delayMs, resolve)
    })
  }

  get #history(): History {
    return this.#options.history
  }

  /** Runs one call. Returns undefined if it failed, which is a legal outcome. */
  async #try<T>(what: string, call: () => Promise<T>, onError?: (error: StoreError) => void): Promise<T | undefined> {
    try {
      const result = await call()
      this.done++
      return result
    } catch (thrown) {
      const error = asStoreError(thrown, what)
      if (error.code === 'INTERNAL') throw thrown
      this.trouble = `${what}: ${error.code} ${error.message}`
      this.#options.env.log.debug('failed', { what, code: error.code, reason: error.message })
      onError?.(error)
      return undefined
    }
  }

  /** Mostly small sizes. Some are too large to be stored in the index, and some span several chunks. */
  #value(): Value {
    const { random, values } = this.#options
    const dice = random.unit()
    const length =
      dice < 0.75 ? 1 + random.below(3000) : dice < 0.93 ? 17_000 + random.below(20_000) : 66_000 + random.below(90_000)
    return values.make(length, chunkBytes)
  }

  #conditions(key: string): { readonly conditions: Conditions; readonly onVersion: number | undefined } {
    const { random } = this.#options
    const dice = random.unit()
    if (dice < 0.7) return { conditions: {}, onVersion: undefined }
    if (dice < 0.8) return { conditions: { ifAbsent: true }, onVersion: 0 }
    const seen = this.#history.reads.findLast((read) => read.key === key)?.seen
    if (seen === undefined) return { conditions: {}, onVersion: undefined }
    const byVersion = random.chance(0.5) || !this.#options.values.hasOwnEtag(seen.etag)
    return { conditions: { ifMatch: byVersion ? seen.version : seen.etag }, onVersion: seen.version }
  }

  /** A put of a new value, entered in the history. */
  #draftPut(key: string): Draft {
    const { bucket, copies, random, trueMs } = this.#options
    const { etag, bytes } = this.#value()
    const { conditions, onVersion } = this.#conditions(key)
    const write = this.#history.begin({ kind: 'put', key, etag, startMs: trueMs(), onVersion })
    const concern: PutOptions = { replicas: copies, write: random.chance(0.8) ? 'quorum' : 'all' }
    return { write, operation: { put: { bucket, key, body: bytes, ...concern, ...conditions } } }
  }

  #acked(write: WriteRecord, entry: ObjectEntry | undefined): void {
    write.outcome = 'acked'
    write.endMs = this.#options.trueMs()
    if (entry === undefined) return
    write.version = entry.version
    if (entry.etag !== write.etag) throw new Error(`put ${write.key}: stored ${entry.etag} and not ${write.etag}`)
    this.#options.onAcked(write.key, entry.version, entry.etag)
  }

  /** An unknown outcome stays open: the write may be carried out at any later time. */
  #failed(write: WriteRecord, error: StoreError): void {
    if (error.outcome !== 'definite') return
    write.outcome = 'failed'
    write.endMs = this.#options.trueMs()
  }

  /** Stores a new value under `key`; true when it was acknowledged. */
  async put(key: string): Promise<boolean> {
    const { write, operation } = this.#draftPut(key)
    if (!('put' in operation)) return false
    const { bucket, body, ...options } = operation.put
    const entry = await this.#try(
      `put ${key}`,
      () => this.#store.put(bucket, key, body, options),
      (error) => this.#failed(write, error),
    )
    if (entry !== undefined) this.#acked(write, entry)
    return entry !== undefined
  }

  async #delete(key: string): Promise<void> {
    const { bucket, trueMs } = this.#options
    const startMs = trueMs()
    const write = this.#history.begin({ kind: 'delete', key, etag: '', startMs })
    const done = await this.#try(
      `delete ${key}`,
      async () => {
        await this.#store.delete(bucket, key)
        return true
      },
      (error) => {
        this.#failed(write, error)
        const absent = error.code === 'NOT_FOUND' && error.outcome === 'definite'
        if (absent) this.#history.reads.push({ key, startMs, endMs: trueMs(), seen: undefined })
      },
    )
    if (done === true) this.#acked(write, undefined)
  }

  /** Commits several keys atomically. */
  async #commit(): Promise<void> {
    const { random, keys, bucket, trueMs } = this.#options
    const chosen = random.shuffle(keys).slice(0, 2 + random.below(2))
    const drafts = chosen.map((key, i): Draft => {
      if (i === 0 || random.chance(0.7)) return this.#draftPut(key)
      const write = this.#history.begin({ kind: 'delete', key, etag: '', startMs: trueMs() })
      return { write, operation: { delete: { bucket, key } } }
    })
    const writes = drafts.map((draft) => draft.write)
    this.#history.commits.push(writes)
    const results = await this.#try(
      `commit ${chosen.join(' ')}`,
      () => this.#store.commit(drafts.map((draft) => draft.operation)),
      (error) => {
        for (const write of writes) this.#failed(write, error)
      },
    )
    if (results === undefined) return
    for (const [i, write] of writes.entries()) this.#acked(write, results[i])
  }

  /** Copies an object by reference to a unique key, reads the copy and deletes it. */
  async #copy(key: string): Promise<void> {
    const { bucket, env } = this.#options
    const name = `copy-${env.clock.monotonicMs()}-${this.#copies++}-${this.#options.random.u32()}`
    const from = { bucket, key }
    const to = { bucket, key: name }
    const entry = await this.#try(`copy ${key}`, () => this.#store.copy(from, to))
    if (entry === undefined) return
    await this.#read(name, undefined)
    await this.#try(`delete ${name}`, () => this.#store.delete(bucket, name))
  }

  /** Reads the whole object. True if the read succeeded or the key is absent. */
  async read(key: string): Promise<boolean> {
    return await this.#read(key, (record) => this.#history.reads.push(record))
  }

  async #read(key: string, record: ((read: ReadRecord) => void) | undefined): Promise<boolean> {
    const { bucket, trueMs, values } = this.#options
    const startMs = trueMs()
    let absent = false
    const object = await this.#try(
      `get ${key}`,
      () => this.#store.get(bucket, key, { prefetch: true }),
      (error) => {
        absent = error.code === 'NOT_FOUND'
      },
    )
    const endMs = trueMs()
    if (absent) record?.({ key, startMs, endMs, seen: undefined })
    if (object === undefined) return absent
    record?.({ key, startMs, endMs, seen: { etag: valueOf(object), version: object.version } })
    const bytes = await this.#try(`bytes of ${key}`, () => object.bytes())
    if (bytes === undefined) return false
    const wrong = values.wrong(valueOf(object), bytes)
    if (wrong !== undefined) throw new Error(`get ${key} version ${object.version}: ${wrong}`)
    return true
  }

  async list(): Promise<void> {
    const { bucket, keys, trueMs } = this.#options
    const startMs = trueMs()
    const entries = await this.#try('list', async () => {
      const seen = new Map<string, ReadRecord['seen']>()
      for await (const entry of this.#store.list(bucket))
        seen.set(entry.key, { etag: valueOf(entry), version: entry.version })
      return seen
    })
    if (entries !== undefined) this.#history.list(startMs, trueMs(), keys, entries)
  }
}
