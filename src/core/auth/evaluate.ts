/**
 * Decides a request from a user's policies, for every front end. An applicable Deny wins over any Allow. Without an
 * applicable Allow, the request is denied. The order of policies and statements changes only which one is reported.
 */

import { forbids } from './deny/forbids.ts'
import { statementsIn } from './identity/omitted-claims.ts'
import { evaluateMinio } from './minio/evaluate.ts'
import { matches } from './pattern.ts'
import type { Policy, Statement } from './policy.ts'
import { type AccessRequest, clusterResource, type Context } from './request.ts'

export type Decision =
  | { readonly reason: 'allowed' | 'explicit-deny'; readonly policy: string; readonly statement: Statement }
  | { readonly reason: 'no-match' }

const noMatch: Decision = { reason: 'no-match' }

export function coversResource(statement: Statement, resource: string, context: Context): boolean {
  return statement.resources.some((pattern) => matches(pattern, resource, context)) !== statement.exceptResources
}

function applies(statement: Statement, { action, resource, context }: AccessRequest): boolean {
  return (
    statement.actions.has(action) &&
    coversResource(statement, resource, context) &&
    statement.conditions.every((condition) => condition.holds(context))
  )
}

export function hasMinio(policies: readonly Policy[]): boolean {
  return policies.some(({ isMinio }) => isMinio === true)
}

export function evaluate(policies: readonly Policy[], request: AccessRequest): Decision {
  let decision = noMatch
  const ofMinio = hasMinio(policies) ? evaluateMinio(policies, request) : undefined
  if (ofMinio?.statement.effect === 'Deny') return { reason: 'explicit-deny', ...ofMinio }
  if (ofMinio !== undefined) decision = { reason: 'allowed', ...ofMinio }
  for (const { name, statements } of policies) {
    for (const statement of statementsIn(statements, request.context)) {
      if (statement.isMinio === true || (statement.effect === 'Allow' && decision !== noMatch)) continue
      if (!(statement.effect === 'Deny' ? forbids : applies)(statement, request)) continue
      if (statement.effect === 'Deny') return { reason: 'explicit-deny', policy: name, statement }
      if (statement.isAdminRights && policies.some(({ deniedRights }) => deniedRights?.includes(request.action)))
        continue
      decision = { reason: 'allowed', policy: name, statement }
    }
  }
  if (decision !== noMatch || request.action !== 'holdfast:SubscribeWebhook') return decision
  // A user who manages webhooks may subscribe to all of them.
  return evaluate(policies, { ...request, action: 'holdfast:ManageJobs', resource: clusterResource })
}

export function isAllowed(policies: readonly Policy[], request: AccessRequest): boolean {
  return evaluate(policies, request).reason === 'allowed'
}
