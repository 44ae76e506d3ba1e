/**
 * Brings a bucket of a point into a new one. That is a read-only replica meanwhile, and the versions arrive as imports,
 * which can be repeated in any order.
 */

import { Semaphore } from '../../base/async/semaphore.ts'
import { concatBytes, copyBytes, toHex, utf8 } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { plainSizeOf, s3EtagOf, sequenceOf, versionIdOf } from '../../core/meta/objects/versions.ts'
import { bucketKeys, bucketSettingsRecord, noSettings } from '../../core/meta/schema/bucket-settings.ts'
import { keyParts, keys } from '../../core/meta/schema/keys.ts'
import { historyRecord, type ObjectRecord, objectRecord, type PageChunk } from '../../core/meta/schema/records.ts'
import type { GetCount } from '../../model/archive/get.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import type { BucketChange, BucketConfig } from '../../model/objects/bucket-config.ts'
import { archivePeer, type ReplicaVersion } from '../../model/replication/pairing.ts'
import type { JobRun } from '../../replication/jobs/types.ts'
import type { ImportedObject, ImportedPart, ImportSession } from '../../sdk/api/replication/replica-types.ts'
import { hasCode } from '../../sdk/volumes/heads.ts'
import { mapped, recordIn, scanPrefix } from '../image/records.ts'
import type { Batches } from '../types.ts'
import type { PointContent } from './content.ts'
import type { GetProgress, GetSource } from './progress.ts'

/** Set with the bucket's creation, so that a later run can tell its bucket from a user's. */
const ownerTag = 'holdfast-archive-get'
/** A version takes one permit for each MiB, up to half of them. */
const permits = 64
const permitBytes: number = 2 ** 20
/** The memory for the versions between two saves of the position, and what each takes beside its record. */
const groupBytes: number = 32 * 2 ** 20
const versionBytes = 1024

interface Archived {
  readonly key: string
  readonly object: ObjectRecord
  readonly isMarker: boolean
  readonly recordBytes: number
  firstPage?: readonly PageChunk[] | undefined
}

interface BucketRange {
  readonly name: string
  readonly number: number
  readonly prefix: string
}

export class BucketSource implements GetSource {
  readonly kind = 'bucket'
  readonly #run: JobRun
  readonly #content: PointContent
  readonly #range: BucketRange
  /** Of the pairing, and the value of the tag. */
  readonly #id: string

  constructor(run: JobRun, content: PointContent, range: BucketRange) {
    checkBucketName(run.job.name)
    this.#run = run
    this.#content = content
    this.#range = range
    this.#id = run.job.number.toString(16).padStart(32, '0')
  }

  async count(): Promise<GetCount> {
    const total = { items: 0, bytes: 0 }
    for await (const batch of this.#versions()) {
      total.items += batch.length
      total.bytes += bytesOf(batch)
    }
    return total
  }

  async copy(progress: GetProgress): Promise<void> {
    const { store, job, signal } = this.#run
    const stored = await recordIn(this.#content.table, bucketKeys.settings(this.#range.name), bucketSettingsRecord)
    const { versioning, objectLock, encryption, kms, minioCompatible } = stored ?? noSettings
    if (progress.done.items < (progress.state.found?.items ?? 0)) {
      if (progress.done.items === 0) {
        await this.#create({ ...(versioning && { versioning }), ...(objectLock && { objectLock: {} }) })
      }
      await this.#fill(progress)
    }
    if (!(await this.#isOwn())) return
    await store.replica.unpair(job.name, { id: this.#id, signal })
    // These come last, because they would refuse or lock versions that are older than the settings.
    const late = JSON.parse(JSON.stringify({ objectLock, encryption, minioCompatible })) as BucketChange
    const configure = (change: BucketChange): Promise<unknown> =>
      store.buckets.configure(job.name, { ...change, tags: null, feed: null }, { signal, keepOrigins: true })
    await configure(kms ? { ...late, kms } : late).catch((error: unknown) => {
      // Another cluster may lack the name. The bucket then has SSE-S3, like its versions.
      const lacksName =
        hasCode(error, 'INCOMPATIBLE_VERSION') || (isStoreError(error) && error.details.reason === 'undeclared-kms-key')
      if (kms === undefined || !lacksName) throw error
      return configure(late)
    })
  }

  async *#versions(): Batches<Archived> {
    const { table } = this.#content
    const { number, prefix } = this.#range
    yield* mapped(scanPrefix(table, keys.object(number, prefix)), ({ key, value }) => ({
      key: keyParts.objectKey(key),
      object: decode(objectRecord, value),
      isMarker: false,
      recordBytes: key.length + value.length,
    }))
    yield* mapped(scanPrefix(table, concatBytes([keys.historyStart(number), utf8(prefix)])), ({ key, value }) => ({
      key: keyParts.historyKey(key),
      ...decode(historyRecord, value),
      recordBytes: key.length + value.length,
    }))
  }

  async #isOwn(): Promise<boolean> {
    const { store, job, signal } = this.#run
    return (await store.buckets.get(job.name, { signal })).config.tags?.[ownerTag] === this.#id
  }

  async #create(config: BucketConfig): Promise<void> {
    const { store, job, signal } = this.#run
    try {
      // The cluster's defaults for these two would refuse older versions.
      const first = { ...config, encryption: null, minioCompatible: null, tags: { [ownerTag]: this.#id } }
      await store.buckets.create(job.name, { config: first, signal })
    } catch (error) {
      if (!hasCode(error, 'ALREADY_EXISTS')) throw error
      if (!(await this.#isOwn())) throw new StoreError(error.code, `bucket ${job.name} exists: give --into a new name`)
    }
    const terms = { id: this.#id, side: 1, role: 'replica', prefix: '', twoWay: false, peer: archivePeer } as const
    await store.replica.pair(job.name, terms, { signal })
  }

  async #fill(progress: GetProgress): Promise<void> {
    const { store, job, generation, signal } = this.#run
    const session = await store.replica.open(job.name, { id: this.#id, generation, signal })
    const running = new Semaphore(permits)
    let mayBePresent = progress.isResumed
    let failure: StoreError | undefined
    const bring = (archived: Archived): Promise<unknown> =>
      this.#import(session, archived, mayBePresent).catch((error: unknown) => {
        if (!concernsOneVersion(error)) throw error
        return progress.noteMissing(archived.key, versionIdOf(archived.object), archived.object.size, error)
      })
    for await (const group of this.#groups(progress.done.items)) {
      for (const archived of await this.#inStoredOrder(group)) {
        const weight = Math.min(permits / 2, 1 + Math.floor(archived.object.size / permitBytes))
        const release = await running.acquire(weight, signal)
        if (failure !== undefined) throw failure
        void bring(archived)
          .catch((error: unknown) => (failure ??= asStoreError(error, 'import a version')))
          .finally(release)
      }
      const releaseAll = await running.acquire(permits, signal)
      releaseAll()
      if (failure !== undefined) throw failure
      await progress.advance({ items: group.length, bytes: bytesOf(group) })
      mayBePresent = false
    }
  }

  async *#groups(skipped: number): AsyncGenerator<Archived[]> {
    const group: Archived[] = []
    let [position, bytes] = [0, 0]
    for await (const batch of this.#versions()) {
      for (const archived of batch) {
        if (position++ < skipped) continue
        group.push(archived)
        bytes += versionBytes + archived.recordBytes
        if (bytes < groupBytes) continue
        yield group.splice(0)
        bytes = 0
      }
    }
    if (group.length > 0) yield group
  }

  /** Manifest ids are random. In the order of the keys, each small object would download its own ranges of two tables. */
  async #inStoredOrder(group: Archived[]): Promise<Archived[]> {
    const small = group.filter(({ object }) => object.chunks === 1 && object.attributes?.parts === undefined)
    for (const archived of small.sort((a, b) => (a.object.manifest < b.object.manifest ? -1 : 1))) {
      const page = await this.#content.page(archived.object, 0).catch((error: unknown) => {
        if (!concernsOneVersion(error)) throw error
        return undefined
      })
      archived.firstPage = page?.map((chunk) => ({ ...chunk, root: copyBytes(chunk.root) }))
    }
    return group.sort((a, b) => (a.firstPage?.[0]?.id ?? 0) - (b.firstPage?.[0]?.id ?? 0))
  }

  async #import(session: ImportSession, archived: Archived, mayBePresent: boolean): Promise<unknown> {
    const { store, job, signal } = this.#run
    const { object } = archived
    const version = versionOf(archived)
    const options = { replace: 'never', signal } as const
    if (archived.isMarker) return session.putMarker(version, options)
    if (mayBePresent) {
      const there = await store.replica.version(job.name, version, { signal })
      if (there?.sequence === version.sequence) return
    }
    const imported = { version, ...attributesOf(object), cipherText: this.#content.cipherText(object) }
    if (object.attributes?.parts !== undefined) return session.putParts(imported, this.#parts(object), options)
    const firstPage = archived.firstPage ?? (await this.#content.page(object, 0))
    const chunkSizes = firstPage.map(({ length }) => length)
    const stream = (): AsyncIterable<Uint8Array> => this.#content.bytes(object, firstPage)
    // A stream would take the buffer of a whole chunk.
    const body = object.size > permitBytes ? stream : await gathered(stream())
    return session.put(imported, body, { ...options, chunkSizes })
  }

  async *#parts(object: ObjectRecord): AsyncGenerator<ImportedPart> {
    for await (const part of this.#content.parts(object)) {
      const { number, size, s3Etag, more } = part
      yield { number, size, s3Etag, checksum: more.checksum, body: () => this.#content.bytes(part) }
    }
  }
}

function concernsOneVersion(error: unknown): error is StoreError {
  return (['DATA_LOST', 'CONFLICT', 'INVALID_ARGUMENT'] as const).some((code) => hasCode(error, code))
}

async function gathered(stream: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const pieces: Uint8Array[] = []
  for await (const piece of stream) pieces.push(piece)
  return concatBytes(pieces)
}

function bytesOf(versions: readonly Archived[]): number {
  return versions.reduce((sum, { object }) => sum + object.size, 0)
}

function versionOf({ key, object, isMarker }: Archived): ReplicaVersion {
  return {
    key,
    versionId: versionIdOf(object),
    sequence: sequenceOf(object),
    updated: 0,
    isDeleteMarker: isMarker,
    size: plainSizeOf(object),
    etag: toHex(object.etag),
    s3Etag: s3EtagOf(object),
    isEncrypted: object.attributes?.encryption !== undefined,
    kms: object.attributes?.encryption?.kms,
    modifiedMs: object.modifiedMs,
    isForeign: object.foreignId !== undefined,
  }
}

function attributesOf(object: ObjectRecord): Omit<ImportedObject, 'version'> {
  const { contentType, localRetention: local } = object
  const { headers, tags, retention: own, legalHold, checksum } = object.attributes ?? {}
  const metadata = Object.fromEntries(object.metadata.pairs().map(({ name, value }) => [name, value]))
  const retention = (local?.untilMs ?? 0) > (own?.untilMs ?? 0) ? local : own
  return { contentType, metadata, headers, tags, retention, legalHold, checksum }
}
