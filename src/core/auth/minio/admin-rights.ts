/**
 * Translates the `admin:` actions of a MinIO policy into statements about Holdfast's own actions.
 *
 * Invariant: an action is allowed only if MinIO would allow all that it stands for, without a condition. A Deny on any
 * part of that denies the action.
 */

import type { ClusterAction } from '../../../model/access/actions.ts'
import { words } from '../foreign/names.ts'
import type { Json, JsonObject } from '../json.ts'
import { matches, parsePattern } from '../pattern.ts'

/** From this cluster version, every member and gateway honors these statements. */
export const adminRightsVersion = 7

const sid = 'HoldfastRights'
const ownPrefix = 'holdfast:'

const standsFor: readonly (readonly [ClusterAction, readonly string[]])[] = [
  ['holdfast:Monitor', ['admin:ServerInfo']],
  ['holdfast:Quotas', words('admin:', 'GetBucketQuota SetBucketQuota')],
  [
    'holdfast:ReadAccess',
    words('admin:', 'GetGroup GetPolicy GetUser ListGroups ListServiceAccounts ListUserPolicies ListUsers'),
  ],
  [
    'holdfast:ManageAccess',
    words(
      'admin:',
      `AddUserToGroup AttachUserOrGroupPolicy CreatePolicy CreateServiceAccount CreateUser DeletePolicy DeleteUser
      DisableUser EnableUser RemoveServiceAccount RemoveUserFromGroup UpdatePolicyAssociation UpdateServiceAccount`,
    ),
  ],
  ['holdfast:SubscribeWebhook', ['admin:ConfigUpdate']],
]

export function textsOf(value: Json | undefined): string[] {
  return [value ?? []].flat().filter((one) => typeof one === 'string')
}

function names(entries: readonly string[], action: string): boolean {
  return entries.some((entry) => !entry.includes('$') && matches(parsePattern(entry, 'Action'), action, {}))
}

function allows({ Effect, Action, NotAction, Condition = {} }: JsonObject, action: string): boolean {
  if (Effect !== 'Allow' || NotAction !== undefined || JSON.stringify(Condition) !== '{}') return false
  return names(
    textsOf(Action).filter((entry) => entry.startsWith('admin:')),
    action,
  )
}

function denies({ Effect, Action, NotAction, Resource }: JsonObject, action: string): boolean {
  const listed = textsOf(Action)
  if (Effect !== 'Deny' || names(textsOf(NotAction), action) || (listed.length > 0 && !names(listed, action)))
    return false
  // MinIO ignores the resources of a statement that names an admin action. Others must cover the server.
  const resources = textsOf(Resource)
  const isEverywhere = resources.length === 0 || resources.some((one) => /^(arn:aws:s3:::)?[*/]+$/.test(one))
  return isEverywhere || listed.some((entry) => entry.startsWith('admin:'))
}

export function deniedRights(statements: readonly JsonObject[]): string[] {
  return standsFor
    .filter(([, all]) => all.some((action) => statements.some((one) => denies(one, action))))
    .map(([own]) => own)
}

export function rightsStatements(statements: readonly JsonObject[]): JsonObject[] {
  const isAllowed = (action: string): boolean => statements.some((one) => allows(one, action))
  const denied = deniedRights(statements)
  const allowed = standsFor.filter(([own, all]) => all.every(isAllowed) && !denied.includes(own)).map(([own]) => own)
  return Object.entries({ Allow: allowed, Deny: denied })
    .filter(([, Action]) => Action.length > 0)
    .map(([Effect, Action]) => ({ Sid: sid, Effect, Action, Resource: '*' }))
}

/** Such a statement has the usual meaning, also in a policy of MinIO's dialect. MinIO itself would refuse it. */
export function isRightsStatement({ Sid, Action }: JsonObject): boolean {
  const listed = textsOf(Action)
  return Sid === sid && listed.length > 0 && listed.every((entry) => entry.startsWith(ownPrefix))
}
