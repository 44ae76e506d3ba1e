/** Writes to another S3 store. Every body has a Content-MD5, because some stores refuse the newer checksums. */

import { utf8 } from '../../base/bytes.ts'
import { checkRoot, invalidAnswer, requiredText, textOf, unquoted } from '../../core/s3/client/document.ts'
import type { S3Call } from '../../core/s3/client/request.ts'
import {
  base64Of,
  completionBody,
  type NewObject,
  newObjectHeaders,
  retentionBody,
} from '../../core/s3/client/writes.ts'
import { taggingXml } from '../../core/s3/objects/tags.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Retention, Tags } from '../../model/objects/attributes.ts'
import type { HttpHeaders, HttpResponse } from '../../ports/http/client.ts'
import { type CallOptions, readBody, type S3Connection } from './connection.ts'
import type { ObjectName } from './reader.ts'

export interface Written {
  readonly etag: string
  /** How the store says that it has encrypted the object. */
  readonly encryption: string | undefined
}

export interface Upload {
  readonly bucket: string
  readonly key: string
  readonly uploadId: string
}

type Body = readonly Uint8Array[]

const encryptionHeader = 'x-amz-server-side-encryption'

async function headersOf(response: HttpResponse): Promise<HttpHeaders> {
  await readBody(response)
  return response.headers
}

async function writtenOf(response: HttpResponse): Promise<Written> {
  const headers = await headersOf(response)
  if (!headers['etag']) throw invalidAnswer('it has no ETag, so this may not be an S3 endpoint')
  return { etag: unquoted(headers['etag']), encryption: headers[encryptionHeader] }
}

/** Repeating a step of an upload changes no object, whenever it arrives. */
function repeatable({ signal }: CallOptions): CallOptions {
  return { signal, onUncertain: () => undefined }
}

/** For a removal whose target is already gone. */
function ignoreMissing(error: unknown): void {
  if (!isStoreError(error) || error.code !== 'NOT_FOUND' || error.details.reason === 'no-bucket') throw error
}

export class S3Writer {
  readonly #connection: S3Connection

  constructor(connection: S3Connection) {
    this.#connection = connection
  }

  async put(bucket: string, key: string, object: NewObject, body: Body, options: CallOptions): Promise<Written> {
    const call = this.#withBody({ method: 'PUT', bucket, key, headers: newObjectHeaders(object) }, body)
    return await this.#connection.send(call, options, writtenOf)
  }

  /** It names no version, so a bucket with versioning keeps the bytes. */
  async delete(bucket: string, key: string, options: CallOptions): Promise<void> {
    await this.#connection.send({ method: 'DELETE', bucket, key }, options, headersOf).catch(ignoreMissing)
  }

  async deleteVersion(bucket: string, { key, versionId }: ObjectName, options: CallOptions): Promise<void> {
    const call: S3Call = { method: 'DELETE', bucket, key, query: { versionId } }
    await this.#connection.send(call, options, headersOf).catch(ignoreMissing)
  }

  async setRetention(bucket: string, name: ObjectName, retention: Retention, options: CallOptions): Promise<void> {
    const call: S3Call = { method: 'PUT', bucket, key: name.key, query: { retention: '', versionId: name.versionId } }
    await this.#connection.send(this.#withBody(call, [retentionBody(retention)]), options, headersOf)
  }

  async setTags(bucket: string, key: string, tags: Tags | undefined, options: CallOptions): Promise<void> {
    const target = { bucket, key, query: { tagging: '' } }
    const call: S3Call =
      Object.keys(tags ?? {}).length === 0
        ? { method: 'DELETE', ...target }
        : this.#withBody({ method: 'PUT', ...target }, [utf8(taggingXml(tags).markup)])
    await this.#connection.send(call, options, headersOf)
  }

  async beginUpload(bucket: string, key: string, object: NewObject, options: CallOptions): Promise<Upload> {
    const headers = newObjectHeaders(object)
    const call: S3Call = { method: 'POST', bucket, key, query: { uploads: '' }, headers, body: [] }
    const uploadId = await this.#connection.document(call, repeatable(options), (root) =>
      requiredText(root, 'UploadId'),
    )
    return { bucket, key, uploadId }
  }

  /** Parts count from 1. */
  async putPart(
    { bucket, key, uploadId }: Upload,
    partNumber: number,
    body: Body,
    options: CallOptions,
  ): Promise<Written> {
    const call = this.#withBody({ method: 'PUT', bucket, key, query: { uploadId, partNumber } }, body)
    return await this.#connection.send(call, repeatable(options), writtenOf)
  }

  completeUpload({ bucket, key, uploadId }: Upload, etags: readonly string[], options: CallOptions): Promise<Written> {
    const headers = { 'content-type': 'application/xml' }
    const call: S3Call = { method: 'POST', bucket, key, query: { uploadId }, headers, body: [completionBody(etags)] }
    return this.#connection.document(call, options, (root, response) => ({
      etag: unquoted(textOf(checkRoot(root, 'CompleteMultipartUploadResult'), 'ETag') ?? ''),
      encryption: response.headers[encryptionHeader],
    }))
  }

  async abortUpload({ bucket, key, uploadId }: Upload, options: CallOptions): Promise<void> {
    const call: S3Call = { method: 'DELETE', bucket, key, query: { uploadId } }
    await this.#connection.send(call, repeatable(options), headersOf).catch(ignoreMissing)
  }

  #withBody(call: S3Call, body: Body): S3Call {
    const md5 = this.#connection.env.crypto.md5()
    for (const piece of body) md5.update(piece)
    return { ...call, headers: { ...call.headers, 'content-md5': base64Of(md5.digest()) }, body }
  }
}
