/**
 * Imports an object part by part, through a multipart upload.
 *
 * The upload of a failed import is aborted. If the cluster cannot be reached, the session's next import does that. If the
 * process ends, the next session does.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { checksumField } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Imported, ImportedObject, ImportedPart } from '../api/replication/replica-types.ts'
import type { PartEntry, UploadName } from '../api/upload-types.ts'
import { checkDigests } from '../attributes/check.ts'
import { Scope, throwIfAborted, within, withSignal } from '../call/scope.ts'
import { checkRecord } from '../call/shapes.ts'
import type { Call } from '../call/trace.ts'
import { checkWholeNumber } from '../call/validate.ts'
import { listMs, type ObjectDeps } from '../objects.ts'
import { cipherPut } from '../encryption/cipher-text.ts'
import { clusterEncryption } from '../encryption/keys.ts'
import { putPart } from '../uploads/put-part.ts'
import { createUpload } from '../uploads/uploads.ts'
import { closeUnread } from '../write/body.ts'
import { importedOf } from './entries.ts'

/** Each part ends with a commit. Other parts keep the link busy meanwhile. */
const partsAtOnce = 4
const abortMs = 2_000
const unabortedMax = 1_024
const sweepMs = 60_000

type Listed = Pick<PartEntry, 'number' | 's3Etag'>
/** Waits for the memory that a stream of this size needs. Resolves to the function that releases it. */
type Reserve = (size: number, signal: AbortSignal) => Promise<() => void>

export class PartImports {
  readonly #deps: ObjectDeps
  readonly #bucket: string
  readonly #reserve: Reserve
  readonly #unaborted: UploadName[] = []

  constructor(deps: ObjectDeps, bucket: string, reserve: Reserve) {
    this.#deps = deps
    this.#bucket = bucket
    this.#reserve = reserve
  }

  async run(
    object: ImportedObject,
    parts: Iterable<ImportedPart> | AsyncIterable<ImportedPart>,
    imported: holdfast.v1.VersionImport.$Properties,
    call: Call,
    beforeCommit?: () => Promise<void>,
  ): Promise<Imported> {
    const { version, contentType, metadata, headers, tags, retention, legalHold, checksum } = object
    const { key, s3Etag } = version
    const bucket = this.#bucket
    checkDigests({ s3Etag, checksum })
    // It names no checksum algorithm, because another store may give the object's checksum without those of its parts.
    const options = {
      contentType,
      metadata,
      headers,
      tags,
      retention,
      legalHold,
      encryption: version.isEncrypted ? clusterEncryption(version.kms) : undefined,
      ...cipherPut(object, 0),
    }
    const { uploadId } = await createUpload(this.#deps.upload, { bucket, key, imported }, options, call)
    const upload = { bucket, key, uploadId }
    for (const earlier of this.#unaborted.splice(0, partsAtOnce)) this.#deps.upload.background(this.#abort(earlier))
    try {
      const listed = await this.#putAll(upload, parts, object, call)
      await beforeCommit?.()
      const request = {
        upload,
        parts: listed,
        partBytesMin: 0,
        s3Etag,
        ...(checksum && { [checksumField(checksum)]: checksum }),
        imported,
      }
      return importedOf((await this.#deps.upload.meta.call('completeUpload', request, call)).importResult)
    } catch (error) {
      await this.#abort(upload)
      throw error
    }
  }

  /** No part is still being written when this settles. */
  async #putAll(
    upload: UploadName,
    parts: Iterable<ImportedPart> | AsyncIterable<ImportedPart>,
    object: ImportedObject,
    call: Call,
  ): Promise<Listed[]> {
    const { size } = object.version
    const scope = new Scope(this.#deps.upload.env.clock, { signal: call.signal }, call.trace.doing)
    const { signal } = scope
    const running = new Set<Promise<void>>()
    const listed: Listed[] = []
    let [count, bytes] = [0, 0]
    const fail = (error: unknown): void => scope.abort(asStoreError(error, call.trace.doing))
    try {
      for await (const part of parts) {
        const at = count++
        const number = part?.number ?? count
        const put: Promise<void> = this.#putOne(upload, number, part, object, { signal, trace: call.trace })
          .then((stored) => {
            listed[at] = { number, s3Etag: stored.s3Etag }
            bytes += stored.size
          }, fail)
          .finally(() => running.delete(put))
        running.add(put)
        if (running.size >= partsAtOnce) await withSignal(Promise.race(running), signal)
        throwIfAborted(signal)
      }
    } catch (error) {
      fail(error)
    }
    await Promise.all(running)
    scope.close()
    throwIfAborted(signal)
    if (bytes === size) return listed
    throw new StoreError(
      'INVALID_ARGUMENT',
      `the parts have ${bytes} bytes but the version has ${size}: give all parts`,
    )
  }

  async #putOne(
    upload: UploadName,
    number: number,
    part: ImportedPart,
    object: ImportedObject,
    call: Call,
  ): Promise<PartEntry> {
    checkRecord(part as unknown, 'a part')
    const { body, size, s3Etag, checksum } = part
    let release: (() => void) | undefined
    try {
      checkWholeNumber(size, 'the size of a part')
      release = await this.#reserve(size, call.signal)
      const options = { size, digests: () => ({ s3Etag, checksum }), ...cipherPut(object, size) }
      return await putPart(this.#deps, { upload, number, body }, options, call)
    } finally {
      release?.()
      closeUnread(body)
    }
  }

  /** It has its own time limit, because the import may have failed by the caller's signal. */
  async #abort(upload: UploadName): Promise<void> {
    const { env, meta } = this.#deps.upload
    await within(env.clock, { timeoutMs: abortMs }, 'abort upload', (signal) =>
      meta.call('abortUpload', upload, { signal }),
    ).catch((error: unknown) => {
      const { retryable, message } = asStoreError(error, 'abort upload')
      if (retryable && this.#unaborted.length < unabortedMax) this.#unaborted.push(upload)
      env.log.debug('upload not aborted', { reason: message })
    })
  }

  /** Aborts the uploads of sessions before `epoch`, which are fenced and can never complete them. */
  async sweep(prefix: string, epoch: number): Promise<void> {
    const bucket = this.#bucket
    const { env, meta } = this.#deps.upload
    await within(env.clock, { timeoutMs: sweepMs }, 'list uploads', async (signal) => {
      for (let from = { after: '', afterUploadId: '' }; ;) {
        const page = await meta.call('listUploads', { bucket, prefix, ...from }, { signal, attemptMs: listMs })
        for (const { key, uploadId, importEpoch } of page.uploads) {
          if (importEpoch > 0 && importEpoch < epoch) await this.#abort({ bucket, key, uploadId })
        }
        if (page.next === '') return
        from = { after: page.next, afterUploadId: page.nextUploadId }
      }
    })
  }
}
