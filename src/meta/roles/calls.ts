/** The calls that store and list roles. None of them calls a provider, so a role can be changed while that is down. */

import { onlyWidens } from '../../core/auth/web-identity/widening.ts'
import { roleKeys, roleRecord } from '../../core/meta/roles/schema.ts'
import { checkAccessName } from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import { parseJsonObject, roleLimits } from '../../model/roles/rules.ts'
import { checkedRole, type StoredRoleSettings } from '../../model/roles/settings.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { finish, proposeTo } from '../rpc/propose.ts'
import type { MetaPoints } from '../state/queries.ts'
import { createExchange } from './exchange.ts'

type RoleCalls = Pick<MetaCalls, 'putRole' | 'deleteRole' | 'listRoles' | 'exchangeToken'>

/** The largest roles then take 1 MiB. */
const pageRoles = 16

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createRoleCalls(deps: HandlerDeps, barrier: (caller: Caller) => Promise<void>): RoleCalls {
  const { clock } = deps.env
  return {
    putRole: async ({ name, settings: given }, ticket, caller) => {
      checkAccessName(name, 'role')
      if (given.length > roleLimits.settingsBytesMax) {
        throw new StoreError('INVALID_ARGUMENT', `the role is larger than ${roleLimits.settingsBytesMax} bytes`)
      }
      const role = checkedRole(parseJsonObject(given))
      const { issuer, audience, user = '' } = role
      const groups = [...new Set(Object.values(role.groups ?? {}).flat())]
      const fields = { name, settings: JSON.stringify(role), issuer, audience, user, groups }
      const widens = widenedSettings(deps.machine.points, name, role)
      return finish(proposeTo(deps, { kind: 'putRole', nowMs: clock.wallMs(), ...fields, widens }, ticket, caller))
    },
    deleteRole: async ({ name }, ticket, caller) => {
      checkAccessName(name, 'role')
      return finish(proposeTo(deps, { kind: 'deleteRole', nowMs: clock.wallMs(), name }, ticket, caller))
    },
    listRoles: async ({ name }, _ticket, caller) => {
      await barrier(caller)
      return listFrom(deps.machine.points, name)
    },
    exchangeToken: createExchange(deps, barrier),
  }
}

/** The stored settings if `role` only adds to them, or else the empty text. */
function widenedSettings(points: MetaPoints, name: string, role: StoredRoleSettings): string {
  const stored = points.records.get(roleKeys.role(name), roleRecord)?.settings
  const hasDeny = (group: string): boolean =>
    points
      .policiesOf({ policies: [], grants: [], groups: [group] })
      .some(({ statements }) => statements.some(({ effect }) => effect === 'Deny'))
  return stored !== undefined && onlyWidens(JSON.parse(stored) as StoredRoleSettings, role, hasDeny) ? stored : ''
}

function listFrom(points: MetaPoints, first: string): holdfast.v1.ListRolesReply.$Properties {
  const heads = points.roles().filter(({ name }) => name >= first)
  const roles = heads.slice(0, pageRoles).flatMap(({ name, revision }) => {
    const record = points.records.get(roleKeys.role(name), roleRecord)
    if (record === undefined) return []
    const { user } = JSON.parse(record.settings) as StoredRoleSettings
    const isUserRemoved = user !== undefined && points.user(user)?.number !== record.userNumber
    return [{ name, revision, settings: record.settings, isUserRemoved }]
  })
  return { roles, next: heads[pageRoles]?.name ?? '' }
}
