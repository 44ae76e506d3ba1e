/** Creates the job of a pairing, which is the last step of adding a rule or a migration. */

import { asStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { NewJob } from '../../sdk/api/replication/job-types.ts'
import type { Store } from '../../sdk/api/types.ts'

const lookUpMs = 5_000

/** The job may exist, so its pairings must stay: it would be broken without them. */
export class UnconfirmedJob extends StoreError {}

/**
 * Looks the job up if the call ends without an answer. The spec holds a random pairing id, so no other job has it.
 * `advice` tells the user how to find out, if the lookup fails too.
 */
export async function createPairedJob(
  { admin }: Store,
  job: NewJob,
  signal: AbortSignal,
  advice: string,
): Promise<Job> {
  try {
    return await admin.jobs.create(job, { signal })
  } catch (cause) {
    const error = asStoreError(cause, 'create the job')
    if (error.outcome === 'definite') throw error
    // The caller's signal may be what has failed.
    const found = await admin.jobs.get(job, { timeoutMs: lookUpMs }).catch((failure: unknown) => {
      if (asStoreError(failure, 'get the job').code === 'NOT_FOUND') return undefined
      throw new UnconfirmedJob(error.code, `${error.message}; ${advice}`, { cause, outcome: 'unknown' })
    })
    if (found?.spec === job.spec) return found
    throw found === undefined ? error : withOutcome(error, 'definite')
  }
}
