/** `mc admin policy entities`, with which scripts ask whether a policy is attached. */

import type { S3Response } from '../s3/call.ts'
import type { Group, User } from './cluster.ts'
import { rootUser, shownPolicy, shownUser } from './names.ts'
import { type AdminRequest, type Routes, toRead } from './request.ts'

function policiesOf({ policies }: User | Group): string[] {
  return policies.map(shownPolicy).toSorted()
}

/** As in MinIO, a group without a policy is left out. */
function groupMappings(groups: readonly Group[], names: readonly string[]): object[] {
  return groups
    .filter(({ name, policies }) => names.includes(name) && policies.length > 0)
    .map((group) => ({ group: group.name, policies: policiesOf(group) }))
}

function userMappings(users: readonly User[], groups: readonly Group[], names: readonly string[]): object[] {
  return users
    .filter(({ name }) => names.includes(shownUser(name)))
    .flatMap((user) => {
      const memberOfMappings = groupMappings(groups, user.groups)
      const policies = user.policies.length > 0 ? policiesOf(user) : null
      return policies || memberOfMappings.length > 0 ? [{ user: shownUser(user.name), policies, memberOfMappings }] : []
    })
}

function policyMappings(
  users: readonly User[],
  groups: readonly Group[],
  isWanted: (name: string) => boolean,
): object[] {
  const all = new Map<string, { policy: string; users?: string[]; groups?: string[] }>()
  const add = (kind: 'users' | 'groups', name: string, holder: User | Group): void => {
    for (const policy of policiesOf(holder).filter(isWanted)) {
      const mapping = all.get(policy) ?? { policy }
      all.set(policy, mapping)
      mapping[kind] ??= []
      mapping[kind].push(name)
    }
  }
  for (const user of users) add('users', shownUser(user.name), user)
  for (const group of groups) add('groups', group.name, group)
  return [...all.values()].toSorted((a, b) => (a.policy < b.policy ? -1 : 1))
}

async function listEntities(request: AdminRequest): Promise<S3Response> {
  const [ofUsers, ofGroups, ofPolicies] = [
    request.parameters('user'),
    request.parameters('group'),
    request.parameters('policy'),
  ]
  const wantsAll = ofUsers.length + ofGroups.length + ofPolicies.length === 0
  const users: User[] = []
  for await (const user of request.cluster.users()) if (user.name !== rootUser) users.push(user)
  const groups = await request.cluster.groups()
  return request.encrypted({
    timestamp: new Date(request.call.nowMs).toISOString(),
    userMappings: userMappings(users, groups, ofUsers),
    groupMappings: groupMappings(groups, ofGroups),
    policyMappings: policyMappings(users, groups, (name) => wantsAll || ofPolicies.includes(name)),
  })
}

export const entityRoutes: Routes = {
  'GET idp/builtin/policy-entities': {
    name: 'ListPolicyMappingEntities',
    needs: toRead,
    attempt: () => ({ listUsers: {} }),
    run: listEntities,
  },
}
