/**
 * Converts between StoreError and a gRPC status with an ErrorDetail in the trailer `holdfast-error-bin`. A status
 * without the trailer (from grpc-js, a proxy or another server) is mapped by its code.
 *
 * Invariants: neither direction throws. Headers are well-formed and limited in size.
 */

import type { OutgoingHttpHeaders } from 'node:http2'
// The whole of grpc-js takes long to load, and most clients need only these two files of it.
import { Status } from '@grpc/grpc-js/build/src/constants.js'
import { Metadata } from '@grpc/grpc-js/build/src/metadata.js'
import {
  type ErrorCode,
  errorTable,
  isErrorCode,
  reasonDetails,
  StoreError,
  type StoreErrorOptions,
} from '../../model/errors.ts'
import { v1 } from '../../wire/messages.ts'

const trailerName = 'holdfast-error-bin'
/** Keeps trailers far below every HTTP/2 header limit. */
const messageCharactersMax = 1024

/** What grpc-js sends as the end of a failed call. */
export interface FailedStatus {
  readonly code: number
  readonly details: string
  readonly metadata: Metadata
}

/** What grpc-js reports of a failed call. */
export interface ReceivedStatus {
  readonly code?: number
  readonly details?: string
  readonly metadata?: Metadata
}

function shortened(text: string): string {
  return text.toWellFormed().slice(0, messageCharactersMax).toWellFormed()
}

export function detailOf(error: StoreError): Buffer {
  const detail = v1.ErrorDetail.encode({
    code: error.code,
    message: shortened(error.message),
    definite: error.outcome === 'definite',
    leader: [...(error.details.leader ?? [])],
    retryAfterMs: error.details.retryAfterMs ?? 0,
    suggestion: shortened(error.details.suggestion ?? ''),
    reason: error.details.reason ?? '',
    versionId: error.details.versionId ?? '',
  }).finish()
  return Buffer.from(detail.buffer, detail.byteOffset, detail.byteLength)
}

export function statusOf(error: StoreError): FailedStatus {
  const metadata = new Metadata()
  metadata.set(trailerName, detailOf(error))
  return { code: errorTable[error.code].grpc, details: shortened(error.message), metadata }
}

/** The HTTP/2 trailers for a failed call. */
export function headersOf({ code, details, metadata }: FailedStatus): OutgoingHttpHeaders {
  return { 'grpc-status': String(code), 'grpc-message': encodeURI(details), ...metadata.toHttp2Headers() }
}

function fromTrailer(metadata: Metadata | undefined): StoreError | undefined {
  const value = metadata?.get(trailerName)[0]
  return value === undefined || typeof value === 'string' ? undefined : errorOfDetail(value)
}

/** Decodes an ErrorDetail. Undefined if it is malformed or has an unknown code. */
export function errorOfDetail(bytes: Uint8Array): StoreError | undefined {
  try {
    const detail = v1.ErrorDetail.decode(bytes)
    if (!isErrorCode(detail.code)) return undefined
    return new StoreError(detail.code, detail.message, {
      outcome: detail.definite ? 'definite' : 'unknown',
      details: {
        ...(detail.leader.length > 0 ? { leader: [...detail.leader] } : {}),
        ...(detail.retryAfterMs > 0 ? { retryAfterMs: detail.retryAfterMs } : {}),
        ...(detail.suggestion !== '' ? { suggestion: detail.suggestion } : {}),
        ...reasonDetails(detail),
      },
    })
  } catch {
    return undefined
  }
}

const codeOfStatus: Readonly<Record<number, ErrorCode>> = {
  [Status.CANCELLED]: 'CANCELLED',
  [Status.INVALID_ARGUMENT]: 'INVALID_ARGUMENT',
  [Status.DEADLINE_EXCEEDED]: 'TIMEOUT',
  [Status.NOT_FOUND]: 'NOT_FOUND',
  [Status.ALREADY_EXISTS]: 'ALREADY_EXISTS',
  [Status.PERMISSION_DENIED]: 'PERMISSION_DENIED',
  [Status.RESOURCE_EXHAUSTED]: 'OVERLOADED',
  [Status.FAILED_PRECONDITION]: 'CONDITION_FAILED',
  [Status.ABORTED]: 'CONFLICT',
  [Status.OUT_OF_RANGE]: 'INVALID_ARGUMENT',
  [Status.UNIMPLEMENTED]: 'INCOMPATIBLE_VERSION',
  [Status.UNAVAILABLE]: 'UNAVAILABLE',
  [Status.DATA_LOSS]: 'CORRUPT',
  [Status.UNAUTHENTICATED]: 'UNAUTHENTICATED',
}

const connectReasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'host unreachable',
  ENETUNREACH: 'network unreachable',
  ETIMEDOUT: 'connection timed out',
  ENOTFOUND: 'host name not found',
}

/** Connection failures that a lack of local resources causes. */
const localReasons: Readonly<Record<string, string>> = {
  EMFILE: 'this process has too many files and connections open: raise its limit (ulimit -n)',
  ENFILE: 'this machine has too many files and connections open: raise its limit (fs.file-max)',
}

const noSuchCall = 'the node does not implement this call: it may be another kind of node, or an older version'

/** Rewords a connection failure. Other reasons are returned unchanged. */
function plainReason(reason: string): { readonly why: string; readonly isLocal?: boolean } {
  if (reason.startsWith('Name resolution failed')) return { why: 'host name not found' }
  const code = /^No connection established\b.*\b(E[A-Z]+)\b/.exec(reason)?.[1] ?? ''
  const local = localReasons[code]
  return local === undefined ? { why: connectReasons[code] ?? reason } : { why: local, isLocal: true }
}

/** The StoreError for a failed call. `doing` prefixes the message unless the peer sent an ErrorDetail. */
export function errorOfStatus(status: ReceivedStatus, doing: string): StoreError {
  const own = fromTrailer(status.metadata)
  if (own !== undefined) return own
  const reason = ((status.details ?? 'no details').split('\n')[0] ?? '').replace(/ Resolution note: *$/, '')
  let code: ErrorCode = codeOfStatus[status.code ?? Status.UNKNOWN] ?? 'INTERNAL'
  const options: { -readonly [K in keyof StoreErrorOptions]: StoreErrorOptions[K] } = {}
  if (status.code === Status.RESOURCE_EXHAUSTED && reason.includes('larger than')) code = 'INVALID_ARGUMENT'
  // grpc-js reports a connection that broke in the middle of a call as INTERNAL with the RST_STREAM code in its text.
  if (status.code === Status.INTERNAL && /RST_STREAM|ECONNRESET|EPIPE/.test(reason)) code = 'UNAVAILABLE'
  // Nothing was sent, so nothing can have changed.
  if (code === 'UNAVAILABLE' && /^(No connection established|Name resolution failed)/.test(reason)) {
    options.outcome = 'definite'
  }
  const { why, isLocal } = status.code === Status.UNIMPLEMENTED ? { why: noSuchCall } : plainReason(reason)
  if (isLocal === true) options.details = { isLocal }
  return new StoreError(code, `${doing}: ${why}`, options)
}

/** The StoreError for a connection that the dialer could not open. */
export function errorOfDial(error: NodeJS.ErrnoException, doing: string): StoreError {
  if (error instanceof StoreError) return new StoreError(error.code, `${doing}: ${error.message}`)
  const details = `No connection established. Last error: ${error.code ?? error.message}`
  return errorOfStatus({ code: Status.UNAVAILABLE, details }, doing)
}
