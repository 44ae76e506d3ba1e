/**
 * The bucket that a migration reads. It has only the client's reader, so it can send nothing but GET and HEAD.
 *
 * Invariants: every read of a version names it and its ETag. Every failure is a SourceError, unless the signal aborted.
 */

import type { BucketCount, SourceReport } from '../../core/migration/evidence.ts'
import type { SourceSettings } from '../../core/migration/settings.ts'
import {
  kmsKeyOf,
  isSameEntry,
  type SourceEntry,
  storedHeadersOf,
  type VersionFacts,
} from '../../core/migration/versions.ts'
import { S3Failure } from '../../core/s3/client/failure.ts'
import type { ListedVersion } from '../../core/s3/client/listing.ts'
import type { ObjectHead } from '../../core/s3/client/object-head.ts'
import { splitOrigin } from '../../core/s3/client/origin.ts'
import type { RemotePart } from '../../core/s3/client/parts.ts'
import type { BucketSetting, Found } from '../../core/s3/client/settings.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import type { PassCursor, Restore, SourceTraits } from '../../model/replication/migration.ts'
import type { VersionName } from '../../sdk/api/replication/replica-types.ts'
import type { Download, ListOptions, ObjectName, ReadOptions, S3Reader } from '../s3/reader.ts'
import { completeListing } from './listing/complete.ts'
import type { Current, Lister } from './listing/cross-check.ts'
import { latePrefixes } from './listing/directory-order.ts'
import { type Entries, flattened, paged, type Pages } from './listing/streams.ts'
import { identified } from './off-site.ts'

/** Tells a failure of the source from one of this cluster. */
export class SourceError extends StoreError {}

/** The listing must be read again, in the way that these traits need. */
export class TraitsFound extends StoreError {
  readonly traits: SourceTraits

  constructor(traits: SourceTraits) {
    super(
      'CHANGED',
      traits.isOffSiteCopy
        ? 'the source holds an off-site copy: add --restore or --no-restore'
        : 'the source needs another kind of listing: run "holdfast migrate start BUCKET --from URL/BUCKET", which finds it',
    )
    this.traits = traits
  }
}

export interface SourceParts extends SourceTraits {
  readonly reader: S3Reader
  readonly bucket: string
  /** It implies `isOffSiteCopy`. With that set to false, a copy is listed without reading its metadata. */
  readonly restore?: Restore | undefined
  readonly isDeclaredCopy?: boolean | undefined
  readonly signal: AbortSignal
}

/** The versions of one key that are searched for a second opinion. */
const relistedMax = 10_000
/** The versions of an off-site copy whose metadata is read ahead of the copying. */
const identifiedAhead = 32

const emptyEtag = 'd41d8cd98f00b204e9800998ecf8427e'

/** Without the source's prefix, these settings would match other keys. */
const namesKeys: readonly string[] = ['policy', 'lifecycle', 'notification']

function entryOf({ key, versionId, isDeleteMarker, size, etag, modifiedMs, storageClass }: ListedVersion): SourceEntry {
  const remote = { versionId, etag }
  const id = versionId ?? nullVersionId
  // SeaweedFS lists an empty object without an ETag.
  const s3Etag = etag === '' && size === 0 && !isDeleteMarker ? emptyEtag : etag
  return { key, versionId: id, isDeleteMarker, size, s3Etag, modifiedMs, storageClass, remote }
}

function nameOf({ key, remote }: SourceEntry): ObjectName {
  return { key, versionId: remote.versionId }
}

/** A refusal is no proof that there is nothing. */
function valueOf<T>(found: Found<T>): T | undefined {
  if (found.state === 'denied') throw new SourceError('PERMISSION_DENIED', found.reason)
  return found.state === 'set' ? found.value : undefined
}

export class Source {
  readonly #parts: SourceParts
  /** False once the store has said that it has no tags. */
  #hasTags = true
  #hasLatePrefixes = false
  #lockSetting: SourceSettings | undefined
  #isMinio: Promise<boolean> | undefined

  constructor(parts: SourceParts) {
    const { restore, isOffSiteCopy = restore !== undefined } = parts
    this.#parts = { ...parts, isOffSiteCopy: isOffSiteCopy && restore !== 'no' }
  }

  /** Undefined unless the source is read as an off-site copy. */
  get restore(): Restore | undefined {
    return this.#parts.isOffSiteCopy ? (this.#parts.restore ?? 'versions') : undefined
  }

  #versions(options: Omit<ListOptions, 'signal'>): ReturnType<S3Reader['versions']> {
    const { reader, bucket, restore, signal } = this.#parts
    return reader[restore === 'current' ? 'objects' : 'versions'](bucket, { ...options, signal })
  }

  readonly #fail = (thrown: unknown): never => {
    if (this.#parts.signal.aborted || thrown instanceof SourceError) throw thrown
    const { code, message, details } = asStoreError(thrown, 'read the source')
    throw new SourceError(code, message, { cause: thrown, details })
  }

  async *#entriesOf(pages: AsyncIterable<readonly ListedVersion[]>): Pages {
    try {
      for await (const page of pages) yield page.map(entryOf)
    } catch (error) {
      this.#fail(error)
    }
  }

  #listed(range: Omit<ListOptions, 'signal'>): Pages {
    return this.#entriesOf(this.#versions(range))
  }

  async #current(key: string): Promise<Current> {
    const { reader, bucket, restore, signal } = this.#parts
    try {
      const head = await reader.head(bucket, { key }, { signal })
      if (head === undefined) return 'absent'
      const versionId = restore === 'current' ? undefined : head.versionId
      return entryOf({ ...head, key, versionId, isLatest: true, isDeleteMarker: false, ownerId: undefined })
    } catch {
      await this.probe()
      return 'unreadable'
    }
  }

  /** As the source lists them, without the ids and times that an off-site copy carries. */
  pages(): AsyncIterable<readonly SourceEntry[]> {
    return this.#listed({})
  }

  #latePrefixes(): Promise<string[]> {
    const { reader, bucket, signal } = this.#parts
    return latePrefixes(reader.objects(bucket, { allowsUnsorted: true, signal })).catch(this.#fail)
  }

  /** Lists all objects, and rejects with TraitsFound if `entries` may leave some out. */
  async checkOrder(): Promise<void> {
    if (this.canResume && (await this.#latePrefixes()).length > 0) throw new TraitsFound({ hasDirectoryOrder: true })
  }

  /** False if `entries` takes no cursor. */
  get canResume(): boolean {
    return this.#parts.hasDirectoryOrder !== true
  }

  /** A store may answer anything for a marker that names a deleted version, and MinIO lists nothing below an object. */
  async canResumeAt({ key, within }: PassCursor): Promise<boolean> {
    if (!this.canResume || (within !== undefined && !(await this.has({ key, versionId: within.versionId }))))
      return false
    for (const { index } of (await this.isMinio()) ? key.matchAll(/\//g) : []) {
      const above = key.slice(0, index)
      if ((await this.#listed({ prefix: above, pageSize: 1 }).next()).value?.[0]?.key === above) return false
    }
    return true
  }

  /** Without `crossChecks`, it trusts one listing of versions. */
  async *entries(cursor?: PassCursor, crossChecks = true): Entries {
    const { reader, bucket, signal, isOffSiteCopy } = this.#parts
    const lister: Lister = {
      versions: (range) => this.#listed(range),
      objects: (range) => this.#entriesOf(reader.objects(bucket, { ...range, signal })),
      current: (key) => this.#current(key),
    }
    const late = this.canResume ? [] : await this.#latePrefixes()
    this.#hasLatePrefixes = late.length > 0
    const listed = completeListing(lister, { cursor, latePrefixes: late, isMinio: await this.isMinio(), crossChecks })
    const head = (entry: SourceEntry): Promise<ObjectHead | undefined> => this.peek(entry).catch(() => undefined)
    yield* isOffSiteCopy ? flattened(identified(paged(listed, identifiedAhead), head)) : listed
  }

  /** Undefined unless `entries` gives everything that the source counts. */
  async count(): Promise<BucketCount | undefined> {
    const { reader, bucket, signal, isOffSiteCopy } = this.#parts
    return reader.root === '' && !isOffSiteCopy ? reader.count(bucket, await this.isMinio(), { signal }) : undefined
  }

  /** After `entries` has ended. */
  async report(): Promise<SourceReport> {
    return { count: await this.count(), isMinio: await this.isMinio(), hasLatePrefixes: this.#hasLatePrefixes }
  }

  /** Rejects unless the source answers, so that an outage is not blamed on one object. */
  async probe(): Promise<void> {
    await this.#versions({ pageSize: 1 }).next().catch(this.#fail)
  }

  /** It reads no version, so one that cannot be read does not fail it. */
  stillLists(entry: SourceEntry): Promise<boolean> {
    return new Source({ ...this.#parts, isOffSiteCopy: false }).lists(entry.key, (one) => isSameEntry(one, entry))
  }

  /** Whether a new listing of the key has an entry like this. True if the key has too many versions to tell. */
  async lists(key: string, isWanted: (entry: SourceEntry) => boolean): Promise<boolean> {
    const listed = this.#listed({ prefix: key })
    const head = async (entry: SourceEntry) => (entry.key === key ? await this.peek(entry) : undefined)
    let seen = 0
    for await (const page of this.#parts.isOffSiteCopy ? identified(listed, head) : listed) {
      for (const entry of page) {
        if (entry.key !== key) return false
        if (isWanted(entry) || ++seen >= relistedMax) return true
      }
    }
    return false
  }

  /** Asks for the version itself, because a listing may leave it out. */
  async has({ key, versionId }: VersionName): Promise<boolean> {
    const { reader, bucket, signal, isOffSiteCopy } = this.#parts
    if (!isOffSiteCopy) return reader.exists(bucket, { key, versionId }, { signal }).catch(this.#fail)
    const current = await reader.head(bucket, { key }, { signal }).catch(this.#fail)
    const currentId = current && (splitOrigin(current.metadata, current.size).origin ?? current).versionId
    if (current !== undefined && (currentId ?? nullVersionId) === versionId) return true
    return this.lists(key, (entry) => entry.versionId === versionId)
  }

  #options({ key, size, remote }: SourceEntry): ReadOptions {
    const options = { signal: this.#parts.signal, ifMatch: remote.etag, checksums: true }
    // MinIO lists an encrypted folder with another ETag than it serves. The size, which `bytes` checks, proves its content.
    return size === 0 && key.endsWith('/') ? { ...options, ifMatch: undefined } : options
  }

  /** SeaweedFS compares `If-Match` with the key's newest version. A version with an id cannot change, so it needs none. */
  #read<T>(entry: SourceEntry, send: (options: ReadOptions) => Promise<T>): Promise<T> {
    const options = this.#options(entry)
    const hasId = (entry.remote.versionId ?? nullVersionId) !== nullVersionId
    return send(options)
      .catch((error: unknown) => {
        if (!hasId || !(error instanceof S3Failure) || error.status !== 412) throw error
        return send({ ...options, comparesLocally: true })
      })
      .catch(this.#fail)
  }

  async head(entry: SourceEntry, partNumber?: number): Promise<ObjectHead> {
    const { reader, bucket } = this.#parts
    const head = await this.#read(entry, (options) => reader.head(bucket, nameOf(entry), { ...options, partNumber }))
    if (head === undefined)
      throw new SourceError('NOT_FOUND', 'the source lists it, but answers that it does not exist')
    return head
  }

  /** A HEAD without the ETag, which some stores list wrongly for an encrypted object. */
  peek(entry: SourceEntry): Promise<ObjectHead> {
    return this.head({ ...entry, remote: { ...entry.remote, etag: '' } })
  }

  /** One page. Empty if the source does not list parts, or the key may not. */
  async parts(entry: SourceEntry, after: number): Promise<RemotePart[]> {
    const { reader, bucket, signal } = this.#parts
    const found = await reader.parts(bucket, nameOf(entry), after, { signal }).catch(this.#fail)
    return found.state === 'set' ? found.value : []
  }

  open(entry: SourceEntry, range?: ReadOptions['range']): Promise<Download> {
    const { reader, bucket } = this.#parts
    return this.#read(entry, (options) => reader.get(bucket, nameOf(entry), { ...options, checksums: !range, range }))
  }

  /** Continues a body that is cut short where it ended, as long as each request brings something. */
  async *bytes(entry: SourceEntry, start: number, size: number, opened?: Download): AsyncGenerator<Uint8Array> {
    const end = start + size
    for (let offset = start, first = opened; offset < end || first !== undefined; first = undefined) {
      const before = offset
      const range = end - offset === entry.size ? undefined : { offset, length: end - offset }
      const { head, body, discard } = first ?? (await this.open(entry, range))
      try {
        if (head.size !== entry.size) {
          throw new SourceError('CHANGED', `the source lists ${entry.size} bytes, but sends ${head.size}`)
        }
        for await (const piece of body) {
          offset += piece.length
          yield piece
        }
      } catch (error) {
        const { code } = asStoreError(error, 'read the source')
        if (offset === before || (code !== 'UNAVAILABLE' && code !== 'TIMEOUT')) this.#fail(error)
      } finally {
        discard()
      }
    }
  }

  /** Without the lock. It costs a request only if the version has tags. */
  async facts(entry: SourceEntry, head: ObjectHead): Promise<VersionFacts> {
    const { origin, metadata } =
      this.#parts.restore === 'no'
        ? { origin: undefined, metadata: head.metadata }
        : splitOrigin(head.metadata, head.size)
    if (origin !== undefined && !this.#parts.isOffSiteCopy) throw new TraitsFound({ isOffSiteCopy: true })
    if (origin !== undefined && entry.isIdentified !== true) {
      throw new SourceError('UNAVAILABLE', 'the version id in its metadata could not be read with the listing')
    }
    if (head.missingMetadata > 0) {
      throw new SourceError(
        'INVALID_ARGUMENT',
        `the source cannot send ${head.missingMetadata} of its metadata entries`,
      )
    }
    return {
      contentType: origin?.isBinary || head.contentType === '' ? 'application/octet-stream' : head.contentType,
      metadata,
      headers: origin?.expires ? { ...storedHeadersOf(head), expires: origin.expires } : storedHeadersOf(head),
      // A rule sends no checksum, so that of a copy is the store's own.
      checksum: origin === undefined ? head.checksum : undefined,
      isEncrypted: origin?.isEncrypted ?? head.encryption !== undefined,
      // The key of an off-site copy is the store's own.
      kms: origin === undefined ? kmsKeyOf(head) : undefined,
      tags: origin?.tags ?? ((head.tagCount ?? 0) > 0 ? await this.#countedTags(entry) : undefined),
    }
  }

  /** A store leaves out the headers of tags and locks that the key may not read, so this asks for what is absent. */
  async allFacts(entry: SourceEntry, hasLocks: boolean): Promise<VersionFacts> {
    const { reader, bucket, signal } = this.#parts
    const head = await this.head(entry)
    if (head.size !== entry.size)
      throw new SourceError('CHANGED', `the source lists ${entry.size} bytes, but has ${head.size}`)
    const facts = await this.facts(entry, head)
    const tags = facts.tags ?? (head.tagCount === undefined ? await this.#tags(entry) : undefined)
    if (this.restore !== undefined) {
      // One copy may have strayed into a bucket whose other objects depend on their locks.
      if (entry.isIdentified || this.#parts.isDeclaredCopy) return { ...facts, tags }
      this.#lockSetting ??= await this.settings(['object-lock'])
    }
    if (!hasLocks && this.#lockSetting?.['object-lock']?.state !== 'set')
      return { ...facts, tags, retention: head.retention, legalHold: head.legalHold }
    const name = nameOf(entry)
    const retention = head.retention ?? valueOf(await reader.retention(bucket, name, { signal }).catch(this.#fail))
    const legalHold = head.legalHold ?? valueOf(await reader.legalHold(bucket, name, { signal }).catch(this.#fail))
    return { ...facts, tags, retention, legalHold }
  }

  /** The key of a rule may read tags only without a version id, which gives those of the current version. */
  async #readTags(entry: SourceEntry): ReturnType<S3Reader['tags']> {
    const { reader, bucket, signal } = this.#parts
    const found = await reader.tags(bucket, nameOf(entry), { signal }).catch(this.#fail)
    if (found.state !== 'denied' || this.restore !== 'versions') return found
    const current = await this.#current(entry.key)
    if (typeof current === 'string' || current.versionId !== entry.remote.versionId) return found
    return reader.tags(bucket, { key: entry.key }, { signal }).catch(this.#fail)
  }

  /** For a version whose head has announced tags. */
  async #countedTags(entry: SourceEntry): Promise<VersionFacts['tags']> {
    const found = await this.#readTags(entry)
    if (found.state === 'unsupported') {
      throw new SourceError('INVALID_ARGUMENT', `it has tags, but the source does not send them: ${found.reason}`)
    }
    return valueOf(found)
  }

  async #tags(entry: SourceEntry): Promise<VersionFacts['tags']> {
    if (!this.#hasTags) return undefined
    const found = await this.#readTags(entry)
    if (found.state === 'unsupported') this.#hasTags = false
    // The key of a rule needs no right to tags. A restore reports that as a loss.
    return this.restore !== undefined && found.state !== 'set' ? undefined : valueOf(found)
  }

  /** Why the key may not read the tags of the first object, if it may not. */
  async denialOfTags(): Promise<string | undefined> {
    const { reader, bucket, signal } = this.#parts
    for await (const page of this.pages()) {
      const entry = page.find(({ isDeleteMarker }) => !isDeleteMarker)
      if (entry === undefined) continue
      const tags = await reader.tags(bucket, nameOf(entry), { signal }).catch(() => undefined)
      return tags?.state === 'denied' ? tags.reason : undefined
    }
    return undefined
  }

  isMinio(): Promise<boolean> {
    const { reader, bucket, signal } = this.#parts
    return (this.#isMinio ??= reader.isMinio(bucket, { signal }).catch(this.#fail))
  }

  /** Undefined for another store than MinIO. */
  async minioLimits(): Promise<SourceSettings['minio']> {
    const { reader, bucket, signal } = this.#parts
    return (await this.isMinio()) ? reader.minioLimits(bucket, { signal }).catch(this.#fail) : undefined
  }

  async settings(names: readonly (BucketSetting | 'policy')[]): Promise<SourceSettings> {
    const { reader, bucket, signal } = this.#parts
    const read = async (name: BucketSetting | 'policy'): Promise<[string, Found<unknown>]> => {
      const found = await (name === 'policy'
        ? reader.policy(bucket, { signal })
        : reader.setting(bucket, name, { signal }))
      const isMisplaced = found.state === 'set' && reader.root !== '' && namesKeys.includes(name)
      return [
        name,
        isMisplaced ? { state: 'denied', reason: 'it is for a whole bucket, and only a prefix moves' } : found,
      ]
    }
    return Object.fromEntries(await Promise.all(names.map(read)).catch(this.#fail))
  }
}
