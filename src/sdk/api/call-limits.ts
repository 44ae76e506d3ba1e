/** The options that every SDK call accepts. */

/** Cancellation and timeout of one call. */
export interface CallLimits {
  /** Cancels the call, which rejects with CANCELLED. */
  readonly signal?: AbortSignal | undefined
  /** Overall timeout, including retries; the call rejects with TIMEOUT. By default only a stalled call times out. */
  readonly timeoutMs?: number | undefined
  /** Extends `timeoutMs` by up to 20 s while this process or the cluster is observed to be slow. */
  readonly adaptiveTimeout?: boolean | undefined
}
