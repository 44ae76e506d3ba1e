/** `mc admin user` and `mc admin group`. A user of MinIO is a user who has a key with its name as the id. */

import { checkAccessKeyId, checkAccessName, checkSecret } from '../../model/access/rules.ts'
import { quote } from '../../model/names.ts'
import type { Call, CallerCluster, User } from './cluster.ts'
import { checked, jsonResponse, refuse } from './errors.ts'
import { Fields } from './fields.ts'
import { rootUser, shownPolicies, shownUser, storedUser } from './names.ts'
import { type AdminRequest, type Routes, toManage, toRead } from './request.ts'

const noUser = { NOT_FOUND: 'XMinioAdminNoSuchUser' } as const

function isDisabled(status: string): boolean {
  if (status === 'enabled' || status === 'disabled') return status === 'disabled'
  return refuse('XMinioAdminInvalidArgument', 'The status must be "enabled" or "disabled".')
}

async function planUser(cluster: CallerCluster, id: string, secret: string, disabled: boolean): Promise<Call[]> {
  const name = storedUser(id)
  const key = { id, secret, allowShortSecret: true }
  const user = await cluster.findUser(name)
  const status = disabled === (user?.disabled ?? false) ? [] : [{ setUserDisabled: { name, disabled } }]
  if (user === undefined) {
    if ((await cluster.findOwner(id)) === undefined) return [{ addUser: { name, key } }, ...status]
    refuse('XMinioInvalidIAMCredentials', 'The root user or a service account has this access key: use another name.')
  }
  const own = user.keys.find((one) => one.id === id)
  // The new secret would get the rights of a namesake, or bring back a revoked key.
  if (own === undefined) {
    const advice = 'use another name, or remove the user first'
    refuse(
      'XMinioIAMActionNotAllowed',
      `User ${quote(name)} exists, and has no key with its name as the id: ${advice}.`,
    )
  }
  const isSame = (await cluster.call('compareSecrets', { keys: [{ id, secret }] })).matches[0] === true
  if (isSame && own.disabled === true && !disabled)
    refuse('XMinioIAMActionNotAllowed', 'This key is disabled: give a new secret, or run "holdfast key enable ID".')
  const { label, policy, expiresMs } = own
  const addKey = { user: name, key: { ...key, expiresMs }, label, ...(policy && { policy }) }
  return [...(isSame ? [] : [{ revokeKey: { id, keepChildren: true } }]), { addKey }, ...status]
}

async function addUser(request: AdminRequest): Promise<undefined> {
  const id = request.parameter('accessKey')
  checked('XMinioAdminInvalidAccessKey', () => checkAccessKeyId(id))
  const fields = await request.decrypted()
  const secret = fields.text('secretKey')
  checked('XMinioAdminInvalidSecretKey', () => checkSecret(secret, true))
  const disabled = isDisabled(fields.text('status'))
  await request.cluster.change(() => planUser(request.cluster, id, secret, disabled))
}

function infoOf({ policies, groups, disabled }: User): object {
  return {
    ...(policies.length > 0 && { policyName: shownPolicies(policies) }),
    status: disabled ? 'disabled' : 'enabled',
    ...(groups.length > 0 && { memberOf: groups }),
  }
}

async function listUsers({ cluster }: AdminRequest): Promise<object> {
  const entries: [string, object][] = []
  for await (const user of cluster.users())
    if (user.name !== rootUser) entries.push([shownUser(user.name), infoOf(user)])
  return Object.fromEntries(entries)
}

async function removeUser(request: AdminRequest): Promise<undefined> {
  const name = storedUser(request.parameter('accessKey'))
  if (name === request.signer.user.name)
    refuse('XMinioIAMActionNotAllowed', 'You would lock yourself out: remove this user as another administrator.')
  await request.cluster.call('deleteUser', { name })
}

async function planMembers(cluster: CallerCluster, fields: Fields): Promise<Call[]> {
  const [name, users] = [fields.text('group'), fields.texts('members').map(storedUser)]
  checkAccessName(name, 'group')
  if (!fields.flag('isRemove')) {
    const exists = (await cluster.groups()).some((group) => group.name === name)
    return [{ [exists ? 'changeGroup' : 'createGroup']: { name, addUsers: users } }]
  }
  await cluster.group(name)
  if (users.length === 0) return [{ deleteGroup: { name } }]
  const removeUsers: string[] = []
  for (const user of users) if ((await cluster.user(user)).groups.includes(name)) removeUsers.push(user)
  return [{ changeGroup: { name, removeUsers } }]
}

async function describeGroup(request: AdminRequest): Promise<object> {
  const { name, policies } = await request.cluster.group(request.parameter('group'))
  const members: string[] = []
  for await (const user of request.cluster.users()) if (user.groups.includes(name)) members.push(shownUser(user.name))
  return { name, status: 'enabled', members, policy: shownPolicies(policies) }
}

const named = (request: AdminRequest): { name: string } => ({ name: request.parameter('accessKey') })

export const userRoutes: Routes = {
  'PUT add-user': {
    name: 'AddUser',
    needs: toManage,
    attempt: (request) => ({ addUser: named(request) }),
    run: addUser,
  },
  'GET list-users': {
    name: 'ListUsers',
    needs: toRead,
    attempt: () => ({ listUsers: {} }),
    run: async (request) => request.encrypted(await listUsers(request)),
  },
  'GET user-info': {
    name: 'GetUserInfo',
    needs: toRead,
    attempt: () => ({ listUsers: {} }),
    run: async (request) => jsonResponse(infoOf(await request.cluster.user(storedUser(named(request).name)))),
  },
  'DELETE remove-user': {
    name: 'RemoveUser',
    needs: toManage,
    attempt: (request) => ({ deleteUser: named(request) }),
    codes: noUser,
    run: removeUser,
  },
  'PUT set-user-status': {
    name: 'SetUserStatus',
    needs: toManage,
    attempt: (request) => ({
      setUserDisabled: { ...named(request), disabled: request.parameter('status') === 'disabled' },
    }),
    codes: noUser,
    run: async (request) => {
      const disabled = isDisabled(request.parameter('status'))
      await request.cluster.call('setUserDisabled', { name: storedUser(named(request).name), disabled })
    },
  },
  'PUT update-group-members': {
    name: 'UpdateGroupMembers',
    needs: toManage,
    attempt: () => ({ changeGroup: {} }),
    codes: { ...noUser, CONDITION_FAILED: 'XMinioAdminGroupNotEmpty' },
    run: async ({ cluster, body }) => {
      await cluster.change(() => planMembers(cluster, new Fields(body)))
    },
  },
  'GET group': {
    name: 'GetGroup',
    needs: toRead,
    attempt: () => ({ listGroups: {} }),
    run: async (request) => jsonResponse(await describeGroup(request)),
  },
  'GET groups': {
    name: 'ListGroups',
    needs: toRead,
    attempt: () => ({ listGroups: {} }),
    run: async ({ cluster }) => jsonResponse((await cluster.groups()).map(({ name }) => name)),
  },
}
