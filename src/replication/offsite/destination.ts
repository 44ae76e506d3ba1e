/** The bucket of an S3 store to which a rule copies. Its methods take the keys of the source. */

import { toHex, utf8 } from '../../base/bytes.ts'
import type { ObjectHead } from '../../core/s3/client/object-head.ts'
import { originEntry, splitOrigin } from '../../core/s3/client/origin.ts'
import type { Credentials } from '../../model/access/security.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { Scope } from '../../sdk/call/scope.ts'
import type { S3Destination } from '../rule/rule.ts'
import { type CallOptions, S3Connection, type S3Env, type S3Options } from '../s3/connection.ts'
import { detectMinio } from '../s3/detect-minio.ts'
import { S3Reader } from '../s3/reader.ts'
import { S3Writer, type Upload } from '../s3/writer.ts'
import { encryptsSilently } from './silent-encryption.ts'

/** Below the time that an aborted run has to end. */
const abandonMs = 2_000
/** An operator may change the store's encryption. */
const probeAgeMs = 20_000
/** A key comes first among those that it is a prefix of, but not every store sorts its listings. */
const lookupKeys = 100
const probeBody = [utf8('holdfast-probe')]
const dotSegment = /(?:^|\/)\.\.?(?:\/|$)/
const changedBackslash = 'the store turns the backslash of this key into a slash'
const droppedSegments = 'the store drops the empty segments of this key'

/** A request for the key could reach another object, so the key has no copy of its own. */
export class AmbiguousKey extends StoreError {
  constructor(why: string) {
    super('INVALID_ARGUMENT', `${why}: rename it`)
  }
}

function withoutEmptySegments(name: string): string {
  return name.replaceAll(/(?<=^|\/)\/+/g, '')
}

function isSameObject(one: ObjectHead, other: ObjectHead | undefined): boolean {
  if (one.etag !== other?.etag || one.versionId !== other.versionId) return false
  return (
    one.raw['last-modified'] === other.raw['last-modified'] && one.metadata[originEntry] === other.metadata[originEntry]
  )
}

/** `default`: the store encrypts without being asked. `silent`: it also does not say so. */
export type Encryption = 'default' | 'silent' | 'on-request' | 'none'

export function secretOf(credentials: Credentials): string {
  return JSON.stringify({ s3: credentials })
}

export function credentialsOf(secret: string | undefined): Credentials {
  const credentials = (JSON.parse(secret ?? '{}') as { s3?: Credentials }).s3
  if (credentials !== undefined) return credentials
  throw new StoreError(
    'CONDITION_FAILED',
    'the rule has no S3 key: give it one with "holdfast replication add BUCKET --to URL/BUCKET --replace"',
  )
}

export class Destination {
  readonly spec: S3Destination
  readonly env: S3Env
  readonly reader: S3Reader
  /** It names the keys without the prefix, as a restore does. */
  readonly rootedReader: S3Reader
  readonly writer: S3Writer
  readonly #connection: S3Connection
  /** The prefix of the rule, within which a key with narrow rights may list and write. */
  readonly within: string
  #checking: Promise<void> | undefined
  #dropsFirstSlash: boolean | undefined
  #isMinio: boolean | undefined
  /** Whether the store takes `//` and `\` for `/`. */
  readonly #isSlash = new Map<string, boolean>()
  #isSilent: boolean | undefined
  #probe: { readonly atMs: number; readonly result: Promise<Encryption> } | undefined

  constructor(
    env: S3Env,
    spec: S3Destination,
    within: string,
    options: Pick<S3Options, 'credentials' | 'attempts' | 'onTrouble'>,
  ) {
    this.spec = spec
    this.env = env
    this.within = within
    this.#connection = new S3Connection(env, { ...spec, ...options })
    this.reader = new S3Reader(this.#connection)
    this.rootedReader = new S3Reader(this.#connection, spec.prefix)
    this.writer = new S3Writer(this.#connection)
  }

  /** SeaweedFS stores a folder as a directory, which replaces a file of its name. Valid after the first request. */
  get hasDirectories(): boolean {
    return this.#connection.server.startsWith('SeaweedFS')
  }

  /** Such a copy of an empty folder object has no metadata, and so no origin. */
  isDirectory(key: string, { size, metadata }: ObjectHead): boolean {
    return this.hasDirectories && key.endsWith('/') && size === 0 && metadata[originEntry] === undefined
  }

  /** MinIO stores both `a` and `a/b`, but then leaves `a/b` out of its listings. */
  async hidesNestedKeys({ signal }: CallOptions): Promise<boolean> {
    const { bucket, prefix } = this.spec
    if (this.#isMinio !== undefined) return this.#isMinio
    const isEmpty = (await this.firstKey({ signal })) === undefined
    const isMinio = await detectMinio(this.#connection, bucket, prefix + this.within, { signal })
    // Behind a proxy, only a listed object may reveal MinIO.
    if (isMinio || !isEmpty) this.#isMinio = isMinio
    return isMinio
  }

  /** `marker`: the key is deleted, and the store keeps its versions. */
  async stateOf(key: string, { signal }: CallOptions): Promise<'object' | 'marker' | 'none'> {
    const call = { method: 'HEAD', bucket: this.spec.bucket, key: this.spec.prefix + key } as const
    try {
      await this.#connection.send(call, { signal }, (response) => response.discard())
      return 'object'
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
      return error.details.reason === 'delete-marker' ? 'marker' : 'none'
    }
  }

  /** A key with this prefix that has any version, if the access key may list versions. */
  async firstKeptKey({ signal }: CallOptions, prefix: string): Promise<string | undefined> {
    try {
      for await (const [first] of this.rootedReader.versions(this.spec.bucket, { signal, prefix, pageSize: 2 })) {
        if (first !== undefined) return first.key
      }
      return undefined
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'PERMISSION_DENIED') throw error
      return this.firstKey({ signal }, prefix)
    }
  }

  /** GCS has no tags, and may refuse them without naming the cause. Valid after the first request that succeeds. */
  get isGoogle(): boolean {
    return this.#connection.dialect.isGoogle
  }

  /**
   * Throws INVALID_ARGUMENT for a key that the store cannot hold. Some stores and proxies take a key for a path, so a
   * request for `a//b` can reach `a/b`, and one for `../x` another prefix or bucket. Every write follows this call.
   */
  async head(key: string, options: CallOptions): Promise<ObjectHead | undefined> {
    const name = this.spec.prefix + key
    if (dotSegment.test(name)) throw new AmbiguousKey('a key with the segment . or .. could reach another object')
    let head = await this.reader.head(this.spec.bucket, { key: name }, options)
    if (
      head !== undefined &&
      head.encryption === undefined &&
      splitOrigin(head.metadata, head.size).origin?.isEncrypted
    ) {
      if (await this.#encryptsSilently(options)) head = { ...head, encryption: 'AES256' }
    }
    // SeaweedFS also answers for a directory that is no object.
    if (this.hasDirectories && name.endsWith('/') && head?.etag.endsWith('-0')) return undefined
    if (head !== undefined && (await this.#takesForSlash(name, '\\', options))) throw new AmbiguousKey(changedBackslash)
    const plain = withoutEmptySegments(name)
    if (head === undefined || plain === name || plain === '') return head
    // A listing cannot tell: SeaweedFS spells its keys like the prefix of the request.
    if (isSameObject(head, await this.reader.head(this.spec.bucket, { key: plain }, options))) {
      throw new AmbiguousKey(droppedSegments)
    }
    return head
  }

  /**
   * Throws as `head` does if a write would arrive under another name. `head` cannot tell while neither name exists, and a
   * write to find out could replace a copy that arrives at the same time.
   */
  async checkName(key: string, options: CallOptions): Promise<void> {
    const name = this.spec.prefix + key
    if (await this.#takesForSlash(name, '//', options)) throw new AmbiguousKey(droppedSegments)
    if (name.startsWith('/') && (this.#dropsFirstSlash ??= await this.#isSameName(name, name.slice(1), options)))
      throw new AmbiguousKey(droppedSegments)
    if (await this.#takesForSlash(name, '\\', options)) throw new AmbiguousKey(changedBackslash)
  }

  /** Throws as `head` does if a write has arrived under another name. */
  async confirmName(key: string, options: CallOptions): Promise<void> {
    const name = this.spec.prefix + key
    if (withoutEmptySegments(name) !== name) await this.head(key, options)
  }

  /** False also if the store refuses the key as a prefix. */
  async isListed(key: string, { signal }: CallOptions): Promise<boolean> {
    let left = lookupKeys
    try {
      for await (const found of this.keys({ signal, pageSize: lookupKeys }, key)) {
        if (found === key || --left === 0) return found === key
      }
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'INVALID_ARGUMENT') throw error
      await this.check({ signal })
    }
    return false
  }

  /** In no certain order. */
  async *keys(
    options: CallOptions & { readonly pageSize?: number },
    within: string = this.within,
  ): AsyncGenerator<string, void> {
    const { bucket, prefix } = this.spec
    for await (const page of this.reader.objects(bucket, {
      ...options,
      prefix: prefix + within,
      allowsUnsorted: true,
    })) {
      // A console creates an empty object for a folder.
      for (const { key } of page) if (key !== prefix) yield key.slice(prefix.length)
    }
  }

  async firstKey({ signal }: CallOptions, within?: string): Promise<string | undefined> {
    for await (const key of this.keys({ signal, pageSize: 2 }, within)) return key
    return undefined
  }

  /** Throws if the store, the bucket or the access key is at fault. Concurrent callers share one request. */
  check({ signal }: CallOptions): Promise<void> {
    const { bucket, prefix } = this.spec
    const list = async (): Promise<void> => {
      await this.reader
        .objects(bucket, { signal, prefix: prefix + this.within, pageSize: 1, allowsUnsorted: true })
        .next()
    }
    this.#checking ??= list().finally(() => (this.#checking = undefined))
    return this.#checking
  }

  /** Some stores ignore the request to encrypt, so it is tried before any secret is sent. */
  encryption(options: CallOptions): Promise<Encryption> {
    const atMs = this.#connection.env.clock.monotonicMs()
    if (this.#probe === undefined || atMs - this.#probe.atMs > probeAgeMs) {
      this.#probe = { atMs, result: this.#findEncryption(options) }
    }
    return this.#probe.result
  }

  /** Begins an upload and abandons it, which leaves no object. Returns whether its part was encrypted. */
  async tryUpload(
    encrypts: boolean,
    options: CallOptions,
    meanwhile?: (name: string) => Promise<void>,
  ): Promise<boolean> {
    const upload = await this.#beginProbe(this.#probeName(), encrypts, options)
    try {
      await meanwhile?.(upload.key)
      return (await this.writer.putPart(upload, 1, probeBody, options)).encryption !== undefined
    } finally {
      await this.abandon(upload)
    }
  }

  /** Also works after the caller's signal has aborted. If it fails, the store's lifecycle rules must remove the parts. */
  async abandon(upload: Upload): Promise<void> {
    const scope = new Scope(this.#connection.env.clock, { timeoutMs: abandonMs }, 'abort the upload')
    await this.writer.abortUpload(upload, { signal: scope.signal }).catch(() => undefined)
    scope.close()
  }

  close(): void {
    this.#connection.close()
  }

  #probeName(): string {
    return `${this.spec.prefix}${this.within}holdfast-probe-${toHex(this.env.entropy.bytes(8))}`
  }

  #beginProbe(name: string, encrypts: boolean, options: CallOptions): Promise<Upload> {
    return this.writer.beginUpload(this.spec.bucket, name, { contentType: '', metadata: {}, encrypts }, options)
  }

  async #takesForSlash(name: string, separator: string, options: CallOptions): Promise<boolean> {
    if (!name.includes(separator)) return false
    const probe = this.#probeName()
    if (!this.#isSlash.has(separator))
      this.#isSlash.set(separator, await this.#isSameName(`${probe}${separator}x`, `${probe}/x`, options))
    return this.#isSlash.get(separator) === true
  }

  /** Begins an upload such as `a//b`, and sends its part to `a/b`. A store that keeps the names apart knows no such upload. */
  async #isSameName(name: string, other: string, options: CallOptions): Promise<boolean> {
    const upload = await this.#beginProbe(name, (await this.encryption(options)) === 'on-request', options)
    try {
      await this.writer.putPart({ ...upload, key: other }, 1, probeBody, options)
      return true
    } catch (error) {
      if (isStoreError(error) && error.code === 'NOT_FOUND') return false
      throw error
    } finally {
      await this.abandon(upload)
    }
  }

  async #findEncryption(options: CallOptions): Promise<Encryption> {
    const isEncrypted = (encrypts: boolean): Promise<boolean> =>
      this.tryUpload(encrypts, options).catch((error: unknown) => {
        // A bucket's policy may refuse every write that does not ask for encryption.
        if (isStoreError(error) && error.code === (encrypts ? 'INVALID_ARGUMENT' : 'PERMISSION_DENIED')) return false
        throw error
      })
    if (await isEncrypted(false)) return 'default'
    if (await isEncrypted(true)) return 'on-request'
    return (await this.#encryptsSilently(options)) ? 'silent' : 'none'
  }

  async #encryptsSilently(options: CallOptions): Promise<boolean> {
    this.#isSilent ??= await encryptsSilently(this.#connection, this.spec.bucket, options)
    return this.#isSilent
  }
}
