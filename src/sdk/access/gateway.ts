/** Implements `store.access.gateway`. */

import type { GrantLevel } from '../../model/access/rules.ts'
import type { Env } from '../../ports/env.ts'
import type { GatewayCalls } from '../api/access-types.ts'
import { present } from '../call/required-fields.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import { bucketEntryOf, userIdOf } from '../buckets.ts'
import type { MetaCaller } from '../meta/calls.ts'

export function createGatewayCalls({ clock }: Env, meta: MetaCaller): GatewayCalls {
  return {
    signingKey: (accessKeyId, options = {}) =>
      within(clock, options, 'read the signing key', async (signal) => {
        checkText(accessKeyId, 'the access key id')
        const key = await meta.call('getSigningKey', { name: accessKeyId }, { signal })
        return {
          secretAccessKey: key.secret,
          expiresMs: key.expiresMs || null,
          user: userIdOf(present(key.user, 'user')),
          policies: key.policies.map(({ name, document }) => ({ name: name ?? '', document: document ?? '' })),
          grants: key.grants.map(({ level, bucket, prefix }) => ({
            level: level as GrantLevel,
            bucket: bucket ?? '',
            prefix: prefix ?? '',
          })),
        }
      }),
    bucketsOf: (user, { sourceIp = '', isTls }, options = {}) =>
      within(clock, options, 'list buckets', async (signal) => {
        const reply = await meta.call('listUserBuckets', { user, sourceIp, isTls }, { signal })
        return reply.buckets.map(bucketEntryOf)
      }),
  }
}
