/**
 * A simulated client of a bucket with versioning and object lock. It uses the real SDK to write, delete, remove, read and
 * list versions, and checks every answer against the ledger.
 */

import { isStoreError } from '../../model/errors.ts'
import { type AckedVersion, checkPresence, type VersionLedger } from '../check/version-ledger.ts'
import { chunkBytes, StoreWorker, type StoreWorkerOptions } from './store-worker.ts'
import type { WorkloadOptions } from './workload.ts'

const bucket = 'versions'
/** Keeps all versions within one page of a listing. */
const writesMax = 200
/** Far beyond the end of any run. */
const lockMs = 365 * 86_400_000

export interface VersionClientOptions extends StoreWorkerOptions, Pick<WorkloadOptions, 'keys'> {
  readonly ledger: VersionLedger
}

export class VersionClient extends StoreWorker<VersionClientOptions> {
  /** Raises the cluster version if necessary. False if the cluster is not ready yet. */
  async makeBucket(): Promise<boolean> {
    const made = await this.attempt('make the bucket', async () => {
      await this.store.admin.version.raise()
      return this.store.buckets.create(bucket, { config: { versioning: 'Enabled', objectLock: {} } })
    })
    return !isStoreError(made)
  }

  async run(): Promise<void> {
    const { random, keys, ledger } = this.options
    while (!this.stopped) {
      const dice = random.unit()
      const mayWrite = ledger.versions.length < writesMax
      if (ledger.versions.length === 0 || (mayWrite && dice < 0.3)) await this.#put(random.pick(keys))
      else if (mayWrite && dice < 0.4) await this.attempt('delete', () => this.store.delete(bucket, random.pick(keys)))
      else if (dice < 0.6) await this.#remove(random.pick(ledger.versions))
      else if (dice < 0.9) await this.#read(random.pick(ledger.versions))
      else await this.#list()
      await this.pause()
    }
    await this.close()
  }

  close(): Promise<void> {
    return this.store.close()
  }

  /** Lists and reads all that must be there. False if a call failed. */
  async readAll(): Promise<boolean> {
    for (const version of this.options.ledger.mustBeThere()) if (!(await this.#read(version))) return false
    return this.#list()
  }

  async #put(key: string): Promise<void> {
    const { random, values, copies, env, ledger } = this.options
    const { etag, bytes } = values.make(1 + random.below(random.chance(0.9) ? 3000 : 100_000), chunkBytes)
    const retention = { mode: 'COMPLIANCE', untilMs: Math.round(env.clock.wallMs()) + lockMs } as const
    const lock = random.pick([undefined, undefined, undefined, { legalHold: true }, { retention }])
    const put = await this.attempt('put', () => this.store.put(bucket, key, bytes, { replicas: copies, ...lock }))
    if (isStoreError(put)) return
    const { version, versionId } = put
    if (versionId === undefined) throw new Error(`the put of ${key} got no version id`)
    ledger.versions.push({ key, version, versionId, etag, isLocked: lock !== undefined, state: 'kept' })
  }

  async #remove(version: AckedVersion): Promise<void> {
    const { key, versionId, isLocked } = version
    if (!isLocked && version.state === 'kept') version.state = 'removing'
    const targets = [{ key, versionId }]
    const outcomes = await this.attempt('remove', () => this.store.remove(bucket, targets, { bypassGovernance: true }))
    if (isStoreError(outcomes)) return
    if (isStoreError(outcomes[0]) !== isLocked) {
      throw new Error(`version ${versionId} of ${key} ${isLocked ? 'was removed under its lock' : 'cannot be removed'}`)
    }
    if (!isLocked) version.state = 'removed'
  }

  async #read(version: AckedVersion): Promise<boolean> {
    const { key, versionId, etag } = version
    const wasRemoved = version.state === 'removed'
    const object = await this.attempt('get', () => this.store.get(bucket, key, { versionId }))
    if (isStoreError(object) && object.code !== 'NOT_FOUND') return false
    checkPresence(version, wasRemoved, !isStoreError(object))
    if (isStoreError(object)) return true
    const bytes = await this.attempt('read', () => object.bytes())
    if (isStoreError(bytes)) return false
    const wrong = this.options.values.wrong(etag, bytes)
    if (wrong !== undefined) throw new Error(`get ${key} version ${versionId}: ${wrong}`)
    return true
  }

  async #list(): Promise<boolean> {
    const check = this.options.ledger.beginListing()
    const page = await this.attempt('list versions', () => this.store.listVersions(bucket))
    if (isStoreError(page)) return false
    if (page.next === undefined) check(page.entries)
    return true
  }
}
