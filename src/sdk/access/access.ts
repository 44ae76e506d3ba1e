/** Implements `store.access`. */

import { checkNewName } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import type { SecurityMode } from '../../model/access/security.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { withVersionErrors } from '../admin/admin.ts'
import type {
  Access,
  CallerIdentity,
  Policies,
  PolicyDecision,
  UserEntry,
  UserOptions,
  Users,
} from '../api/access-types.ts'
import { userIdOf } from '../buckets.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { createRoles, webIdentityOf } from '../roles/roles.ts'
import { createGatewayCalls } from './gateway.ts'
import { createGroups } from './groups.ts'
import { createKeys, keyOf, newKey } from './keys.ts'
import { createOwnRights } from './own-rights.ts'
import { createSecurity } from './security.ts'
import { assumeRole, limitsOf } from './temporary-keys.ts'
import { afterUnknown, checkedGrant, checkedNames, checkName, documentText, grantOf } from './values.ts'

export function createAccess(env: Env, caller: MetaCaller): Access {
  const meta = withVersionErrors(caller)
  const users = createUsers(env, meta)
  return {
    users,
    groups: createGroups(env, meta, users),
    keys: createKeys(env, meta, users),
    policies: createPolicies(env, meta, users),
    security: createSecurity(env, meta),
    roles: createRoles(env, meta),
    gateway: createGatewayCalls(env, meta),
    grant: (user, level, place, options = {}) =>
      within(env.clock, options, 'grant', async (signal) => {
        checkName(user, 'user')
        const removal = level === 'none' ? { afterUnknown } : {}
        await meta.call('setGrant', { user, grant: checkedGrant(level, place) }, { signal, ...removal })
      }),
    ...createOwnRights(env, meta),
    assumeRole: (options) => assumeRole(env, meta, null, options),
    whoAmI: (options = {}) =>
      within(env.clock, options, 'identify the caller', async (signal) => {
        const { kind, name, mode, actions, groups, limits, expiresMs } = await meta.call('whoAmI', {}, { signal })
        return {
          kind: kind as CallerIdentity['kind'],
          name,
          mode: mode as SecurityMode,
          actions,
          ...(groups.length > 0 && { groups }),
          ...(limits && { limits: limitsOf(limits) }),
          ...(expiresMs > 0 && { expiresMs }),
        }
      }),
  }
}

function userOf({
  name,
  createdMs,
  policies,
  grants,
  keys,
  groups = [],
  disabled,
  identity,
}: holdfast.v1.User.$Properties): UserEntry {
  const user = name ?? ''
  return {
    name: user,
    createdMs: createdMs ?? 0,
    policies: policies ?? [],
    grants: (grants ?? []).map(grantOf),
    keys: (keys ?? []).map((key) => keyOf(user, key)),
    ...(groups.length > 0 && { groups }),
    ...(disabled && { disabled }),
    ...(identity && { identity: webIdentityOf(identity) }),
  }
}

function newUser(
  name: string,
  { policies, groups }: UserOptions,
): { name: string; policies: string[]; groups: string[] } {
  checkName(name, 'user')
  checkNewName(name, 'user')
  return {
    name,
    policies: checkedNames(policies, 'policies', 'policy'),
    groups: checkedNames(groups, 'groups', 'group'),
  }
}

function createUsers({ clock, entropy }: Env, meta: MetaCaller): Users {
  const setDisabled =
    (disabled: boolean): Users['disable'] =>
    (name, options = {}) =>
      within(clock, options, `${disabled ? 'disable' : 'enable'} the user`, async (signal) => {
        checkName(name, 'user')
        await meta.call('setUserDisabled', { name, disabled }, { signal })
      })
  return {
    disable: setDisabled(true),
    enable: setDisabled(false),
    addWithoutKey: (name, options = {}) =>
      within(clock, options, 'add the user', async (signal) => {
        await meta.call('addUser', newUser(name, options), { signal })
      }),
    add: (name, options = {}) =>
      within(clock, options, 'add the user', async (signal) => {
        const user = newUser(name, options)
        const key = newKey(entropy, options)
        // The older call also works before an upgrade.
        await meta.call(user.groups.length === 0 ? 'createUser' : 'addUser', { ...user, key }, { signal })
        return { name, accessKeyId: key.id, secretAccessKey: key.secret }
      }),
    find: (name, options = {}) =>
      within(clock, options, 'find the user', async (signal) => {
        checkName(name, 'user')
        return meta.call('findUser', { name }, { signal }).then(userIdOf, (error: unknown) => {
          if (isStoreError(error) && error.code === 'NOT_FOUND') return undefined
          throw error
        })
      }),
    list: (options = {}) =>
      within(clock, options, 'list users', async (signal) => {
        const users: UserEntry[] = []
        let after = ''
        do {
          const page = await meta.call('listUsers', { after }, { signal })
          users.push(...page.users.map(userOf))
          after = page.next
        } while (after !== '')
        return users
      }),
    remove: (name, options = {}) =>
      within(clock, options, 'remove the user', async (signal) => {
        checkName(name, 'user')
        await meta.call('deleteUser', { name }, { signal, afterUnknown })
      }),
  }
}

function createPolicies({ clock }: Env, meta: MetaCaller, users: Users): Policies {
  const attach =
    (detach: boolean): Policies['attach'] =>
    (policy, user, options = {}) =>
      within(clock, options, `${detach ? 'detach' : 'attach'} the policy`, async (signal) => {
        checkName(policy, 'policy')
        checkName(user, 'user')
        await meta.call('attachPolicy', { policy, user, detach }, { signal, ...(detach ? { afterUnknown } : {}) })
      })
  const validate: Policies['validate'] = async (document, { bucket } = {}) =>
    (await import('./review.ts')).validatePolicy(documentText(document), bucket)
  return {
    validate,
    put: (name, document, options = {}) =>
      within(clock, options, 'put the policy', async (signal) => {
        checkName(name, 'policy')
        await meta.call('putPolicy', { name, document: documentText(document) }, { signal })
        if (options.onWarning === undefined) return
        // The policy is stored, even if only a newer cluster than this client can parse it.
        for (const warning of await validate(document).catch(() => [])) options.onWarning(warning)
      }),
    get: (name, options = {}) =>
      within(clock, options, 'get the policy', async (signal) => {
        checkName(name, 'policy')
        return (await meta.call('getPolicy', { name }, { signal })).document
      }),
    list: (options = {}) =>
      within(clock, options, 'list policies', async (signal) => {
        const { policies } = await meta.call('listPolicies', {}, { signal })
        return policies.map(({ name, builtIn }) => ({ name: name ?? '', builtIn: builtIn === true }))
      }),
    remove: (name, options = {}) =>
      within(clock, options, 'remove the policy', async (signal) => {
        checkName(name, 'policy')
        await meta.call('deletePolicy', { name }, { signal, afterUnknown })
      }),
    review: (options = {}) =>
      within(clock, options, 'review the policies', async (signal) => {
        // Most clients never need the policy parser.
        const { reviewPolicies } = await import('./review.ts')
        return reviewPolicies(meta, users, signal)
      }),
    attach: attach(false),
    detach: attach(true),
    check: (user, action, resource, options = {}) =>
      within(clock, options, 'check the policies', async (signal) => {
        checkName(user, 'user')
        checkText(action, 'the action')
        checkText(resource, 'the resource')
        const context = { ...options.context }
        for (const value of Object.values(context)) checkText(value, 'the value of a condition key')
        const { accessKeyId = '' } = options
        checkText(accessKeyId, 'the access key id')
        const reply = await meta.call('checkPolicy', { user, action, resource, context, accessKeyId }, { signal })
        const reason = reply.reason as PolicyDecision['reason']
        return {
          allowed: reason === 'allowed',
          reason,
          policy: reply.policy || null,
          statement: reply.statement || null,
          ...(reply.group && { group: reply.group }),
          ...(reply.limitedBy && { limitedBy: reply.limitedBy as NonNullable<PolicyDecision['limitedBy']> }),
        }
      }),
  }
}
