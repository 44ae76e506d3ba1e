/** The calls for groups. The state machine checks everything that depends on the state. */

import { utf8Length } from '../../base/bytes.ts'
import type { GrantChange, GroupChange } from '../../core/meta/identity/schema.ts'
import { accessLimits, checkAccessName, checkGrantLevel, checkGrantPlace } from '../../model/access/rules.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { finish, proposeTo } from '../rpc/propose.ts'
import { boundedCount } from '../rpc/requests.ts'

type GroupCalls = Pick<MetaCalls, 'createGroup' | 'changeGroup' | 'deleteGroup' | 'listGroups'>

/** A page of users or groups ends after the entry that exceeds `bytesMax`, far below the size of a message. */
export const page = { entriesMax: 256, bytesMax: 512 * 1024 } as const

export function toGrantChange(grant: holdfast.v1.Grant.$Properties | null | undefined): GrantChange {
  const [level, bucket, prefix] = [grant?.level ?? '', grant?.bucket ?? '', grant?.prefix ?? '']
  checkGrantLevel(level)
  checkGrantPlace(bucket, prefix)
  return { level: level === 'none' ? [] : [level], bucket, prefix }
}

export function checkNames(names: readonly string[], of: 'user' | 'group' | 'policy', max: number): void {
  boundedCount(names, `${of} names`, 0, max)
  for (const name of names) checkAccessName(name, of)
}

function toGroupChange(request: holdfast.v1.ChangeGroupRequest, nowMs: number): GroupChange {
  const { name, addUsers, removeUsers, attach, detach, grants } = request
  checkAccessName(name, 'group')
  for (const users of [addUsers, removeUsers]) checkNames(users, 'user', accessLimits.memberChangesMax)
  for (const policies of [attach, detach]) checkNames(policies, 'policy', accessLimits.policiesOfUserMax)
  boundedCount(grants, 'grants', 0, 2 * accessLimits.grantsOfUserMax)
  return { nowMs, name, addUsers, removeUsers, attach, detach, grants: grants.map(toGrantChange) }
}

export function createGroupCalls(deps: HandlerDeps, beforeRead: (caller: Caller) => Promise<void>): GroupCalls {
  const { points, queries } = deps.machine
  const now = (): number => deps.env.clock.wallMs()
  const change =
    (kind: 'createGroup' | 'changeGroup'): MetaCalls['changeGroup'] =>
    async (request, ticket, caller) =>
      finish(proposeTo(deps, { kind, ...toGroupChange(request, now()) }, ticket, caller))
  return {
    createGroup: change('createGroup'),
    changeGroup: change('changeGroup'),
    deleteGroup: async ({ name }, ticket, caller) => {
      checkAccessName(name, 'group')
      return finish(proposeTo(deps, { kind: 'deleteGroup', nowMs: now(), name }, ticket, caller))
    },
    listGroups: async ({ after }, _ticket, caller) => {
      await beforeRead(caller)
      const groups: holdfast.v1.Group.$Properties[] = []
      let bytes = 0
      for (const name of await queries.groupNames()) {
        const group = name > after ? points.group(name) : undefined
        if (group === undefined) continue
        if (groups.length === page.entriesMax || bytes > page.bytesMax)
          return { groups, next: groups.at(-1)?.name ?? '' }
        const { createdMs, members, policies, grants } = group
        groups.push({ name, createdMs, memberCount: members, policies: [...policies], grants: [...grants] })
        bytes += utf8Length(JSON.stringify(group))
      }
      return { groups }
    },
  }
}
