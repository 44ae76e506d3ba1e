/** What a request says about its sender. It is proved once the key's secret has been looked up. */

import { fromUtf8 } from '../../../base/bytes.ts'
import { S3Error } from '../errors.ts'
import type { ChunkVerifier } from '../request/aws-chunked.ts'
import type { Signer } from './signer.ts'

export interface Claim {
  readonly accessKeyId: string
  /** Of SigV4, joined with `;`. */
  readonly signedHeaders?: string
  readonly version: 2 | 4
  readonly place: 'header' | 'query' | 'form'
  /** Undefined if the signature does not tell. */
  readonly signedMs: number | undefined
  /** Throws SignatureDoesNotMatch. */
  verify(signer: Signer, secret: string): void
  /** Only SigV4 can sign chunks. */
  chunks?(signer: Signer, secret: string): ChunkVerifier
}

/** Go clients send a key id as UTF-8. Node and Python clients may send it as Latin-1. */
export function keyIdOfHeader(raw: string): string {
  return /[\x80-\xff]/.test(raw) ? (fromUtf8(Uint8Array.from(raw, (one) => one.charCodeAt(0))) ?? raw) : raw
}

/** `fields` shows what the server signed, because a proxy that rewrites a header is the usual cause. */
export function mismatch(accessKeyId: string, fields: Readonly<Record<string, string>>): S3Error {
  const message =
    'The request signature we calculated does not match the signature you provided. Check your key and signing method.'
  return new S3Error('SignatureDoesNotMatch', message, { fields: { AWSAccessKeyId: accessKeyId, ...fields } })
}
