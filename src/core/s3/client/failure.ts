/** Turns the error responses of another store into typed errors that name the cause. */

import { type ErrorCode, type ErrorReason, StoreError } from '../../../model/errors.ts'
import type { RequestHeaders } from '../objects/header-text.ts'
import type { XmlElement } from '../xml.ts'
import { readDocument, remoteText, rootName, textOf } from './document.ts'

/** What an error response says. */
export interface Refusal {
  readonly status: number
  /** Such as `NoSuchKey`. Empty if the store sent none, which is usual for HEAD. */
  readonly s3Code: string
  readonly message: string
  /** The region for which the store wants requests to be signed. */
  readonly region: string | undefined
  readonly isDeleteMarker: boolean
  readonly retryAfterMs: number | undefined
}

type Cause = readonly [code: ErrorCode, advice?: string | undefined, reason?: ErrorReason]

const wrongKey: Cause = ['UNAUTHENTICATED', 'check the access key and its secret']
const causes: readonly (readonly [s3Codes: RegExp, cause: Cause])[] = [
  [/^(InvalidAccessKeyId|SignatureDoesNotMatch|InvalidSecurity)$/, wrongKey],
  [/^(ExpiredToken|TokenRefreshRequired)$/, ['UNAUTHENTICATED', 'get a new session token', 'expired-token']],
  [/^(InvalidToken|InvalidTokenId)$/, ['UNAUTHENTICATED', 'check the session token', 'invalid-token']],
  [/^RequestTimeTooSkewed$/, ['UNAUTHENTICATED', 'check the clocks of both sides']],
  [/^AuthorizationHeaderMalformed$/, ['UNAUTHENTICATED', 'check the region and the access key']],
  [/^NoSuchBucket$/, ['NOT_FOUND', undefined, 'no-bucket']],
  [/^NoSuchKey$/, ['NOT_FOUND', undefined, 'no-key']],
  [/^NoSuchVersion$/, ['NOT_FOUND', undefined, 'no-version']],
  [/^NoSuchUpload$/, ['NOT_FOUND', undefined, 'no-upload']],
  [/^(SlowDown\w*|Throttling\w*|TooManyRequests\w*|RequestLimitExceeded|OperationAborted)$/, ['OVERLOADED']],
  [/QuotaExceeded$/, ['QUOTA_EXCEEDED']],
  [/StorageFull$/, ['NO_SPACE']],
  [/^(BadDigest|XAmzContentSHA256Mismatch)$/, ['CORRUPT', 'the bytes changed on the way']],
  [/^(RequestTimeout|IncompleteBody|InternalError)$/, ['UNAVAILABLE']],
  [/^InvalidObjectState$/, ['CONDITION_FAILED', 'restore the object from its archive tier']],
]

const causesByStatus: Readonly<Record<number, Cause>> = {
  200: ['UNAVAILABLE'],
  401: wrongKey,
  403: ['PERMISSION_DENIED', 'check the access key and its rights'],
  404: ['NOT_FOUND'],
  408: ['UNAVAILABLE'],
  409: ['CONDITION_FAILED'],
  412: ['CHANGED'],
  429: ['OVERLOADED'],
  501: ['INVALID_ARGUMENT'],
  503: ['OVERLOADED'],
  507: ['NO_SPACE'],
}

function causeOf({ status, s3Code, message, region, isDeleteMarker }: Refusal): Cause {
  if (isDeleteMarker && (status === 404 || status === 405)) return ['NOT_FOUND', undefined, 'delete-marker']
  if (status >= 300 && status < 400) {
    return [
      'USAGE',
      `redirects are not followed, so give the endpoint of ${region ? `region ${region}` : 'the bucket'}`,
    ]
  }
  // Garage has no code of its own for a wrong key.
  if (status === 403 && /No such key|Invalid signature/.test(message)) return wrongKey
  const named = causes.find(([s3Codes]) => s3Codes.test(s3Code))?.[1]
  return named ?? causesByStatus[status] ?? [status >= 500 ? 'UNAVAILABLE' : 'INVALID_ARGUMENT']
}

/** An error response of another store. */
export class S3Failure extends StoreError {
  readonly status: number
  readonly s3Code: string
  readonly #saysUnsupported: boolean

  constructor(doing: string, refusal: Refusal) {
    const { status, s3Code, message, retryAfterMs } = refusal
    const [code, advice, reason] = causeOf(refusal)
    const answer = `${status}${s3Code && ` ${s3Code}`}${message && ` (${message})`}`
    const verb = code === 'OVERLOADED' ? 'is throttling or overloaded, and answered' : 'answered'
    super(code, `${doing}: the store ${verb} ${answer}${advice === undefined ? '' : `: ${advice}`}`, {
      details: { ...(reason && { reason }), ...(retryAfterMs !== undefined && { retryAfterMs }) },
      // A proxy also answers 503 when it has given up on a request that is still running.
      outcome: code === 'UNAVAILABLE' || (status === 503 && !s3Code.startsWith('SlowDown')) ? 'unknown' : 'definite',
    })
    this.status = status
    this.s3Code = s3Code
    this.#saysUnsupported =
      status === 400 && /not implemented|(tagging|call|operation) (is )?not supported/i.test(message)
  }

  get isNotImplemented(): boolean {
    if (this.code === 'NOT_FOUND') return false
    if (this.#saysUnsupported) return true
    return this.status === 501 || this.status === 405 || /NotImplemented|NotSupported|^Unsupported/.test(this.s3Code)
  }
}

function errorDocument(body: Uint8Array): XmlElement | undefined {
  try {
    return rootName(body) === 'Error' ? readDocument(body) : undefined
  } catch {
    return undefined
  }
}

export function refusalOf(status: number, headers: RequestHeaders, body: Uint8Array): Refusal {
  const document = errorDocument(body)
  // R2 names the regions that it accepts only in the message.
  const accepted = textOf(document, 'Code') === 'InvalidRegionName' ? 'auto' : undefined
  const region = headers['x-amz-bucket-region'] ?? textOf(document, 'Region') ?? accepted
  const retryAfter = headers['retry-after'] ?? ''
  return {
    status,
    s3Code: remoteText(textOf(document, 'Code') ?? headers['x-minio-error-code'] ?? '', 64),
    message: remoteText(textOf(document, 'Message') ?? headers['x-minio-error-desc'] ?? ''),
    region: /^[\w-]{1,64}$/.test(region ?? '') ? region : undefined,
    isDeleteMarker: headers['x-amz-delete-marker'] === 'true',
    retryAfterMs: /^\d{1,6}$/.test(retryAfter) ? Number(retryAfter) * 1000 : undefined,
  }
}
