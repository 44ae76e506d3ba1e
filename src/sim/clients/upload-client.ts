/**
 * A simulated client that makes objects from multipart uploads with the real SDK. After a crash, the next process
 * continues the same upload from the ledger. The cluster must be at version 3.
 */

import { isStoreError, type StoreError } from '../../model/errors.ts'
import type { CompletedObject, TrackedUpload, UploadLedger } from '../check/upload-ledger.ts'
import { chunkBytes, StoreWorker, type StoreWorkerOptions } from './store-worker.ts'
import type { WorkloadOptions } from './workload.ts'

const objectsKept = 3

export interface UploadClientOptions extends StoreWorkerOptions, Pick<WorkloadOptions, 'bucket'> {
  readonly ledger: UploadLedger
}

export class UploadClient extends StoreWorker<UploadClientOptions> {
  async run(): Promise<void> {
    const { random, ledger } = this.options
    while (!this.stopped) {
      if (ledger.objects.length > objectsKept) await this.#deleteOldest()
      else if (ledger.objects.length > 0 && random.chance(0.2)) await this.#read(random.pick(ledger.objects))
      else await (ledger.upload === undefined ? this.#create() : this.#continue(ledger.upload))
      await this.pause()
    }
    // The faults have ended, so everything that was acknowledged must become readable.
    if (ledger.upload?.state === 'open') while (!(await this.#checkParts(ledger.upload))) await this.pause()
    for (const object of ledger.objects) while (!(await this.#read(object))) await this.pause()
    await this.store.close()
  }

  /** Runs one call. A failure is a legal outcome, unless it says that something acknowledged is gone. */
  #try<T>(what: string, call: () => Promise<T>): Promise<T | StoreError> {
    return this.attempt(what, call, ['no-upload', 'no-key', 'invalid-part'])
  }

  async #create(): Promise<void> {
    const { bucket, random, ledger } = this.options
    const name = await this.#try('create', () => this.store.uploads.create(bucket, `upload-${random.u32()}`))
    if (!isStoreError(name)) ledger.upload = { name, parts: new Map(), highest: 0, state: 'open' }
  }

  async #continue(upload: TrackedUpload): Promise<void> {
    const { random } = this.options
    const dice = random.unit()
    if (upload.state === 'completing') return this.#complete(upload)
    if (upload.state === 'aborting' || dice < 0.04) return this.#abort(upload)
    if (upload.parts.size === 0 || dice < 0.7) return this.#putPart(upload)
    if (dice < 0.8) return void (await this.#checkParts(upload))
    if (upload.parts.size > 1 && random.chance(0.5)) upload.parts.delete(random.pick([...upload.parts.keys()]))
    return this.#complete(upload)
  }

  /** A put without an answer may arrive at any later time, so its number is never used again. */
  async #putPart(upload: TrackedUpload): Promise<void> {
    const { random, values, copies } = this.options
    const replaces = upload.parts.size > 0 && random.chance(0.25)
    const number = replaces ? random.pick([...upload.parts.keys()]) : (upload.highest += 1 + random.below(40))
    const { etag, bytes } = values.make(16 + random.below(random.chance(0.85) ? 3000 : 100_000), chunkBytes)
    upload.parts.delete(number)
    const part = await this.#try('put a part', () =>
      this.store.uploads.putPart(upload.name, number, bytes, { replicas: copies }),
    )
    if (!isStoreError(part)) upload.parts.set(number, { number, size: bytes.length, s3Etag: part.s3Etag, etag })
  }

  async #checkParts({ name, parts }: TrackedUpload): Promise<boolean> {
    const page = await this.#try('list parts', () => this.store.uploads.parts(name))
    if (isStoreError(page)) return false
    for (const { number, s3Etag } of parts.values()) {
      if (page.parts.some((part) => part.number === number && part.s3Etag === s3Etag)) continue
      throw new Error(`the acknowledged part ${number} of ${name.key} is not listed`)
    }
    return true
  }

  /** Repeated with the same parts until it is acknowledged, which relies on the kept answer. */
  async #complete(upload: TrackedUpload): Promise<void> {
    const { ledger } = this.options
    const parts = [...upload.parts.values()].sort((a, b) => a.number - b.number)
    upload.state = 'completing'
    if (isStoreError(await this.#try('complete', () => this.store.uploads.complete(upload.name, parts)))) return
    ledger.objects.push({ key: upload.name.key, parts })
    ledger.upload = undefined
  }

  async #abort(upload: TrackedUpload): Promise<void> {
    upload.state = 'aborting'
    upload.parts.clear()
    const result = await this.attempt('abort', () => this.store.uploads.abort(upload.name))
    if (!isStoreError(result) || result.code === 'NOT_FOUND') this.options.ledger.upload = undefined
  }

  async #deleteOldest(): Promise<void> {
    const { bucket, ledger } = this.options
    const { key } = ledger.objects.shift() as CompletedObject
    await this.attempt('delete', () => this.store.delete(bucket, key))
  }

  async #read({ key, parts }: CompletedObject): Promise<boolean> {
    const { bucket, values } = this.options
    const bytes = await this.#try('get', async () => (await this.store.get(bucket, key)).bytes())
    if (isStoreError(bytes)) return false
    let at = 0
    for (const { number, size, etag } of parts) {
      const wrong = values.wrong(etag, bytes.subarray(at, (at += size)))
      if (wrong !== undefined) throw new Error(`get ${key}, part ${number}: ${wrong}`)
    }
    if (at !== bytes.length) throw new Error(`get ${key}: ${bytes.length} bytes instead of ${at}`)
    return true
  }
}
