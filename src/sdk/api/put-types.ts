/** The public types of a write: its body, options and result. Puts and multipart uploads share them. */

import type { WriteConcern } from '../../model/states.ts'
import type { CallLimits } from './call-limits.ts'
import type { VersionFacts } from './object-types.ts'

/** A source that fills the SDK's buffers directly. It is the cheapest body, because nothing is copied. */
export interface FillSource {
  /** Writes the next bytes to the start of `into`; resolves to their number, 0 at the end. */
  fill(into: Uint8Array): Promise<number>
}

/** The part of a web stream's reader that the SDK uses. */
export interface WebReader {
  read(): Promise<{ done: boolean; value?: Uint8Array | ArrayBuffer | undefined }>
  cancel(reason?: unknown): Promise<void>
  releaseLock(): void
}

/** A web ReadableStream of bytes. */
export interface WebStream {
  getReader(): WebReader
}

/** A web Blob or File. */
export interface BlobLike {
  readonly size: number
  stream(): WebStream
}

/** A body that is read once. Node's Readable is an AsyncIterable. */
export type StreamBody = AsyncIterable<Uint8Array | string> | Iterable<Uint8Array | string> | WebStream | FillSource

/** Content that a put reads from start to end. */
type Content = Uint8Array | string | BlobLike | StreamBody

/**
 * A body to store. Bytes, text, blobs and functions can be read again, so a put that loses its lease restarts
 * automatically. A stream is read once. The put owns it and always closes it, even after failing before the first read.
 *
 * Byte arrays are not copied: do not modify them before the call settles. With `quorum` and `one`, slow replicas are
 * still being sent for up to two seconds afterwards. Bytes modified in that time fail their checksum, and repair
 * recreates the replica. Use `all` if you reuse the memory immediately.
 */
export type Body = Content | (() => Content)

/** Conditions on the version being replaced or deleted; CONDITION_FAILED when they do not hold. */
export interface Conditions {
  /** The key must not exist. */
  readonly ifAbsent?: boolean | undefined
  /** The key must exist with this etag or this version. */
  readonly ifMatch?: string | number | undefined
  /** The key must have this S3 ETag, or any with `*`. NOT_FOUND if the key is missing. Needs cluster version 3. */
  readonly ifS3Match?: string | undefined
}

export interface PutOptions extends CallLimits, Conditions {
  /** For a gateway: its client's IP address, which the change feed records. Ignored in a call with an access key. */
  readonly sourceIp?: string | undefined
  /** For a gateway: its client's key, which the alert about a mass delete names. Ignored like `sourceIp`. */
  readonly signer?: { readonly accessKeyId: string; readonly user: string } | undefined
  /** Replicas of each chunk, 1 to 8. Default 3. */
  readonly replicas?: number | undefined
  /** Write concern: how many replicas must be durable before the put resolves. Default `quorum`. */
  readonly write?: WriteConcern | undefined
  /** MIME type. Default application/octet-stream. */
  readonly contentType?: string | undefined
  /** User metadata, at most 8 KiB. */
  readonly metadata?: Readonly<Record<string, string>> | undefined
  /** Expected size, if known. A body of a different size is rejected. */
  readonly size?: number | undefined
  /**
   * Called with the total bytes stored durably so far. Throwing, or rejecting before all are stored, cancels the put.
   */
  readonly onProgress?: ((bytes: number) => unknown) | undefined
}

/** One version of an object. */
export interface ObjectEntry {
  readonly bucket: string
  readonly key: string
  readonly size: number
  /** 16 hex digits, from the content. */
  readonly etag: string
  /** Increases with every change of the key. */
  readonly version: number
  readonly modifiedMs: number
  readonly contentType: string
  /** Number of chunks. */
  readonly chunks: number
}

/** The result of a put or a copy. */
export interface PutResult extends ObjectEntry, Partial<VersionFacts> {
  /** The fewest durable replicas of any of its chunks. Absent when no new chunk was stored. */
  readonly durable?: number
  /**
   * The fewest zones that held one of its chunks at the commit. With 1, a failure of that zone loses the object until repair
   * has copied it. Absent when no new chunk was stored, or the meta leader runs version 0.2.
   */
  readonly zones?: number
}

/** A `PutResult` as the store returns it, always with an S3 ETag. */
export type WriteResult = PutResult & VersionFacts
