/** The options that every SDK call accepts. */

/** Limits of one call. */
export interface CallLimits {
  /** Gives the call up: it rejects with CANCELLED. */
  readonly signal?: AbortSignal | undefined
  /** Most time for the whole call, retries included: it rejects with TIMEOUT. Without it only stalls end a call. */
  readonly timeoutMs?: number | undefined
}
