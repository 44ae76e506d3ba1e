/** The ArchiveFiles port over an S3 bucket. Requests name versions, so delete markers and overwrites hide nothing. */

import { concatBytes, emptyBytes } from '../../base/bytes.ts'
import { invalidAnswer } from '../../core/s3/client/document.ts'
import { S3Failure } from '../../core/s3/client/failure.ts'
import { isMadeMarker } from '../../core/s3/client/generations.ts'
import type { ListedVersion } from '../../core/s3/client/listing.ts'
import { parseHttpDate } from '../../core/s3/signature/times.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Retention } from '../../model/objects/attributes.ts'
import type { ArchiveFiles, ByteRange, StoredFile } from '../../ports/archive/files.ts'
import type { CallOptions, S3Connection } from '../s3/connection.ts'
import { type ObjectName, S3Reader } from '../s3/reader.ts'
import { S3Writer } from '../s3/writer.ts'
import { versionsWithHidden } from './hidden-files.ts'
import { refuseHarmfulRules } from './lifecycle.ts'

const knownFilesMax = 4096
/** Only the oldest versions of a file are considered. */
const versionsMax = 1000
/** Bounds the memory for a file that another program has written. */
const wholeFile: ByteRange = { offset: 0, length: 256 * 2 ** 20 }
const clockSlackMs = 60_000

/** Callers take CORRUPT and NOT_FOUND as facts about one file, so no other failure may have these codes. */
function storeFailure(error: unknown): never {
  if (!isStoreError(error)) throw error
  const { code, message, details } = error
  const options = { cause: error, details }
  if (
    code === 'NO_SPACE' ||
    code === 'QUOTA_EXCEEDED' ||
    (error instanceof S3Failure && /quota is reached|cap exceeded/i.test(message))
  ) {
    throw new StoreError('NO_SPACE', `the archive's store is full: ${message}`, options)
  }
  throw code === 'CORRUPT' || code === 'NOT_FOUND' ? new StoreError('UNAVAILABLE', message, options) : error
}

function isMissing(error: unknown): boolean {
  return isStoreError(error) && ['no-key', 'no-version', 'delete-marker'].includes(error.details.reason ?? '')
}

function missingFile(name: string): StoreError {
  return new StoreError('NOT_FOUND', `the archive's file ${name} is missing`)
}

/** Some stores keep only whole seconds. */
function lockUntil(untilMs: number): Retention {
  return { mode: 'COMPLIANCE', untilMs: Math.ceil(untilMs / 1000) * 1000 }
}

class S3ArchiveFiles implements ArchiveFiles {
  readonly #connection: S3Connection
  readonly #reader: S3Reader
  readonly #writer: S3Writer
  readonly #bucket: string
  readonly #prefix: string
  readonly #options: CallOptions
  /** The versions with content of recently listed keys, oldest first. */
  readonly #known = new Map<string, readonly ObjectName[]>()

  constructor(connection: S3Connection, bucket: string, prefix: string, signal: AbortSignal) {
    this.#connection = connection
    this.#reader = new S3Reader(connection)
    this.#writer = new S3Writer(connection)
    this.#bucket = bucket
    this.#prefix = prefix
    // A name has only one content, so a write may be repeated or arrive late.
    this.#options = { signal, onUncertain: () => undefined }
  }

  async put(
    name: string,
    body: readonly Uint8Array[],
    lockedUntilMs: number,
    confirm?: () => Promise<void>,
  ): Promise<void> {
    const lock = lockedUntilMs > 0 ? lockUntil(lockedUntilMs) : undefined
    const object = { contentType: 'application/octet-stream', metadata: {}, lock }
    await this.#writer
      .put(this.#bucket, this.#prefix + name, object, body, { ...this.#options, confirm })
      .catch(storeFailure)
  }

  async get(name: string, range: ByteRange = wholeFile, accepts?: (bytes: Uint8Array) => boolean): Promise<Uint8Array> {
    const versions = await this.#contentsOf(name)
    let oldest: Uint8Array | undefined
    for (const version of versions) {
      const bytes = await this.#download(version, range)
      if (bytes !== undefined && (versions.length === 1 || accepts?.(bytes) !== false)) return bytes
      oldest ??= bytes
    }
    this.#known.delete(this.#prefix + name)
    if (oldest === undefined) throw missingFile(name)
    return oldest
  }

  async *list(prefix: string, after?: string): AsyncIterable<StoredFile> {
    for await (const versions of this.#histories(prefix, after)) {
      const oldest = versions.findLast((version) => !version.isDeleteMarker)
      if (oldest === undefined) continue
      yield { name: oldest.key.slice(this.#prefix.length), bytes: oldest.size, storedMs: oldest.modifiedMs }
    }
  }

  async lock(name: string, untilMs: number): Promise<void> {
    let isLocked = false
    for (const version of await this.#contentsOf(name)) {
      try {
        await this.#writer.setRetention(this.#bucket, version, lockUntil(untilMs), this.#options)
      } catch (error) {
        if (isMissing(error)) continue
        // A store refuses to shorten a lock.
        const found = await this.#retentionAfter(error, version)
        if (found?.mode !== 'COMPLIANCE' || found.untilMs < untilMs) storeFailure(error)
      }
      isLocked = true
    }
    if (!isLocked) throw missingFile(name)
  }

  async remove(name: string): Promise<boolean> {
    const versions = (await this.#historyOf(name)).filter(({ versionId }) => !isMadeMarker(versionId))
    this.#known.delete(this.#prefix + name)
    // The oldest goes last, so that an overwrite never becomes the file's content.
    for (const version of versions) {
      try {
        await this.#writer.deleteVersion(this.#bucket, version, this.#options)
      } catch (error) {
        // A store answers alike for a lock and for a missing right.
        const found = await this.#retentionAfter(error, version)
        if (found !== undefined && found.untilMs + clockSlackMs > (await this.nowMs())) return false
        const hold = await this.#reader.legalHold(this.#bucket, version, this.#options).catch(() => undefined)
        return hold?.state === 'set' && hold.value ? false : storeFailure(error)
      }
    }
    return true
  }

  async checkLifecycle(): Promise<boolean> {
    const found = await this.#reader.setting(this.#bucket, 'lifecycle', this.#options)
    if (found.state === 'set') refuseHarmfulRules(found.value, this.#bucket, this.#prefix)
    return found.state !== 'denied' && found.state !== 'unsupported'
  }

  nowMs(): Promise<number> {
    const query = { 'list-type': 2, 'max-keys': 1, prefix: this.#prefix || undefined }
    const asked = this.#connection.document(
      { method: 'GET', bucket: this.#bucket, query },
      this.#options,
      (_, { headers }) => {
        const nowMs = parseHttpDate(headers['date'] ?? '')
        if (Number.isNaN(nowMs)) throw invalidAnswer('it has no Date header')
        return nowMs
      },
    )
    return asked.catch(storeFailure)
  }

  async #retentionAfter(refusal: unknown, version: ObjectName): Promise<Retention | undefined> {
    if (!(refusal instanceof S3Failure) || refusal.retryable) storeFailure(refusal)
    const found = await this.#reader.retention(this.#bucket, version, this.#options).catch(() => undefined)
    return found?.state === 'set' ? found.value : undefined
  }

  async #download(version: ObjectName, range: ByteRange): Promise<Uint8Array | undefined> {
    try {
      return concatBytes(await this.#reader.pieces(this.#bucket, version, { ...this.#options, range }))
    } catch (error) {
      // The file ends before the range.
      if (error instanceof S3Failure && error.status === 416) return emptyBytes
      return isMissing(error) ? undefined : storeFailure(error)
    }
  }

  async #contentsOf(name: string): Promise<readonly ObjectName[]> {
    const key = this.#prefix + name
    // A listing may lag, so only a request for the file itself shows that it is missing.
    return this.#known.get(key) ?? this.#remember(await this.#historyOf(name)) ?? [{ key }]
  }

  #remember(history: readonly ListedVersion[]): readonly ObjectName[] | undefined {
    const contents = history.filter((version) => !version.isDeleteMarker).toReversed()
    if (contents[0] === undefined) return undefined
    if (this.#known.size >= knownFilesMax) this.#known.clear()
    this.#known.set(contents[0].key, contents)
    return contents
  }

  async #historyOf(name: string): Promise<readonly ListedVersion[]> {
    try {
      for await (const versions of this.#histories(name)) if (versions[0]?.key === this.#prefix + name) return versions
    } catch (error) {
      if (isStoreError(error) && error.code === 'NOT_FOUND') storeFailure(error)
      throw error
    }
    return []
  }

  /** The versions of each key, newest first. */
  async *#histories(prefix: string, after?: string): AsyncGenerator<readonly ListedVersion[]> {
    const range = { prefix: this.#prefix + prefix, after: after && this.#prefix + after }
    const history: ListedVersion[] = []
    const finish = (): ListedVersion[] => {
      this.#remember(history)
      return history.splice(0)
    }
    try {
      const options = { ...this.#options, ...range, ignoresEtags: true }
      for await (const page of versionsWithHidden(this.#connection, this.#bucket, this.#prefix, options)) {
        for (const version of page) {
          if (history[0] !== undefined && history[0].key !== version.key) yield finish()
          if (history.push(version) > versionsMax) history.shift()
        }
      }
    } catch (error) {
      if (isStoreError(error) && error.details.reason === 'no-bucket') throw error
      storeFailure(error)
    }
    if (history.length > 0) yield finish()
  }
}

/** `prefix` is empty, or ends with a slash. */
export function s3ArchiveFiles(
  connection: S3Connection,
  bucket: string,
  prefix: string,
  signal: AbortSignal,
): ArchiveFiles {
  return new S3ArchiveFiles(connection, bucket, prefix, signal)
}
