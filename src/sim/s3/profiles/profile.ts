/** A profile makes the simulated store behave as the documentation of one service says. */

import { element } from '../../../core/s3/xml.ts'
import { type Answer, errorAnswer, type MemoryRequest } from '../answers.ts'
import type { MemoryBucket } from '../bucket.ts'

export interface Backend {
  readonly bucket: MemoryBucket
  readonly pageSize: number
  /** The answer of plain S3. */
  readonly plain: (request: MemoryRequest) => Answer
}

export type Profile = (request: MemoryRequest, backend: Backend) => Answer

export function refusal(status: number, code: string, message: string): Answer {
  return errorAnswer(status, code, element('Message', message))
}

export function subresourceOf({ query }: MemoryRequest): string | undefined {
  return [...query].find(([, value]) => value === '')?.[0]
}

/** The request as a store sees it that ignores these parameters and headers. */
export function ignoring(request: MemoryRequest, ...names: readonly string[]): MemoryRequest {
  const isKept = ([name]: [string, string]): boolean => !names.includes(name)
  const headers = Object.fromEntries(Object.entries(request.headers).filter(isKept))
  return { ...request, headers, query: new Map([...request.query].filter(isKept)) }
}

/** Zeros stand for the decompressed bytes. */
export function transcoded({ method, headers }: MemoryRequest, answer: Answer): Answer {
  const { 'content-encoding': encoding, 'content-range': _range, etag, ...others } = answer.headers ?? {}
  if (encoding !== 'gzip' || headers['accept-encoding'] === 'gzip' || (method !== 'GET' && method !== 'HEAD'))
    return answer
  return { status: 200, headers: { ...others, etag: `W/${etag}` }, body: new Uint8Array(100), isChunked: true }
}
