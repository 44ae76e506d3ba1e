/** A user of a cluster that is short of space. It overwrites objects, reads them slowly, or takes backups. */

import { concatBytes } from '../../base/bytes.ts'
import { isStoreError, type StoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { chunkBytes, StoreWorker, type StoreWorkerOptions } from '../clients/store-worker.ts'
import type { Claims } from './claims.ts'
import { objectBytes } from './plan.ts'

export const spaceBucket = 'space'
/** Every version in it is under a legal hold. */
export const lockedBucket = 'locked'
/** Only readers write it, in twice as many small chunks as a download reads ahead. */
export const largeKey = 'large'

export interface SpaceClientOptions extends StoreWorkerOptions {
  readonly role: 'writer' | 'reader' | 'operator'
  readonly keys: readonly string[]
  readonly claims: Claims
}

export class SpaceClient extends StoreWorker<SpaceClientOptions> {
  get sdk(): Store {
    return this.store
  }

  async run(): Promise<void> {
    const { role, random, keys } = this.options
    while (!this.stopped) {
      if (role === 'writer') await this.put(random.pick(keys))
      else if (role === 'reader') await this.downloadReplaced(random.between(100, 800))
      else if (random.chance(0.15)) await this.backUp()
      else await (random.chance(0.1) ? this.removeLocked() : this.checkStatus())
      await this.sleep(random.between(200, 1000))
    }
    await this.store.close()
  }

  sleep(forMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.options.env.clock.after(forMs, resolve)
    })
  }

  /** Resolves to the error, if there is one. */
  async put(key: string, bucket: string = spaceBucket): Promise<StoreError | undefined> {
    const { values, chunkBytes: ownChunkBytes = chunkBytes } = this.options
    const { bytes } = values.make(key === largeKey ? 32 * chunkBytes : objectBytes, ownChunkBytes)
    const options = bucket === lockedBucket ? { legalHold: true } : {}
    const result = await this.attempt(`put ${key}`, () => this.store.put(bucket, key, bytes, options))
    return isStoreError(result) ? result : undefined
  }

  async read(key: string, bucket: string = spaceBucket): Promise<undefined> {
    const object = await this.store.get(bucket, key)
    this.#checkBytes(object.etag, await object.bytes())
  }

  #checkBytes(etag: string, bytes: Uint8Array): void {
    const wrong = this.options.values.wrong(etag, bytes)
    if (wrong !== undefined) throw new Error(`a read of ${etag} returned ${wrong}`)
  }

  /** Downloads the large object with a pause after each chunk, and replaces it meanwhile. Resolves to the error, if any. */
  async downloadReplaced(pauseMs: number): Promise<StoreError | undefined> {
    const { claims } = this.options
    const life = claims.current(`${spaceBucket}/${largeKey}`)
    const pieces: Uint8Array[] = []
    let replaced: Promise<unknown> | undefined
    const result = await this.attempt('download', async () => {
      const object = await this.store.get(spaceBucket, largeKey)
      if (life?.index !== object.version) return
      life.wasOpened = true
      for await (const piece of object.stream()) {
        pieces.push(piece.slice())
        // The read-ahead may hold the whole second half, which then needs no claim.
        life.isBeingRead = Number.isFinite(claims.quietSinceMs) && pieces.length < 15
        replaced ??= this.put(largeKey)
        if (pieces.length < 16) await this.sleep(pauseMs)
      }
      this.#checkBytes(object.etag, concatBytes(pieces))
      claims.count('slow downloads finished')
    })
    if (life !== undefined) life.isBeingRead = false
    await replaced
    return isStoreError(result) ? result : undefined
  }

  async backUp(): Promise<StoreError | undefined> {
    const { claims } = this.options
    claims.backupIndex = undefined
    const discard = async (pieces: AsyncIterable<Uint8Array>): Promise<void> => {
      for await (const _ of pieces) await this.sleep(10)
    }
    const summary = await this.attempt('back up', () => this.store.admin.backup(discard))
    if (isStoreError(summary)) return summary
    if (summary.claim) claims.backupIndex = summary.index
    return undefined
  }

  async checkStatus(): Promise<void> {
    const check = this.options.claims.backupCheck()
    const status = await this.attempt('status', () => this.store.admin.status())
    if (!isStoreError(status) && status.backup?.state === 'kept') check(status.backup.index)
  }

  /** The oracle objects if this frees a chunk. */
  async removeLocked(): Promise<void> {
    await this.attempt('remove a locked version', async () => {
      const { versionId } = await this.store.head(lockedBucket, 'held')
      const [outcome] = await this.store.remove(lockedBucket, [{ key: 'held', versionId }])
      if (isStoreError(outcome)) this.options.claims.count('refusals by a lock')
    })
  }
}
