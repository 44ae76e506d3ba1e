/** Changes objects, versions, locks, uploads and a volume through the SDK, and tells the model. */

import { isStoreError } from '../../model/errors.ts'
import type { Retention } from '../../model/objects/attributes.ts'
import type { Volume } from '../../sdk/api/volume-types.ts'
import { chunkBytes, StoreWorker, type StoreWorkerOptions } from '../clients/store-worker.ts'
import { drawTuning } from '../clients/volume-client.ts'
import {
  attributeFact,
  buckets,
  contentFact,
  customerKeyOf,
  kmsKey,
  sectorBytes,
  sectorFacts,
  sectors,
} from './facts.ts'
import type { Facts, Model } from './model.ts'

const keys = ['a', 'b/c', 'sse', 'sse-c']
const volumeName = 'disk'

interface UserOptions extends StoreWorkerOptions {
  readonly model: Model
}

interface Version {
  readonly bucket: string
  readonly key: string
  readonly versionId: string | undefined
  readonly name: string
  readonly content: string
  readonly retention: Retention | undefined
}

/** Nothing of the bucket that is left out may be restored. */
function currentFact(bucket: string, key: string, content: string | undefined): Facts {
  return bucket === buckets.leftOut ? {} : { [`${bucket}/${key}`]: content }
}

export class User extends StoreWorker<UserOptions> {
  /** The acknowledged versions, oldest first. */
  #versions: Version[] = []
  #volume: Volume | undefined

  constructor(options: UserOptions) {
    super(options, drawTuning(options.random))
  }

  /** Needs a healthy cluster. */
  async prepare(): Promise<void> {
    const { store } = this
    const { model, random } = this.options
    await store.buckets.create(buckets.plain)
    // Without a rule, the cluster aborts an idle upload after a week, which one leap can pass.
    const keepsUploads = { id: 'uploads', enabled: true, filter: {}, abortUploadDays: 36_500 }
    await store.buckets.configure(buckets.plain, { lifecycle: [keepsUploads] })
    await store.buckets.create(buckets.coded)
    await store.buckets.create(buckets.locked, { config: { versioning: 'Enabled', objectLock: {} } })
    await store.buckets.create(buckets.leftOut, { config: { versioning: 'Enabled' } })
    await store.erasure.set(buckets.coded, '2+2', { afterMs: 0 })
    for (const bucket of Object.values(buckets)) for (const key of keys.slice(1)) await this.#put(bucket, key)
    const bytes = random.bytes(sectors * sectorBytes)
    await model.change(
      { ...sectorFacts(volumeName, 0, bytes), ...sectorFacts(`${volumeName}@snap`, 0, bytes) },
      async () => {
        await store.volumes.create(volumeName, { size: bytes.length, fill: (volume) => volume.write(0, bytes) })
        await store.volumes.snapshot(volumeName, 'snap')
      },
    )
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      await this.attempt('change', () => this.#step())
      for (let pauses = this.options.random.below(12); pauses > 0; pauses--) await this.pause()
    }
  }

  async #step(): Promise<unknown> {
    const { random, model } = this.options
    const [bucket, key, dice] = [random.pick(Object.values(buckets)), random.pick(keys), random.unit()]
    if (dice < 0.4) return this.#put(bucket, key)
    if (dice < 0.5) return model.change(currentFact(bucket, key, undefined), () => this.#remove({ bucket, key }))
    if (dice < 0.53) return this.#leaveUploadOpen()
    if (dice < 0.7) return this.#writeVolume()
    const version = random.pick(this.#versions)
    if (version.bucket === buckets.locked && dice < 0.93)
      return dice < 0.8 ? this.#update(version) : this.#purge(version)
    if (customerKeyOf(version.key) !== undefined) return undefined
    const to = { bucket: bucket === buckets.locked ? buckets.plain : bucket, key: 'copy' }
    const from = { bucket: version.bucket, key: version.key, versionId: version.versionId }
    return model.change(currentFact(to.bucket, to.key, version.content), () => this.store.copy(from, to))
  }

  async #put(bucket: string, key: string): Promise<void> {
    const { random, values, model, env } = this.options
    const { etag: name, bytes } = values.make(
      100 + random.below(random.chance(0.05) ? 2 * chunkBytes : 2000),
      chunkBytes,
    )
    const isLocked = bucket === buckets.locked
    const untilMs = env.clock.wallMs() + 400 * 86_400_000
    const retention = isLocked && random.chance(0.3) ? { mode: 'COMPLIANCE' as const, untilMs } : undefined
    const customerKey = customerKeyOf(key)
    const encryption = key === 'sse' ? { kms: kmsKey } : customerKey && { customerKey }
    const options = { contentType: name, retention, encryption }
    const content = contentFact(name, bytes)
    const own = { [`version ${name}`]: `${key} ${content}`, [`attributes of ${name}`]: attributeFact(options) }
    const { versionId } = await model.change(
      { ...currentFact(bucket, key, content), ...(isLocked && own) },
      async () => {
        // Two small parts are the cheapest object that becomes a stripe.
        if (bucket !== buckets.coded && random.chance(0.8)) return this.store.put(bucket, key, bytes, options)
        const { uploads } = this.store
        const upload = await uploads.create(bucket, key, options)
        const halves = [bytes.subarray(0, bytes.length >> 1), bytes.subarray(bytes.length >> 1)]
        const parts = await Promise.all(
          halves.map((half, at) => uploads.putPart(upload, at + 1, half, { customerKey })),
        )
        return uploads.complete(upload, parts, { customerKey })
      },
    )
    if (isLocked || bucket === buckets.leftOut)
      this.#versions.push({ bucket, key, versionId, name, content, retention })
  }

  async #remove({ bucket, key, versionId }: Pick<Version, 'bucket' | 'key'> & Partial<Version>): Promise<void> {
    const [result] = await this.store.remove(bucket, [{ key, versionId }])
    if (isStoreError(result)) throw result
  }

  /** The newest version of a key stays, so that the key's current content is known. */
  async #purge(version: Version): Promise<void> {
    if (this.#versions.findLast(({ bucket, key }) => bucket === version.bucket && key === version.key) === version)
      return
    this.#versions = this.#versions.filter((other) => other !== version)
    const facts = { [`version ${version.name}`]: undefined, [`attributes of ${version.name}`]: undefined }
    await this.options.model.change(facts, () => this.#remove(version))
  }

  #update({ bucket, key, versionId, name, retention }: Version): Promise<unknown> {
    const { random, model } = this.options
    const change = { tags: { note: String(random.u32()) }, legalHold: random.chance(0.3) }
    const facts = { [`attributes of ${name}`]: attributeFact({ ...change, retention }) }
    return model.change(facts, () => this.store.update(bucket, key, { ...change, versionId }))
  }

  async #leaveUploadOpen(): Promise<void> {
    const { random, model } = this.options
    const [key, bytes] = [`open-${random.u32()}`, random.bytes(500)]
    const upload = await this.store.uploads.create(buckets.plain, key, { encryption: 'cluster' })
    await model.change({ [`upload ${key}`]: contentFact('part', bytes) }, () =>
      this.store.uploads.putPart(upload, 1, bytes),
    )
  }

  async #writeVolume(): Promise<void> {
    const { random, model } = this.options
    const volume =
      this.#volume ?? (await this.store.volumes.open(volumeName, { mode: 'write-through', takeOver: true }))
    // After a failure the volume is opened again.
    this.#volume = undefined
    const [first, bytes] = [random.below(sectors - 8), random.bytes((1 + random.below(8)) * sectorBytes)]
    await model.change(sectorFacts(volumeName, first, bytes), () => volume.write(first * sectorBytes, bytes))
    this.#volume = volume
  }
}
