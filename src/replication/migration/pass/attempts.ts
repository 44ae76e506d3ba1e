/** Decides whether a failure concerns one version or the whole migration. */

import { Backoff } from '../../../base/backoff.ts'
import type { SourceEntry } from '../../../core/migration/versions.ts'
import { S3Failure } from '../../../core/s3/client/failure.ts'
import { asStoreError, type ErrorCode, type StoreError } from '../../../model/errors.ts'
import { sleep } from '../../../sdk/call/scope.ts'
import type { JobEnv } from '../../jobs/types.ts'
import { type Source, SourceError } from '../source.ts'

export interface AttemptParts {
  readonly env: Pick<JobEnv, 'clock' | 'entropy'>
  readonly source: Source
  readonly signal: AbortSignal
}

/** `changed`: the source no longer has the version as it was listed. */
export type Attempted<T> =
  | { readonly kind: 'done'; readonly value: T }
  | { readonly kind: 'changed' }
  | { readonly kind: 'failed'; readonly reason: string }

/** Each attempt includes the client's own retries. MinIO also answers 503 for an object that it has lost. */
const attemptsMax: Partial<Record<ErrorCode, number>> = { OVERLOADED: 5, UNAVAILABLE: 3, TIMEOUT: 2, CORRUPT: 2 }
const backoffLimits = { firstMs: 500, maxMs: 10_000 }
/** This cluster refuses one version with these. Any other error may have an unknown outcome, and must end the session. */
const refusals: readonly ErrorCode[] = ['INVALID_ARGUMENT', 'CONDITION_FAILED', 'CONFLICT']

function reasonOf({ code, message, cause }: StoreError): string {
  // The answer to a HEAD request has no body.
  const isBare = cause instanceof S3Failure && cause.status === 400 && cause.s3Code === ''
  const needsKey = code === 'INVALID_ARGUMENT' && (isBare || /Server.?Side.?Encryption|customer/i.test(message))
  return needsKey ? `it seems to be encrypted with a customer key (SSE-C): ${message}` : message
}

function assumeListed(error: unknown): true {
  if (error instanceof SourceError) return true
  throw error
}

/** Rejects if the source or this cluster fails as a whole. `entry` is the listed version that `work` reads, if any. */
export async function attempt<T>(
  { env, source, signal }: AttemptParts,
  entry: SourceEntry | undefined,
  work: () => Promise<T>,
): Promise<Attempted<T>> {
  let backoff: Backoff | undefined
  for (let attempts = 1; ; attempts++) {
    try {
      return { kind: 'done', value: await work() }
    } catch (thrown) {
      const error = asStoreError(thrown, 'migrate')
      if (!(error instanceof SourceError)) {
        if (refusals.includes(error.code)) return { kind: 'failed', reason: error.message }
        throw error
      }
      await source.probe()
      const mayHaveChanged = entry !== undefined && (error.code === 'NOT_FOUND' || error.code === 'CHANGED')
      // The source has just answered, so a listing that fails concerns only this key.
      if (mayHaveChanged && !(await source.stillLists(entry).catch(assumeListed))) return { kind: 'changed' }
      if (attempts >= (attemptsMax[error.code] ?? 1)) return { kind: 'failed', reason: reasonOf(error) }
      backoff ??= new Backoff(backoffLimits)
      await sleep(env.clock, backoff.next(env.entropy.unit()), signal)
    }
  }
}
