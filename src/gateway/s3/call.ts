/** What the S3 server gives an operation, and what the operation returns. */

import type { Context, Effect } from '../../core/auth/request.ts'
import type { Site } from '../../core/s3/request/head.ts'
import type { Xml, XmlElement } from '../../core/s3/xml.ts'
import type { Checksum, ChecksumAlgorithm, Owner } from '../../model/objects/attributes.ts'
import type { CreateDigest } from '../../ports/compute/digests.ts'
import type { BucketDetails } from '../../sdk/api/bucket-types.ts'
import type { ObjectHead } from '../../sdk/api/object-types.ts'
import type { Store } from '../../sdk/api/types.ts'

/** A request's body, decoded from aws-chunked. Call `stream`, `withContent`, `bytes` or `xml`, once, after authorizing. */
export interface Payload {
  /** The decoded size. Undefined if the request does not state it. */
  readonly size: number | undefined
  /** The algorithm of the checksum that the request brings in a header or trailer. */
  readonly algorithm: ChecksumAlgorithm | undefined
  /**
   * Yields the bytes, and throws an S3Error instead of ending if the length, a signature or a digest is wrong.
   * `algorithm` is computed also if the request brings no checksum.
   */
  stream(algorithm?: ChecksumAlgorithm): AsyncIterable<Uint8Array>
  /** Calls `use` with the verified bytes of a small body, or else with a `stream` whose pieces last until the next read. */
  withContent<T>(
    use: (content: Uint8Array | AsyncIterable<Uint8Array>) => Promise<T>,
    algorithm?: ChecksumAlgorithm,
  ): Promise<T>
  /** Available once the stream has ended. `md5` is hex. */
  digests(): { readonly md5: string; readonly checksum: Checksum | undefined }
  bytes(bytesMax: number): Promise<Uint8Array>
  /** Throws MalformedXML unless the body is a document with this root. */
  xml(root: string): Promise<XmlElement>
}

/** What a request wants to do. The bucket and key default to the request's own. */
export interface Intent {
  readonly action: string
  readonly bucket?: string
  readonly key?: string
  /** The existing object, for its owner, ACL, tags and version id. */
  readonly object?: Pick<ObjectHead, 'owner' | 'acl' | 'tags' | 'versionId'> | undefined
  /** Condition keys that the server cannot take from the headers and the query. */
  readonly context?: Context | undefined
  readonly effect?: Effect | undefined
  /** Default: the bucket or the object, as the action requires. */
  readonly resource?: string
  /** The action is on the bucket that the caller is about to create and own. */
  readonly isNewBucket?: boolean
}

/** Decides what one caller may do. */
export interface Authorizer {
  /** Undefined for an anonymous request. */
  readonly user: Owner | undefined
  /** A bucket's owner and settings, from a cache. Throws NoSuchBucket. Default: the request's bucket. */
  bucket(name?: string): Promise<BucketDetails>
  /** Throws AccessDenied, or NoSuchBucket. */
  authorize(intent: Intent): Promise<void>
  allows(intent: Intent): Promise<boolean>
  /** True if the request's bucket exists, and the caller owns it or has a right to its objects that is not everyone's. */
  usesBucket(): Promise<boolean>
  /** The owner that the request's bucket gets if the caller creates it. */
  ownerOfNewBucket(): Owner | undefined
  /** Drops the cached settings of the request's bucket, in all workers. Call it after changing them. Never rejects. */
  bucketChanged(): Promise<void>
  findUser(name: string): Promise<Owner | undefined>
}

/** A POST form whose fields have been read. */
export interface Form {
  /** Names in lower case. */
  readonly fields: ReadonlyMap<string, string>
  readonly key: string
  /** The headers of the equivalent put. They give the condition keys, and the digests that `content` must have. */
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly content: AsyncIterable<Uint8Array>
}

/** One of several objects in the body of a request. */
export interface BodyEntry extends Omit<Form, 'fields'> {
  readonly size: number
}

export interface S3Call extends Authorizer {
  readonly id: string
  readonly method: string
  /** Decoded. Empty if the request names none. */
  readonly bucketName: string
  readonly key: string
  readonly query: ReadonlyMap<string, string>
  /** Names in lower case. Values hold one byte in each character. `x-amz-*` parameters of a presigned URL are included. */
  readonly headers: Readonly<Record<string, string | undefined>>
  /** The names that a SigV4 signature covers, joined with `;`. */
  readonly signedHeaders?: string | undefined
  /** The scheme and host that the client used. */
  readonly origin: string
  /** The cluster's public URL, which takes path-style requests. Empty or undefined without one. */
  readonly publicUrl?: (() => string | undefined) | undefined
  /** The host names the bucket, and the path only the key. */
  readonly isVirtualHost?: boolean
  /** Limits the origins of buckets that would allow all of them. Undefined: there is no limit. */
  readonly isDefaultOrigin?: ((origin: string) => boolean) | undefined
  /** The host names that the gateway knows as its own. */
  readonly site?: Pick<Site, 'domains'> | undefined
  /** The client used HTTPS, to the gateway or to a trusted proxy. */
  readonly isTls: boolean
  /** The client's address, also behind a trusted proxy, is a loopback address. */
  readonly isLoopback: boolean
  readonly nowMs: number
  readonly payload: Payload
  /** Bytes that do not come from the request, such as those of a copy source, as a payload that sums them. */
  payloadOf(pieces: AsyncIterable<Uint8Array>): Pick<Payload, 'stream' | 'digests'>
  readonly createDigest: CreateDigest
  readonly signal: AbortSignal
  /** The value of `aws:SourceIp`. */
  readonly sourceIp: string
  /** Undefined for an anonymous request. */
  readonly signer?: { readonly accessKeyId: string; readonly user: string } | undefined
  /** Has the gateway's rights, not the caller's: authorize first. */
  readonly store: Store
  /** The region that the gateway reports. Requests may be signed for any. */
  readonly region: string
  /**
   * Checks the SigV4 or SigV2 signature of a form's `policy` field, but not the policy's conditions. Returns the call of
   * the signer, whose payload is the form's content. A form without a signature is anonymous.
   */
  asForm(form: Form): Promise<S3Call>
  /**
   * For a request that lasts: the call with the caller's current rights, or the put of `entry` with them. Throws if the
   * caller's key is revoked or has expired.
   */
  renewed(entry?: BodyEntry): Promise<S3Call>
  /** The buckets that the caller owns or has rights on, by name. Throws AccessDenied for an anonymous caller. */
  visibleBuckets(): Promise<Pick<BucketDetails, 'name' | 'createdMs' | 'owner'>[]>
}

export interface S3Response {
  /** Default 200. */
  readonly status?: number
  /** Undefined values are left out. */
  readonly headers?: Readonly<Record<string, string | undefined>>
  /** For HEAD, only the length is used. A stream that fails destroys the connection. */
  readonly body?: Xml | string | Uint8Array | { readonly length?: number; readonly pieces: AsyncIterable<Uint8Array> }
}

export interface Operation {
  /** As in the S3 API, such as `PutObject`. */
  readonly name: string
  /** An OPTIONS call is anonymous, and its subresources are ignored: a preflight has the URL of the real request. */
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE' | 'OPTIONS'
  readonly target: 'service' | 'bucket' | 'object'
  /** The query parameter that selects it, such as `tagging`. */
  readonly subresource?: string
  /** Chooses between operations that are otherwise alike. One with a matching `when` wins. */
  readonly when?: (call: Pick<S3Call, 'headers' | 'query'>) => boolean
  /** If it takes 10 s, the server sends 200 and spaces until the result or the error follows. */
  readonly keepsAlive?: boolean
  /** May throw an S3Error, or a StoreError, which the server translates. */
  run(call: S3Call): Promise<S3Response>
}

/** Gives further headers for the answer or error of a request that has an `Origin`. The call may be unauthenticated. */
export type CorsHook = (
  call: Pick<S3Call, 'method' | 'bucketName' | 'headers' | 'bucket' | 'isDefaultOrigin'>,
) => Promise<Readonly<Record<string, string | undefined>> | undefined>

/** The URL of the call's bucket, for a `Location` field. */
export function bucketUrl({ publicUrl, origin, isVirtualHost, bucketName }: S3Call): string {
  const url = publicUrl?.()
  return isVirtualHost && !url ? origin : `${url || origin}/${bucketName}`
}
