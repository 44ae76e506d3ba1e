/** Implements `store.access.gateway`. */

import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { GatewayCalls, SigningKey } from '../api/access-types.ts'
import { present } from '../call/required-fields.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import { bucketEntryOf, userIdOf } from '../buckets.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { KeyReference } from './identity-types.ts'
import { assumeRole, limitsOf } from './temporary-keys.ts'
import { grantOf } from './values.ts'

function referenceTo({ accessKeyId, sessionToken = '' }: KeyReference): holdfast.v1.KeyReference.$Properties {
  checkText(accessKeyId, 'the access key id')
  checkText(sessionToken, 'the session token')
  return { id: accessKeyId, sessionToken }
}

function signingKeyOf(key: holdfast.v1.SigningKey): SigningKey {
  const { groups, epoch, limits, claims } = key
  return {
    secretAccessKey: key.secret,
    ...(key.requestsPerSecond > 0 && { requestsPerSecond: key.requestsPerSecond }),
    expiresMs: key.expiresMs || null,
    user: userIdOf(present(key.user, 'user')),
    policies: key.policies.map(({ name, document }) => ({ name: name ?? '', document: document ?? '' })),
    grants: key.grants.map(grantOf),
    ...(groups.length > 0 && { groups }),
    ...(epoch && { epoch }),
    ...(limits && { limits: limitsOf(limits) }),
    ...(claims && { claims: JSON.parse(claims) as NonNullable<SigningKey['claims']> }),
  }
}

export function createGatewayCalls(env: Env, meta: MetaCaller): GatewayCalls {
  const { clock } = env
  return {
    signingKey: (accessKeyId, options = {}) =>
      within(clock, options, 'read the signing key', async (signal) => {
        checkText(accessKeyId, 'the access key id')
        return signingKeyOf(await meta.call('getSigningKey', { name: accessKeyId }, { signal }))
      }),
    limitedKey: (key, options = {}) =>
      within(clock, options, 'read the signing key', async (signal) =>
        signingKeyOf(await meta.call('getLimitedKey', referenceTo(key), { signal })),
      ),
    accessEpoch: (options = {}) =>
      within(
        clock,
        options,
        'read the access epoch',
        async (signal) => (await meta.call('getAccessEpoch', {}, { signal })).epoch,
      ),
    assumeRole: async ({ credentials, sourceIp = '', isTls, tlsVersion = '' }, options) => {
      const client = { key: referenceTo(credentials), secret: credentials.secretAccessKey, sourceIp, isTls, tlsVersion }
      return assumeRole(env, meta, client, options)
    },
    bucketsOf: (user, { sourceIp = '', isTls, limitedKey, context = {} }, options = {}) =>
      within(clock, options, 'list buckets', async (signal) => {
        const key = limitedKey && { key: referenceTo(limitedKey) }
        const reply = await meta.call('listUserBuckets', { user, sourceIp, isTls, context, ...key }, { signal })
        return reply.buckets.map(bucketEntryOf)
      }),
  }
}
