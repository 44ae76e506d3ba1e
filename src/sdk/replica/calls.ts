/** Runs one operation of `store.replica`, with its limits and trace, on a cluster of version 3. */

import type { CallLimits } from '../api/types.ts'
import type { Call, OperationName, Subject } from '../call/trace.ts'
import { checkBucket } from '../call/validate.ts'
import type { ObjectDeps } from '../objects.ts'

export function runCall<T>(
  { traces, upload }: ObjectDeps,
  limits: CallLimits,
  name: OperationName,
  subject: Subject,
  work: (call: Call) => Promise<T>,
): Promise<T> {
  return traces.within(upload.env.clock, limits, name, subject, async (call) => {
    checkBucket(subject.bucket)
    await upload.version.requireS3('replication', call)
    return work(call)
  })
}
