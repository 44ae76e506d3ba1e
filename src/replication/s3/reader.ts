/** Reads another S3 store. Invariant: it sends only GET and HEAD. */

import { fromUtf8 } from '../../base/bytes.ts'
import type { BucketCount } from '../../core/migration/evidence.ts'
import type { MinioLimits } from '../../core/migration/settings.ts'
import { type RemoteAcl, readAcl, readLegalHold, readRetention, readTags } from '../../core/s3/client/attributes.ts'
import { checkRoot, invalidAnswer, readDocument, rootName } from '../../core/s3/client/document.ts'
import { S3Failure } from '../../core/s3/client/failure.ts'
import { isMadeMarker } from '../../core/s3/client/generations.ts'
import {
  type ListedBucket,
  type ListedVersion,
  ListingOrder,
  type ListingPage,
  type ListingRange,
  readBuckets,
  readListing,
} from '../../core/s3/client/listing.ts'
import { type ObjectHead, readObjectHead } from '../../core/s3/client/object-head.ts'
import { readParts, type RemotePart } from '../../core/s3/client/parts.ts'
import type { S3Call } from '../../core/s3/client/request.ts'
import { absenceOf, type BucketSetting, type Found } from '../../core/s3/client/settings.ts'
import type { XmlElement } from '../../core/s3/xml.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Retention, Tags } from '../../model/objects/attributes.ts'
import type { HttpResponse } from '../../ports/http/client.ts'
import { minioCount, rgwCount } from './bucket-count.ts'
import { type CallOptions, readBody, type S3Connection } from './connection.ts'
import { detectMinio } from './detect-minio.ts'
import { GenerationLister } from './generations.ts'
import { minioLimits } from './minio-limits.ts'

export interface ObjectName {
  readonly key: string
  /** Undefined: the current version. */
  readonly versionId?: string | undefined
}

export interface ReadOptions extends CallOptions {
  /** An ETag without quotes. The read fails with CHANGED if the object has another. */
  readonly ifMatch?: string | undefined
  /** `ifMatch` is compared with the answer, and not sent. */
  readonly comparesLocally?: boolean | undefined
  readonly partNumber?: number | undefined
  /** Without a length, it runs to the end. */
  readonly range?: { readonly offset: number; readonly length?: number | undefined } | undefined
  /** Asks for the stored checksum. */
  readonly checksums?: boolean | undefined
}

export interface ListOptions extends CallOptions, ListingRange {
  readonly pageSize?: number | undefined
  /** Moves the boundaries of all later pages. */
  readonly firstPageSize?: number | undefined
  /** Saves the requests that correct a listing's ETags. */
  readonly ignoresEtags?: boolean | undefined
}

/** The caller must read the body or discard it. */
export interface Download {
  readonly head: ObjectHead
  /** Exactly `head.length` bytes as they are stored, or an error. A failure here is not retried. */
  readonly body: AsyncIterable<Uint8Array>
  discard(): void
}

type ReadCall = S3Call & { readonly method: 'GET' | 'HEAD' }
type Pages = AsyncGenerator<readonly ListedVersion[], void>

const bucketsMax = 100_000

function objectCall(method: ReadCall['method'], bucket: string, name: ObjectName, options: ReadOptions): ReadCall {
  const { ifMatch, partNumber, range, checksums } = options
  const headers: Record<string, string> = {}
  if (ifMatch && options.comparesLocally !== true) headers['if-match'] = `"${ifMatch}"`
  if (checksums === true) headers['x-amz-checksum-mode'] = 'ENABLED'
  if (range !== undefined) {
    headers['range'] = `bytes=${range.offset}-${range.length === undefined ? '' : range.offset + range.length - 1}`
  }
  return { method, bucket, key: name.key, query: { versionId: name.versionId, partNumber }, headers }
}

/** A store that ignores a condition, a version id or a range would otherwise pass off other bytes as those asked for. */
function checkedHead(response: HttpResponse, { versionId }: ObjectName, options: ReadOptions): ObjectHead {
  const { ifMatch, range, partNumber } = options
  try {
    const head = readObjectHead(response.headers)
    // Some stores give a part its own ETag.
    if (ifMatch && partNumber === undefined && head.etag !== ifMatch) {
      throw new StoreError('CHANGED', 'the object has another ETag now')
    }
    if (versionId !== undefined && versionId !== 'null' && (head.versionId ?? versionId) !== versionId) {
      throw invalidAnswer('it is for another version')
    }
    const offset = range?.offset ?? 0
    const length = Math.min(range?.length ?? Infinity, head.size - offset)
    if (partNumber === undefined && (head.offset !== offset || head.length !== length)) {
      throw invalidAnswer('it is for another range')
    }
    return head
  } catch (error) {
    response.discard()
    throw error
  }
}

/** Tells an object from a document about it. */
function isObject({ headers }: HttpResponse): boolean {
  const isXml = headers['content-type']?.includes('xml') ?? true
  if (headers['x-goog-stored-content-length'] !== undefined) return true
  return Boolean(headers['etag'] && (headers['accept-ranges'] || (headers['last-modified'] && !isXml)))
}

export class S3Reader {
  readonly #connection: S3Connection
  readonly #generations: GenerationLister
  readonly root: string

  /** With `root`, it sees only the keys with that prefix, and names them without it. */
  constructor(connection: S3Connection, root = '') {
    this.root = root
    this.#connection = connection
    this.#generations = new GenerationLister(connection)
  }

  isMinio(bucket: string, options: CallOptions): Promise<boolean> {
    return detectMinio(this.#connection, bucket, this.root, options)
  }

  minioLimits(bucket: string, options: CallOptions): Promise<MinioLimits> {
    return minioLimits(this.#connection, bucket, this.root, options)
  }

  /** The store's own count of the whole bucket. Undefined if it has none, or if a right or a proxy withholds it. */
  count(bucket: string, isMinio: boolean, options: CallOptions): Promise<BucketCount | undefined> {
    return (isMinio ? minioCount : rgwCount)(this.#connection, bucket, options).catch((error: unknown) => {
      if (options.signal.aborted) throw error
      return undefined
    })
  }

  async buckets(options: CallOptions): Promise<ListedBucket[]> {
    const all = new Map<string, ListedBucket>()
    let token: string | undefined
    do {
      const call: ReadCall = { method: 'GET', bucket: '', query: { 'continuation-token': token } }
      token = await this.#connection.document(call, options, (document) => {
        const [page, before] = [readBuckets(document), all.size]
        for (const bucket of page.buckets) all.set(bucket.name, bucket)
        if (all.size > bucketsMax) throw invalidAnswer(`it has more than ${bucketsMax} buckets`)
        if (page.token !== undefined && all.size === before) throw invalidAnswer('the listing repeats a page')
        return page.token
      })
    } while (token !== undefined)
    return [...all.values()]
  }

  /** The current objects, page by page. A page may be empty. Throws CORRUPT for a repeated or unsorted page. */
  objects(bucket: string, options: ListOptions): Pages {
    return this.#pages(bucket, { 'list-type': 2 }, { 'start-after': this.#marker(options) }, options)
  }

  /** Like `objects`, with all versions and delete markers. A key can span pages. A store without versions lists its objects. */
  async *versions(bucket: string, options: ListOptions): Pages {
    const { dialect } = this.#connection
    const pages = this.#pages(
      bucket,
      { versions: '' },
      { 'key-marker': this.#marker(options), 'version-id-marker': options.afterVersionId },
      options,
    )
    const unlisted = (error: unknown): undefined => {
      if (!dialect.hasGenerations && !(error instanceof S3Failure && error.isNotImplemented)) throw error
      dialect.noteRefused(['null-version'])
    }
    const first = dialect.hasGenerations ? undefined : await pages.next().catch(unlisted)
    if (dialect.hasGenerations) return yield* this.#generationPages(bucket, options)
    if (first === undefined) return yield* this.objects(bucket, options)
    let { after } = options
    for (let page = first; page.done !== true; page = await pages.next()) {
      yield await this.#withServedEtags(bucket, page.value, { ...options, after })
      after = page.value.at(-1)?.key ?? after
    }
  }

  /** For a multipart upload without versioning, SeaweedFS's version listing has an ETag that no other request knows. */
  async #withServedEtags(
    bucket: string,
    entries: readonly ListedVersion[],
    options: ListOptions,
  ): Promise<readonly ListedVersion[]> {
    if (options.ignoresEtags === true) return entries
    const isDoubtful = ({ versionId, size }: ListedVersion): boolean => versionId === 'null' && size > 0
    if (!this.#connection.server.startsWith('SeaweedFS') || !entries.some(isDoubtful)) return entries
    const { signal, prefix, after } = options
    const objects = await this.objects(bucket, { signal, prefix, after, allowsUnsorted: true }).next()
    const listed = new Map((objects.value ?? []).map((object) => [object.key, object]))
    const served: ListedVersion[] = []
    for (const entry of entries) {
      // The read of the version reports a failure.
      const head = (): Promise<ObjectHead | undefined> => this.head(bucket, entry, { signal }).catch(() => undefined)
      const object = isDoubtful(entry)
        ? ((entry.isLatest ? listed.get(entry.key) : undefined) ?? (await head()))
        : undefined
      served.push(object?.size === entry.size ? { ...entry, etag: object.etag } : entry)
    }
    return served
  }

  /** Undefined if there is no such object, or if it is a delete marker. Most stores answer alike for a missing bucket. */
  async head(bucket: string, name: ObjectName, options: ReadOptions): Promise<ObjectHead | undefined> {
    try {
      return await this.#connection.send(
        objectCall('HEAD', bucket, this.#rooted(name), options),
        options,
        (response) => {
          response.discard()
          return checkedHead(response, name, options)
        },
      )
    } catch (error) {
      if (isStoreError(error) && error.code === 'NOT_FOUND' && error.details.reason !== 'no-bucket') return undefined
      throw error
    }
  }

  /** Whether the version exists, as an object or as a delete marker. */
  async exists(bucket: string, name: ObjectName, options: CallOptions): Promise<boolean> {
    if (this.#connection.dialect.hasGenerations) {
      const { key, versionId } = name
      if (versionId === 'null' && (await this.#mayBeVersioned(bucket, options))) return false
      if (isMadeMarker(versionId)) {
        // Such a marker exists only in `versions`, where it is the first entry of its key.
        for await (const [first] of this.versions(bucket, { ...options, prefix: key })) {
          if (first !== undefined) return first.key === key && first.versionId === versionId
        }
        return false
      }
    }
    try {
      await this.#connection.send(objectCall('HEAD', bucket, this.#rooted(name), options), options, (response) =>
        response.discard(),
      )
      return true
    } catch (error) {
      if (!(error instanceof S3Failure) || error.details.reason === 'no-bucket') throw error
      if (error.status === 405 || error.details.reason === 'delete-marker') return name.versionId !== undefined
      if (error.code === 'NOT_FOUND') return false
      throw error
    }
  }

  get(bucket: string, name: ObjectName, options: ReadOptions): Promise<Download> {
    const call = objectCall('GET', bucket, this.#rooted(name), options)
    return this.#connection.send(call, options, (response) => {
      const head = checkedHead(response, name, options)
      return { head, body: this.#counted(call, response, head.length), discard: () => response.discard() }
    })
  }

  /** Reads a range into memory. Unlike `get`, it retries a body that is cut short. */
  pieces(bucket: string, name: ObjectName, options: ReadOptions): Promise<Uint8Array[]> {
    const call = objectCall('GET', bucket, this.#rooted(name), options)
    return this.#connection.send(call, options, async (response) => {
      const { length } = checkedHead(response, name, options)
      const pieces: Uint8Array[] = []
      for await (const piece of this.#counted(call, response, length)) pieces.push(piece)
      return pieces
    })
  }

  tags(bucket: string, name: ObjectName, options: CallOptions): Promise<Found<Tags>> {
    return this.#found(bucket, name, 'tagging', options, (root) => readTags(checkRoot(root, 'Tagging')))
  }

  retention(bucket: string, name: ObjectName, options: CallOptions): Promise<Found<Retention>> {
    return this.#found(bucket, name, 'retention', options, readRetention)
  }

  legalHold(bucket: string, name: ObjectName, options: CallOptions): Promise<Found<boolean>> {
    return this.#found(bucket, name, 'legal-hold', options, readLegalHold)
  }

  /** One page of the parts whose numbers are above `after`. */
  parts(bucket: string, name: ObjectName, after: number, options: CallOptions): Promise<Found<RemotePart[]>> {
    const { key, versionId } = this.#rooted(name)
    const headers = { 'x-amz-object-attributes': 'ObjectParts', 'x-amz-part-number-marker': String(after) }
    const call: ReadCall = { method: 'GET', bucket, key, query: { attributes: '', versionId }, headers }
    return this.#optional(call, options, (body) => readParts(readDocument(body), after))
  }

  /** Without a name, the ACL of the bucket. */
  acl(bucket: string, name: ObjectName | undefined, options: CallOptions): Promise<Found<RemoteAcl>> {
    return this.#found(bucket, name, 'acl', options, (root) => readAcl(checkRoot(root, 'AccessControlPolicy')))
  }

  /** The document, for the parsers in `core/s3/buckets`. An empty one counts as none. */
  setting(bucket: string, setting: BucketSetting, options: CallOptions): Promise<Found<XmlElement>> {
    const isSet = ({ name, text, children }: XmlElement): boolean =>
      name !== 'IsTruncated' && (text.trim() !== '' || children.length > 0)
    return this.#found(bucket, undefined, setting, options, (root) => (root.children.some(isSet) ? root : undefined))
  }

  /** The bucket policy, as JSON text. */
  policy(bucket: string, options: CallOptions): Promise<Found<string>> {
    return this.#optional({ method: 'GET', bucket, query: { policy: '' } }, options, (body) => {
      const text = fromUtf8(body)
      if (text === undefined) throw invalidAnswer('the policy is not UTF-8')
      return text
    })
  }

  #rooted(name: ObjectName): ObjectName {
    return this.root === '' ? name : { key: this.root + name.key, versionId: name.versionId }
  }

  #marker({ after }: ListOptions): string | undefined {
    return after ? this.root + after : undefined
  }

  async *#pages(bucket: string, kind: S3Call['query'], start: ListingPage['next'], options: ListOptions): Pages {
    const root = this.root
    const prefix = root + (options.prefix ?? '')
    const order = new ListingOrder({ ...options, prefix, after: this.#marker(options) })
    const common = {
      ...kind,
      prefix: prefix || undefined,
      'encoding-type': 'url',
    }
    for (let position = start; position !== undefined;) {
      const asked: ListingPage['next'] = position
      const size = (asked === start ? options.firstPageSize : undefined) ?? options.pageSize
      const call: ReadCall = { method: 'GET', bucket, query: { ...common, 'max-keys': size, ...asked } }
      const { entries, next }: ListingPage = await this.#connection.document(call, options, (document) => {
        const page = readListing(document, asked)
        return { ...page, entries: order.check(page) }
      })
      yield this.#belowRoot(entries)
      position = next
    }
  }

  /** The root itself is the empty object that a console creates for a folder. With content, it has the key ''. */
  #belowRoot(entries: readonly ListedVersion[]): readonly ListedVersion[] {
    const { root } = this
    if (root === '') return entries
    return entries.flatMap((entry) =>
      entry.key === root && entry.size === 0 ? [] : { ...entry, key: entry.key.slice(root.length) },
    )
  }

  async *#generationPages(bucket: string, options: ListOptions): Pages {
    const range = { prefix: this.root + (options.prefix ?? ''), after: this.#marker(options) }
    const isVersioned = await this.#mayBeVersioned(bucket, options)
    for await (const page of this.#generations.versions(bucket, { ...options, ...range, isVersioned })) {
      yield this.#belowRoot(page)
    }
  }

  async #mayBeVersioned(bucket: string, options: CallOptions): Promise<boolean> {
    return (await this.setting(bucket, 'versioning', options)).state !== 'none'
  }

  async *#counted(call: ReadCall, { body }: HttpResponse, length: number): AsyncGenerator<Uint8Array> {
    let bytes = 0
    try {
      for await (const piece of body) {
        bytes += piece.length
        if (bytes > length) throw invalidAnswer(`the body is longer than ${length} bytes`)
        yield piece
      }
      if (bytes < length) throw new StoreError('UNAVAILABLE', `the body was cut short at ${bytes} of ${length} bytes`)
    } catch (error) {
      throw this.#connection.explained(call, error)
    }
  }

  #found<T>(
    bucket: string,
    name: ObjectName | undefined,
    subresource: string,
    options: CallOptions,
    read: (root: XmlElement) => T | undefined,
  ): Promise<Found<T>> {
    const query = { [subresource]: '', versionId: name?.versionId }
    return this.#optional({ method: 'GET', bucket, key: name && this.root + name.key, query }, options, (body) =>
      read(readDocument(body)),
    )
  }

  async #optional<T>(
    call: ReadCall,
    options: CallOptions,
    read: (body: Uint8Array) => T | undefined,
  ): Promise<Found<T>> {
    // A store that does not know a parameter answers with the object or the listing.
    const ignored = { state: 'unsupported', reason: 'the store ignores the request for it' } as const
    try {
      return await this.#connection.send(call, options, async (response): Promise<Found<T>> => {
        if (call.key !== undefined && isObject(response)) {
          response.discard()
          return ignored
        }
        const body = await readBody(response)
        const root = rootName(body)
        if (root === 'ListBucketResult') return ignored
        if (root === 'Error') throw new StoreError('UNAVAILABLE', 'the store sent an error with the status 200')
        const value = body.length === 0 ? undefined : read(body)
        return value === undefined ? { state: 'none' } : { state: 'set', value }
      })
    } catch (error) {
      const mayBlameObject = call.key !== undefined && !this.#connection.dialect.isGoogle
      const absence = error instanceof S3Failure ? absenceOf(error, mayBlameObject) : undefined
      if (absence === undefined) throw error
      return absence
    }
  }
}
