/** The two buckets of a soak: their settings, and the requests whose results are checked against their models. */

import {
  CreateBucketCommand,
  DeleteObjectCommand,
  type LifecycleRule,
  ListMultipartUploadsCommand,
  PutBucketLifecycleConfigurationCommand,
  type PutObjectCommandInput,
} from '@aws-sdk/client-s3'
import { deleteMarker, type Expiry, ObjectModel, type Versions } from '../checks/object-model.ts'
import { lifecycleDayMs } from '../sites.ts'
import { type Bucket, buckets, etagOf, type Gateway, type Listing, type Version } from './gateway.ts'
import type { Journal } from './journal.ts'

/** Under this prefix, objects of the plain bucket expire, and noncurrent versions of the other. */
export const expiringPrefix = 'old/'
/** The prefix of the other keys. It differs from the rules' prefix only in the last character. */
export const keptPrefix = 'old-'
const expiryDays = 2
const abortDays = 5
/** A noncurrent version that only its lock keeps from the lifecycle rule. */
export const lockedKey = `${expiringPrefix}locked`

const expiring = { Status: 'Enabled', Filter: { Prefix: expiringPrefix } } as const
const rules: Record<Bucket, LifecycleRule[]> = {
  plain: [
    { ...expiring, Expiration: { Days: expiryDays } },
    { Status: 'Enabled', Filter: {}, AbortIncompleteMultipartUpload: { DaysAfterInitiation: abortDays } },
  ],
  versioned: [{ ...expiring, NoncurrentVersionExpiration: { NoncurrentDays: expiryDays } }],
}

export async function createBuckets(gateway: Gateway): Promise<void> {
  for (const Bucket of Object.values(buckets))
    await gateway.s3.send(new CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: Bucket === 'versioned' }))
}

export async function setLifecycleRules(gateway: Gateway): Promise<void> {
  for (const Bucket of Object.values(buckets)) {
    const LifecycleConfiguration = { Rules: rules[Bucket] }
    await gateway.s3.send(new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration }))
  }
}

export async function openUploads(gateway: Gateway): Promise<number> {
  return (await gateway.s3.send(new ListMultipartUploadsCommand({ Bucket: buckets.plain }))).Uploads?.length ?? 0
}

/** A change of a key that is not settled does nothing. */
export class CheckedBucket {
  readonly name: Bucket
  readonly model = new ObjectModel()
  readonly #journal: Journal

  constructor(name: Bucket, journal: Journal) {
    this.name = name
    this.#journal = journal
  }

  #expiryOf(key: string, versions: Versions): Expiry | undefined {
    const left = this.name === 'plain' ? [] : versions.slice(0, 1)
    if (!key.startsWith(expiringPrefix) || key === lockedKey || left.length === versions.length) return undefined
    return { versions: left, notBeforeMs: Date.now() + expiryDays * lifecycleDayMs }
  }

  async #change(key: string, next: (before: Versions) => Versions, send: () => Promise<unknown>): Promise<boolean> {
    const before = this.model.settled(key)
    if (before === undefined) return false
    const versions = next(before)
    const change = this.model.change(key, versions, Date.now(), this.#expiryOf(key, versions))
    await send()
    change.acknowledged()
    return true
  }

  async put(gateway: Gateway, key: string, bytes: Uint8Array, more?: Partial<PutObjectCommandInput>): Promise<void> {
    const etag = etagOf(bytes)
    const next = (before: Versions): Versions => (this.name === 'plain' ? [etag] : [etag, ...before])
    if (await this.#change(key, next, () => gateway.put(this.name, key, bytes, more)))
      this.#journal.count(etag.includes('-') ? 'multipart puts' : 'puts', bytes.length)
  }

  /** Without `version`, it adds a marker to a versioned key. */
  async delete(gateway: Gateway, Key: string, version?: Version): Promise<void> {
    const next = (before: Versions): Versions => {
      if (version !== undefined) return before.filter((etag) => etag !== version.etag)
      return this.name === 'plain' ? [] : [deleteMarker, ...before]
    }
    const command = new DeleteObjectCommand({ Bucket: this.name, Key, VersionId: version?.id })
    if (await this.#change(Key, next, () => gateway.s3.send(command))) this.#journal.count('deletes')
  }

  /** For a key without versions. */
  async get(gateway: Gateway, key: string): Promise<void> {
    const startMs = Date.now()
    const bytes = await gateway.get(this.name, key)
    this.model.observe(key, bytes === undefined ? [] : [etagOf(bytes)], { startMs, endMs: Date.now() })
    this.#journal.count('gets')
  }

  /** For a version that has just been listed, and that nothing may remove. */
  async getVersion(gateway: Gateway, key: string, { etag, id }: Version): Promise<void> {
    if (etag === deleteMarker) return
    const bytes = await gateway.get(this.name, key, id)
    const found = bytes === undefined ? 'nothing' : etagOf(bytes)
    if (found !== etag)
      this.#journal.find(`${this.name}/${key} at ${gateway.name}`, `a get of ${etag} returns ${found}`)
    this.#journal.count('gets')
  }

  async list(gateway: Gateway, prefix: string): Promise<Listing> {
    const startMs = Date.now()
    const listing = await gateway.list(this.name, prefix)
    const etags = new Map([...listing].map(([key, versions]) => [key, versions.map(({ etag }) => etag)]))
    this.model.observeAll(prefix, etags, { startMs, endMs: Date.now() })
    this.#journal.count('listings')
    return listing
  }
}
