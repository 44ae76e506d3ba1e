/** The AWS SDK, connected to one S3 gateway from the client's machine. It never retries. */

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import {
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  NoSuchKey,
  PutObjectCommand,
  type PutObjectCommandInput,
  type S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import { Client, type Dialer } from '../../support/endpoint/client.ts'
import { sdkClient } from '../../support/endpoint/sdk-client.ts'
import { deleteMarker } from '../checks/object-model.ts'
import type { Server } from '../sites.ts'

/** A larger object is uploaded in parts of this size. */
export const partBytes = 5 * 2 ** 20
const timeoutMs = 20_000
/** Small, so that most listings have several pages. */
const pageKeys = 25

export const buckets = { plain: 'plain', versioned: 'versioned' } as const
export type Bucket = keyof typeof buckets

export interface Version {
  /** Or `deleteMarker`. */
  readonly etag: string
  readonly id?: string | undefined
}
/** The versions of each key, newest first. */
export type Listing = Map<string, Version[]>

function partsOf(bytes: Uint8Array): Uint8Array[] {
  const length = Math.ceil(bytes.length / partBytes)
  return Array.from({ length }, (_, at) => bytes.subarray(at * partBytes, (at + 1) * partBytes))
}

/** The ETag that S3 gives these bytes when `Gateway.put` stores them. */
export function etagOf(bytes: Uint8Array): string {
  const md5 = (input: Uint8Array): Buffer => createHash('md5').update(input).digest()
  if (bytes.length <= partBytes) return `"${md5(bytes).toString('hex')}"`
  const parts = partsOf(bytes)
  return `"${md5(Buffer.concat(parts.map(md5))).toString('hex')}-${parts.length}"`
}

export class Gateway {
  readonly name: string
  readonly s3: S3Client
  readonly #client: Client

  /** It has the key and the CA of `server`, also at another address. */
  constructor(dialer: Dialer, server: Server, address: string = server.address) {
    const { s3, security } = server.file
    const endpoint = `https://${address}:7480`
    this.name = address
    this.#client = new Client(dialer, endpoint, readFileSync(security!.ca, 'utf8'))
    this.s3 = sdkClient(this.#client, endpoint, s3!, timeoutMs)
  }

  /** A machine that lost power has not closed them, and the next request on each would fail. */
  closeIdleConnections(): void {
    for (const socket of Object.values(this.#client.freeSockets).flat()) socket?.destroy()
  }

  /** Starts a multipart upload and sends its parts. The returned function completes it. */
  async upload(Bucket: string, Key: string, bytes: Uint8Array): Promise<() => Promise<unknown>> {
    const { UploadId } = await this.s3.send(new CreateMultipartUploadCommand({ Bucket, Key }))
    const send = async (Body: Uint8Array, at: number): Promise<object> => {
      const { ETag } = await this.s3.send(new UploadPartCommand({ Bucket, Key, UploadId, PartNumber: at + 1, Body }))
      return { ETag, PartNumber: at + 1 }
    }
    const MultipartUpload = { Parts: await Promise.all(partsOf(bytes).map(send)) }
    return () => this.s3.send(new CompleteMultipartUploadCommand({ Bucket, Key, UploadId, MultipartUpload }))
  }

  async put(Bucket: string, Key: string, Body: Uint8Array, more: Partial<PutObjectCommandInput> = {}): Promise<void> {
    if (Body.length > partBytes) await (await this.upload(Bucket, Key, Body))()
    else await this.s3.send(new PutObjectCommand({ Bucket, Key, Body, ...more }))
  }

  /** Undefined if the key does not exist. */
  async get(Bucket: string, Key: string, VersionId?: string): Promise<Uint8Array | undefined> {
    try {
      const { Body } = await this.s3.send(new GetObjectCommand({ Bucket, Key, VersionId }))
      return await Body!.transformToByteArray()
    } catch (error) {
      if (error instanceof NoSuchKey) return undefined
      throw error
    }
  }

  list(bucket: Bucket, prefix: string): Promise<Listing> {
    return bucket === 'plain' ? this.#listObjects(prefix) : this.#listVersions(prefix)
  }

  async #listObjects(Prefix: string): Promise<Listing> {
    const listing: Listing = new Map()
    let ContinuationToken: string | undefined
    do {
      const query = { Bucket: buckets.plain, Prefix, MaxKeys: pageKeys, ContinuationToken }
      const page = await this.s3.send(new ListObjectsV2Command(query))
      // A key that is listed twice gets two versions, which no model allows.
      for (const { Key, ETag } of page.Contents ?? [])
        listing.set(Key!, [...(listing.get(Key!) ?? []), { etag: ETag! }])
      ContinuationToken = page.NextContinuationToken
    } while (ContinuationToken !== undefined)
    return listing
  }

  /** Reads one page, because a key's versions on two pages would be from two times. */
  async #listVersions(Prefix: string): Promise<Listing> {
    const page = await this.s3.send(new ListObjectVersionsCommand({ Bucket: buckets.versioned, Prefix }))
    if (page.IsTruncated) throw new Error(`the versions under "${Prefix}" do not fit on one page`)
    // The SDK separates markers from versions. The load writes nothing on top of a marker, so a marker is the newest.
    const markers = (page.DeleteMarkers ?? []).map((marker) => ({ ...marker, ETag: deleteMarker }))
    const listing: Listing = new Map()
    for (const { Key, ETag, VersionId } of [...markers, ...(page.Versions ?? [])])
      listing.set(Key!, [...(listing.get(Key!) ?? []), { etag: ETag!, id: VersionId }])
    return listing
  }
}
