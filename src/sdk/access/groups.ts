/** Implements `store.access.groups`. */

import { groupNotFound } from '../../model/access/rules.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Users } from '../api/access-types.ts'
import { within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { GroupChange, GroupEntry, Groups } from './identity-types.ts'
import { afterUnknown, checkedGrant, checkedNames, checkName, grantOf, invalid } from './values.ts'

function requestOf(name: string, change: GroupChange): holdfast.v1.ChangeGroupRequest.$Properties {
  checkName(name, 'group')
  const { addUsers, removeUsers, attach, detach, grants = [], ...others } = { ...change }
  // A misspelt removal must not pass as done.
  if (Object.keys(others).length > 0)
    invalid('a change of a group has only addUsers, removeUsers, attach, detach and grants')
  if (!Array.isArray(grants) || grants.some((grant) => !grant)) invalid('grants is not a list of levels and places')
  return {
    name,
    addUsers: checkedNames(addUsers, 'addUsers', 'user'),
    removeUsers: checkedNames(removeUsers, 'removeUsers', 'user'),
    attach: checkedNames(attach, 'attach', 'policy'),
    detach: checkedNames(detach, 'detach', 'policy'),
    grants: grants.map(({ level, place }) => checkedGrant(level, place)),
  }
}

function groupOf({
  name = '',
  createdMs = 0,
  policies,
  grants,
  memberCount = 0,
}: holdfast.v1.Group.$Properties): GroupEntry {
  return { name, createdMs, policies: policies ?? [], grants: (grants ?? []).map(grantOf), memberCount }
}

export function createGroups({ clock }: Env, meta: MetaCaller, users: Users): Groups {
  const list: Groups['list'] = (options = {}) =>
    within(clock, options, 'list groups', async (signal) => {
      const groups: GroupEntry[] = []
      let after = ''
      do {
        const page = await meta.call('listGroups', { after }, { signal })
        groups.push(...page.groups.map(groupOf))
        after = page.next
      } while (after !== '')
      return groups
    })
  return {
    list,
    add: (name, options = {}) =>
      within(clock, options, 'add the group', async (signal) => {
        await meta.call('createGroup', requestOf(name, { attach: options.policies, addUsers: options.users }), {
          signal,
        })
      }),
    change: (name, change, options = {}) =>
      within(clock, options, 'change the group', async (signal) => {
        await meta.call('changeGroup', requestOf(name, change), { signal })
      }),
    get: async (name, options) => {
      checkName(name, 'group')
      const group = (await list(options)).find((one) => one.name === name)
      if (group === undefined) throw groupNotFound(name)
      const members = (await users.list(options)).filter(({ groups }) => groups?.includes(name))
      return { ...group, members: members.map((user) => user.name) }
    },
    remove: (name, options = {}) =>
      within(clock, options, 'remove the group', async (signal) => {
        checkName(name, 'group')
        await meta.call('deleteGroup', { name }, { signal, afterUnknown })
      }),
  }
}
