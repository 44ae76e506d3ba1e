/** The calls with which an S3 gateway authenticates and authorizes its clients. */

import { seesBucket } from '../../../core/auth/decide.ts'
import { contextOf } from '../../../core/auth/request.ts'
import { checkAccessName, userNotFound } from '../../../model/access/rules.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { limitsOf } from '../../access/principal.ts'
import { identifyKey, identifySession, type Identity, subjectOf, subjectOfUser } from '../../identity/identify.ts'
import { clusterLifeOf } from '../../identity/session-token.ts'
import type { MetaPoints } from '../../state/queries.ts'
import { revealSecret } from '../../state/secrets.ts'
import { requestLimitOf } from '../../usage/entries.ts'
import type { Caller } from '../callers.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { requireVersion } from '../proposals.ts'
import { keyRingOf } from '../../keys/ring.ts'

type GatewayCalls = Pick<
  MetaCalls,
  'getSigningKey' | 'getLimitedKey' | 'getAccessEpoch' | 'findUser' | 'listUserBuckets'
>
type KeyReference = holdfast.v1.KeyReference.$Properties

interface Reads {
  /** Resolves when everything acknowledged before the call is applied locally. */
  barrier(caller: Caller): Promise<void>
  listBuckets(caller: Caller): Promise<holdfast.v1.ListBucketsReply.$Properties>
}

/** With the cluster's life, because two restores of one backup have the same counter. */
function epochOf(points: MetaPoints): string {
  return `${clusterLifeOf(points)}/${points.access().epoch}`
}

/** Never UNAUTHENTICATED, which would mean that the gateway itself is refused. */
function findKey(
  { machine: { points }, env }: HandlerDeps,
  reference: KeyReference,
): Identity & { readonly secret: string } {
  const { id = '', sessionToken } = reference
  const { security } = env
  const usable = <T>(found: T | StoreError): T => {
    if (isStoreError(found)) throw new StoreError('NOT_FOUND', found.message, { details: found.details })
    return found
  }
  if (sessionToken && security)
    return usable(identifySession({ security, points }, id, sessionToken, env.clock.wallMs()))
  const key = points.accessKey(id)
  if (key === undefined) throw new StoreError('NOT_FOUND', 'no access key has this id')
  const identity = usable(identifyKey(points, id))
  const secret = revealSecret(keyRingOf(security, points), id, key)
  if (secret === undefined) throw cannotSign(id)
  return { ...identity, secret }
}

function signingKeyOf(deps: HandlerDeps, reference: KeyReference): holdfast.v1.SigningKey.$Properties {
  const { points } = deps.machine
  requireVersion(s3Version, deps.machine.cluster()?.version)
  const { principal, holder, secret } = findKey(deps, reference)
  const { policies, grants } = points.rightsOf(holder)
  return {
    secret,
    expiresMs: Number.isFinite(principal.expiresMs) ? principal.expiresMs : 0,
    user: { name: principal.name, number: principal.number },
    requestsPerSecond: requestLimitOf(points, principal.number),
    policies: policies.map((name) => ({ name, document: points.policy(name)?.document ?? '' })),
    grants: [...grants],
    groups: [...holder.groups],
    epoch: epochOf(points),
    ...limitsOf(principal),
    claims: principal.login?.claims ?? '',
  }
}

export function createGatewayCalls(deps: HandlerDeps, reads: Reads): GatewayCalls {
  const { points } = deps.machine
  return {
    getSigningKey: async ({ name: id }, _ticket, caller) => {
      await reads.barrier(caller)
      const key = signingKeyOf(deps, { id })
      // An older gateway would ignore the limits.
      if (!key.limits) return key
      const message = `access key ${id} has a policy or a role, which this gateway cannot enforce: upgrade the gateway`
      throw new StoreError('CONDITION_FAILED', message, { details: { reason: 'limited-key' } })
    },
    getLimitedKey: async (reference, _ticket, caller) => {
      await reads.barrier(caller)
      return signingKeyOf(deps, reference)
    },
    getAccessEpoch: async (_request, _ticket, caller) => {
      await reads.barrier(caller)
      return { epoch: epochOf(points) }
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
      const subject = request.key ? subjectOf(points, findKey(deps, request.key)) : subjectOfUser(points, name)
      if (subject === undefined || subject.user?.number !== request.user?.number) return {}
      const { sourceIp, isTls } = request
      const facts = { ...subject, sourceIp: sourceIp || undefined, isTls, nowMs: deps.env.clock.wallMs() }
      const context = { ...request.context, ...contextOf(facts) }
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
