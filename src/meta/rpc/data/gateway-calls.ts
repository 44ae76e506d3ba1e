/** The calls with which an S3 gateway authenticates and authorizes its clients. */

import { seesBucket } from '../../../core/auth/decide.ts'
import { contextOf } from '../../../core/auth/request.ts'
import { checkAccessName, userNotFound } from '../../../model/access/rules.ts'
import { StoreError } from '../../../model/errors.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { revealSecret } from '../../state/secrets.ts'
import type { Caller } from '../callers.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { requireVersion } from '../proposals.ts'

type GatewayCalls = Pick<MetaCalls, 'getSigningKey' | 'findUser' | 'listUserBuckets'>

interface Reads {
  /** Resolves when everything acknowledged before the call is applied locally. */
  barrier(caller: Caller): Promise<void>
  listBuckets(caller: Caller): Promise<holdfast.v1.ListBucketsReply.$Properties>
}

export function createGatewayCalls({ machine, env }: HandlerDeps, reads: Reads): GatewayCalls {
  const { points } = machine
  return {
    getSigningKey: async ({ name: id }, _ticket, caller) => {
      await reads.barrier(caller)
      requireVersion(s3Version, machine.cluster()?.version)
      const key = points.accessKey(id)
      const user = key && points.user(key.user)
      if (key === undefined || user === undefined) throw new StoreError('NOT_FOUND', 'no access key has this id')
      const secret = env.security && revealSecret(env.security, id, key)
      if (secret === undefined) throw cannotSign(id)
      return {
        secret,
        expiresMs: key.expiresMs,
        user: { name: key.user, number: user.number },
        policies: user.policies.map((name) => ({ name, document: points.policy(name)?.document ?? '' })),
        grants: [...user.grants],
      }
    },
    findUser: async ({ name }, _ticket, caller) => {
      checkAccessName(name, 'user')
      await reads.barrier(caller)
      const user = points.user(name)
      if (user === undefined) throw userNotFound(name)
      return { name, number: user.number }
    },
    listUserBuckets: async (request, _ticket, caller) => {
      const name = request.user?.name ?? ''
      checkAccessName(name, 'user')
      const { buckets } = await reads.listBuckets(caller)
      const record = points.user(name)
      if (record === undefined || record.number !== request.user?.number) return {}
      const user = { name, number: record.number }
      const subject = { user, policies: points.policiesOf(record) }
      const { sourceIp, isTls } = request
      const context = contextOf({ user, sourceIp: sourceIp || undefined, isTls, nowMs: env.clock.wallMs() })
      const isVisible = (bucket: string): boolean => seesBucket(subject, bucket, points.bucketRules(bucket), context)
      return { buckets: (buckets ?? []).filter((bucket) => isVisible(bucket.name ?? '')) }
    },
  }
}

function cannotSign(id: string): StoreError {
  const why = 'its secret is not stored under the current master key'
  const advice = 'start the meta nodes with --master-key-file, then run "holdfast key add"'
  return new StoreError('CONDITION_FAILED', `access key ${id} cannot sign S3 requests, because ${why}: ${advice}`, {
    details: { reason: 'no-master-key' },
  })
}
