/** Bucket operations. */

import { toHex } from '../base/bytes.ts'
import { StoreError } from '../model/errors.ts'
import type { Env } from '../ports/env.ts'
import { v1 } from '../wire/messages.ts'
import type { Buckets } from './api/types.ts'
import { present } from './call/required-fields.ts'
import type { Traces } from './call/trace.ts'
import { checkBucket } from './call/validate.ts'
import { bucketOf } from './entries.ts'
import type { MetaCaller } from './meta/calls.ts'

const notYet = (): Promise<never> => Promise.reject(new StoreError('INCOMPATIBLE_VERSION', 'not implemented'))

export function createBuckets({ clock, entropy }: Env, traces: Traces, meta: MetaCaller): Buckets {
  return {
    get: notYet,
    configure: notYet,
    create: (name, options = {}) =>
      traces.within(clock, options, 'make bucket', { bucket: name }, async (call) => {
        checkBucket(name)
        const commitId = toHex(entropy.bytes(16))
        const reply = await meta.call('createBucket', { name, commitId }, call)
        return bucketOf(present(reply.bucket, 'bucket'))
      }),
    delete: (name, options = {}) =>
      traces.within(clock, options, 'remove bucket', { bucket: name }, async (call) => {
        checkBucket(name)
        await meta.call(
          'deleteBucket',
          { name },
          // An earlier attempt or another client already removed the bucket.
          { ...call, afterUnknown: (error) => (error.code === 'NOT_FOUND' ? new v1.Empty() : undefined) },
        )
      }),
    list: (options = {}) =>
      traces.within(clock, options, 'list buckets', {}, async (call) => {
        const reply = await meta.call('listBuckets', {}, call)
        return reply.buckets.map(bucketOf)
      }),
  }
}
