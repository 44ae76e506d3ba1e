/** Answers `policy check`: the decision of a user's own rights, those of its groups, and optionally one of its keys. */

import { type Decision, evaluate } from '../../core/auth/evaluate.ts'
import { type AccessRequest, contextOf, nativeTransport } from '../../core/auth/request.ts'
import { keyNotFound, userNotFound } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { isBarred } from '../access/principal.ts'
import type { MetaPoints } from '../state/queries.ts'
import { identifyKey, type KnownSubject, subjectOf, subjectOfUser } from './identify.ts'

type Reply = holdfast.v1.CheckPolicyReply.$Properties

function replyOf(decision: Decision): Reply {
  if (decision.reason === 'no-match') return decision
  return { reason: decision.reason, policy: decision.policy, statement: JSON.stringify(decision.statement.source) }
}

function explain(points: MetaPoints, subject: KnownSubject, asked: AccessRequest, nowMs: number): Reply {
  const request = { ...asked, context: { ...contextOf({ ...subject, ...nativeTransport, nowMs }), ...asked.context } }
  const ofScope = subject.scope && evaluate([subject.scope], request)
  if (ofScope !== undefined && ofScope.reason !== 'allowed') return { ...replyOf(ofScope), limitedBy: 'key-policy' }
  const reply = replyOf(evaluate(subject.policies, request))
  const hasIt = (group: string): boolean =>
    points.policiesOf({ policies: [], grants: [], groups: [group] }).some(({ name }) => name === reply.policy)
  return { ...reply, group: subject.groups?.find(hasIt) ?? '' }
}

export function checkPolicy(
  points: MetaPoints,
  { user, accessKeyId }: holdfast.v1.CheckPolicyRequest,
  asked: AccessRequest,
  nowMs: number,
): Reply {
  const subject = subjectOfUser(points, user)
  if (subject === undefined) throw userNotFound(user)
  if (points.user(user)?.disabled === true) return { reason: 'no-match', limitedBy: 'disabled-user' }
  if (accessKeyId === '') return explain(points, subject, asked, nowMs)
  if (points.accessKey(accessKeyId)?.user !== user) throw keyNotFound()
  const found = identifyKey(points, accessKeyId)
  if (isStoreError(found) || nowMs >= found.principal.expiresMs)
    return { reason: 'no-match', limitedBy: 'unusable-key' }
  if (isBarred(found.principal, asked.action)) return { reason: 'no-match', limitedBy: 'key-policy' }
  return explain(points, subjectOf(points, found), asked, nowMs)
}
