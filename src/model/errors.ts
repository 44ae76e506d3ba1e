/**
 * The table of all error codes and the StoreError class. No other error reaches a user.
 *
 * `outcome: 'definite'` guarantees that nothing was changed. A write whose outcome is `unknown` may be retried only
 * with the same commit id.
 */

export type Retry = 'no' | 'now-elsewhere' | 'after-refresh' | 'after-delay'
export type Outcome = 'definite' | 'unknown'

export interface ErrorRow {
  readonly retry: Retry
  readonly outcome: Outcome
  /** gRPC status code, https://grpc.github.io/grpc/core/md_doc_statuscodes.html */
  readonly grpc: number
  /** Exit code of the command line: a contract with scripts. */
  readonly exit: number
  /** What the code means, for the reference page. */
  readonly meaning: string
}

const row = (retry: Retry, outcome: Outcome, grpc: number, exit: number, meaning: string): ErrorRow => ({
  retry,
  outcome,
  grpc,
  exit,
  meaning,
})

export const errorTable = {
  USAGE: row('no', 'definite', 3, 2, 'the command line or configuration is invalid'),
  INVALID_ARGUMENT: row('no', 'definite', 3, 2, 'a name, range, size or message is invalid'),
  NOT_FOUND: row('no', 'definite', 5, 3, 'no such bucket, object, chunk or node'),
  ALREADY_EXISTS: row('no', 'definite', 6, 4, 'the resource already exists'),
  CONDITION_FAILED: row('no', 'definite', 9, 4, 'a precondition (if-absent, if-match, not empty) failed'),
  CONFLICT: row('no', 'definite', 10, 4, 'the id already exists with different content'),
  CHANGED: row('no', 'definite', 10, 4, 'the version being read no longer exists; open the object again'),
  FENCED: row('after-refresh', 'definite', 10, 4, 'the lease, disk generation or term is no longer valid'),
  NOT_LEADER: row('now-elsewhere', 'definite', 14, 5, 'this meta node is not the leader'),
  OVERLOADED: row('after-delay', 'definite', 8, 5, 'a limit was reached; try again later'),
  NO_SPACE: row('now-elsewhere', 'definite', 8, 6, 'not enough space on the eligible disks'),
  QUOTA_EXCEEDED: row('no', 'definite', 8, 6, 'a quota of the bucket or the cluster would be exceeded'),
  SESSION_EXPIRED: row('no', 'unknown', 9, 4, 'the client session expired; its last request may have been applied'),
  NO_PLACEMENT: row('after-delay', 'definite', 9, 5, 'not enough eligible disks for the requested replicas'),
  NO_QUORUM: row('after-delay', 'unknown', 14, 5, 'no majority of meta nodes is reachable'),
  UNAVAILABLE: row('now-elsewhere', 'unknown', 14, 5, 'the node is unreachable'),
  TIMEOUT: row('after-delay', 'unknown', 4, 5, 'the operation timed out'),
  CANCELLED: row('no', 'unknown', 1, 1, 'the caller cancelled the operation'),
  CORRUPT: row('now-elsewhere', 'definite', 15, 6, 'stored bytes do not match their checksum'),
  DATA_LOST: row('no', 'definite', 15, 6, 'no intact replica is reachable'),
  DISK_FAILED: row('now-elsewhere', 'definite', 14, 6, 'the disk failed an operation and is out of service'),
  LOCKED: row('no', 'definite', 9, 1, 'another process has locked the directory'),
  WRONG_CLUSTER: row('no', 'definite', 9, 1, 'this node or directory belongs to another cluster'),
  INCOMPATIBLE_VERSION: row('no', 'definite', 9, 1, 'a format or protocol is newer than this binary'),
  PORT_IN_USE: row('no', 'definite', 9, 1, 'the address is already in use'),
  SHUTTING_DOWN: row('now-elsewhere', 'definite', 14, 5, 'the node is stopping'),
  UNAUTHENTICATED: row('no', 'definite', 16, 7, 'a credential or certificate is missing, wrong, expired or revoked'),
  PERMISSION_DENIED: row('no', 'definite', 7, 7, "the caller's policies or role do not allow the call"),
  TLS_FAILED: row('no', 'definite', 16, 7, "the node's certificate is not trusted, or the node does not speak TLS"),
  CAPABILITY_EXPIRED: row('after-refresh', 'definite', 16, 7, 'the capability for a chunk must be renewed'),
  IO: row('no', 'unknown', 13, 1, 'a local file or the upload source could not be read or written'),
  INTERNAL: row('no', 'unknown', 13, 70, 'a bug in Holdfast'),
} as const satisfies Record<string, ErrorRow>

export type ErrorCode = keyof typeof errorTable

/** Reasons tell the cases of one code apart. */
export const errorReasons = [
  'no-bucket',
  'no-key',
  'no-version',
  'no-upload',
  'delete-marker',
  'not-empty',
  'locked',
  'no-lock-config',
  'bucket-state',
  'acls-disabled',
  'acl-in-use',
  'public-blocked',
  'malformed-policy',
  'invalid-part',
  'part-order',
  'part-too-small',
  'key-required',
  'wrong-key',
  'encryption-required',
  'undeclared-kms-key',
  'invalid-tag',
  'no-master-key',
  'limited-key',
  'invalid-token',
  'expired-token',
  'no-feed',
  'cursor-trimmed',
  'cursor-foreign',
  'read-only',
  'not-paired',
  'promoted',
  'import-fenced',
  'read-denied',
  'attached',
  'replicas-away',
  'identity-invalid',
  'identity-expired',
  'identity-rejected',
  'provider-down',
  'policy-too-large',
  'machine-removed',
  'key-revoked',
  'already-applied',
  'directory-absent',
  'stripe-refused',
  'newer-changes',
  'machine-silent',
] as const
export type ErrorReason = (typeof errorReasons)[number]

/** The details for a reason and a version id that were sent or stored as text. An unknown reason is left out. */
export function reasonDetails(sent: { readonly reason: string; readonly versionId: string }): ErrorDetails {
  const reason = errorReasons.find((known) => known === sent.reason)
  return {
    ...(reason === undefined ? {} : { reason }),
    ...(sent.versionId === '' ? {} : { versionId: sent.versionId }),
  }
}

/** Details that a caller can act on. Each field names the codes that set it. */
export interface ErrorDetails {
  /** NOT_LEADER: where the leader is, as `host:port` addresses to try in order. */
  readonly leader?: readonly string[]
  /** OVERLOADED: the delay before a retry. NO_PLACEMENT, NO_SPACE: the same, if nodes or space are expected. */
  readonly retryAfterMs?: number
  /** NOT_FOUND: a similar name that exists. */
  readonly suggestion?: string
  /** Which case of the code this is. Nodes of version 0.2 send none. */
  readonly reason?: ErrorReason
  /** With the reason `delete-marker`: the version id of the marker. */
  readonly versionId?: string
  /** UNAVAILABLE: this process lacks a resource to connect, such as file descriptors. The node is not at fault. */
  readonly isLocal?: boolean
  /** UNAVAILABLE: the meta leader gave this answer, so the cause is not a lost majority. */
  readonly isFromLeader?: boolean
  /** Trace id of the failed operation, as it appears in node logs. */
  readonly trace?: string
}

export interface StoreErrorOptions {
  readonly cause?: unknown
  readonly details?: ErrorDetails
  /** Overrides the table's outcome, when the thrower knows better (a timeout before anything was sent). */
  readonly outcome?: Outcome
}

const brand: unique symbol = Symbol.for('holdfast.error') as never

/** The only error that leaves the SDK. `message` is one line: what failed, why, what to do. */
export class StoreError extends Error {
  override readonly name = 'StoreError'
  readonly [brand] = true
  readonly code: ErrorCode
  readonly details: ErrorDetails
  readonly outcome: Outcome

  constructor(code: ErrorCode, message: string, options: StoreErrorOptions = {}) {
    super(message, options.cause === undefined ? {} : { cause: options.cause })
    this.code = code
    this.details = options.details ?? {}
    this.outcome = options.outcome ?? errorTable[code].outcome
  }

  /** True when the same call may succeed later or elsewhere. */
  get retryable(): boolean {
    return errorTable[this.code].retry !== 'no'
  }
}

/** Unlike `instanceof`, also recognizes a StoreError from another loaded copy of this package. */
export function isStoreError(value: unknown): value is StoreError {
  return typeof value === 'object' && value !== null && (value as Record<symbol, unknown>)[brand] === true
}

/** `value` itself if it is a StoreError, else an INTERNAL one (or CANCELLED for an abort) that wraps it. */
export function asStoreError(value: unknown, doing: string): StoreError {
  if (isStoreError(value)) return value
  if (value instanceof Error && value.name === 'AbortError') {
    return new StoreError('CANCELLED', `${doing}: cancelled`, { cause: value })
  }
  const reason = value instanceof Error ? value.message : String(value)
  return new StoreError('INTERNAL', `${doing}: ${reason}`, { cause: value })
}

export function withOutcome(error: StoreError, outcome: Outcome): StoreError {
  if (error.outcome === outcome) return error
  return new StoreError(error.code, error.message, { cause: error, details: error.details, outcome })
}

export function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(errorTable, code)
}
