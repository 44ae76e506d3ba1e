/** `mc admin user svcacct` and `mc admin accesskey`. A service account is a further key of its user. */

import { utf8Length } from '../../base/bytes.ts'
import { isObject, type Json } from '../../core/auth/json.ts'
import { keyLimits, serviceAccountsVersion } from '../../model/access/identity.ts'
import { checkAccessKeyId, checkSecret, isAccessKeyId, keyNotFound } from '../../model/access/rules.ts'
import { generateKey } from '../../sdk/access/keys.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { S3Response } from '../s3/call.ts'
import { type Call, unlessMissing } from './cluster.ts'
import { shownDocument, storedDocument } from './documents.ts'
import { checked, refuse } from './errors.ts'
import { rootUser, shownUser, storedUser } from './names.ts'
import { type AdminRequest, type Routes, toManage, toRead } from './request.ts'

type Key = holdfast.v1.AccessKey

/** Tells a service account of the root user from the root key, which has no label. */
const unnamed = 'service account'
const listedUsersMax = 100
const noContent: S3Response = { status: 204 }

function isAccount(user: string, { id, label, policy, parent }: Key): boolean {
  return user === rootUser ? label + policy + parent !== '' : id !== shownUser(user)
}

/** As an import of users writes it. A long description is cut. */
function labelOf(user: string, name: string, description: string): string {
  const whole = [name, description].filter(Boolean).join(': ') || (user === rootUser ? unnamed : '')
  const characters = Array.from(whole.replaceAll(/\p{Cc}/gu, ' ')).slice(0, keyLimits.labelBytesMax)
  while (utf8Length(characters.join('')) > keyLimits.labelBytesMax) characters.pop()
  return characters.join('')
}

function namesOf({ label }: Key): { name?: string; description?: string } {
  const [name, ...rest] = label === unnamed ? [] : label.split(': ')
  return { ...(name && { name }), ...(rest.length > 0 && { description: rest.join(': ') }) }
}

function timeOf(ms: number): string {
  return new Date(ms).toISOString().replace('.000Z', 'Z')
}

/** Clients name the root user by the id of its key. */
function parentName({ signer }: AdminRequest, user: string): string {
  return user === rootUser && signer.user.name === rootUser ? signer.accessKeyId : shownUser(user)
}

function entryOf(request: AdminRequest, user: string, key: Key): object {
  const accountStatus = key.disabled ? 'off' : 'on'
  return { parentUser: parentName(request, user), accountStatus, impliedPolicy: key.policy === '', ...namesOf(key) }
}

function isCaller({ signer }: AdminRequest, target: string): boolean {
  return target === '' || target === signer.accessKeyId || storedUser(target) === signer.user.name
}

/** The stored name of the user whom a client names. That user need not exist. */
async function userOf(request: AdminRequest, target: string): Promise<string> {
  if (isCaller(request, target)) return request.signer.user.name
  const isRoot = isAccessKeyId(target) && (await request.cluster.findOwner(target)) === rootUser
  return isRoot ? rootUser : storedUser(target)
}

async function keysOf({ cluster }: AdminRequest, user: string): Promise<Key[]> {
  return ((await cluster.call('listKeys', { user }).catch(unlessMissing))?.keys ?? []) as Key[]
}

/** Without `rights`, the caller gets the same denial for another user's key as for an unknown one. */
async function findAccount(
  request: AdminRequest,
  rights: typeof toManage | typeof toRead,
  attempt: Call,
): Promise<{ user: string; key: Key }> {
  const id = request.parameter('accessKey')
  checkAccessKeyId(id)
  const user = (await request.may(rights[0])) ? await request.cluster.findOwner(id) : request.signer.user.name
  const key = user === undefined ? undefined : (await keysOf(request, user)).find((one) => one.id === id)
  if (user !== undefined && key !== undefined && isAccount(user, key)) return { user, key }
  await request.require(rights, attempt)
  return refuse('XMinioInvalidIAMCredentials', keyNotFound().message)
}

/** Undefined for a policy without statements, with which a key has the rights of its user. */
async function scopeOf(request: AdminRequest, user: string, given: Json | undefined): Promise<string | undefined> {
  const isUnset = (value: Json | undefined): boolean => /^(null|""|\[\])$/.test(JSON.stringify(value ?? null))
  if (given === undefined || (isObject(given) && Object.values(given).every(isUnset))) return undefined
  const rootName = user === rootUser ? parentName(request, user) : undefined
  return storedDocument(request.cluster, given, keyLimits.policyBytesMax, rootName)
}

/** A leader of an earlier release would ignore `keepId` and `keepChildren`, and answer with success. */
async function requireVersion({ cluster }: AdminRequest, what: string): Promise<void> {
  if ((await cluster.call('whoAmI', {})).clusterVersion >= serviceAccountsVersion) return
  refuse('NotImplemented', `${what} needs cluster version ${serviceAccountsVersion}: run "holdfast upgrade".`)
}

async function addAccount(request: AdminRequest): Promise<S3Response> {
  const fields = await request.decrypted()
  const [target, chosenId] = [fields.text('targetUser'), fields.text('accessKey')]
  if (!isCaller(request, target)) await request.require(toManage, { addKey: { user: target } })
  const isSelfService = !(await request.may('holdfast:ManageAccess'))
  if (isSelfService) await requireVersion(request, 'A service account that a user adds for itself')
  const generated = generateKey(request.entropy)
  const [id, secret] = [chosenId || generated.accessKeyId, fields.text('secretKey') || generated.secretAccessKey]
  checked('XMinioAdminInvalidAccessKey', () => checkAccessKeyId(id))
  checked('XMinioAdminInvalidSecretKey', () => checkSecret(secret, true))
  const user = await userOf(request, target)
  if (id === shownUser(user)) refuse('XMinioIAMActionNotAllowed', 'A service account cannot have the name of its user.')
  const policy = await scopeOf(request, user, fields.json('policy'))
  const { keys } = await request.cluster.call('addKey', {
    ...(isSelfService ? { keepId: true } : { user }),
    key: { id, secret, expiresMs: fields.time('expiration') ?? 0, allowShortSecret: true },
    label: labelOf(user, fields.text('name'), fields.text('description') || fields.text('comment')),
    ...(policy !== undefined && { policy }),
  })
  const expiration = timeOf(keys[0]?.expiresMs ?? 0)
  return request.encrypted({ credentials: { accessKey: keys[0]?.id, secretKey: secret, expiration } })
}

function accountsOf(request: AdminRequest, user: string, keys: readonly Key[]): object[] {
  return keys
    .filter((key) => isAccount(user, key))
    .map((key) => ({ ...entryOf(request, user, key), accessKey: key.id, expiration: timeOf(key.expiresMs) }))
}

async function listAccounts(request: AdminRequest): Promise<S3Response> {
  const target = request.parameter('user')
  if (!isCaller(request, target)) await request.require(toRead, { listKeys: { user: target } })
  const user = await userOf(request, target)
  return request.encrypted({ accounts: accountsOf(request, user, await keysOf(request, user)) })
}

async function keysOfUsers(request: AdminRequest): Promise<Map<string, Key[]>> {
  const [targets, wantsAll] = [request.parameters('users'), request.parameter('all') === 'true']
  if (wantsAll && !(await request.may(toRead[0]))) {
    await request.cluster.attempt({ listUsers: {} })
    // After exactly this text, `mc` asks for the caller's keys.
    refuse('AccessDenied', 'Access Denied.')
  }
  if (!targets.every((target) => isCaller(request, target))) await request.require(toRead, { listUsers: {} })
  if (targets.length > listedUsersMax) refuse('XMinioAdminInvalidArgument', `Name at most ${listedUsersMax} users.`)
  const found = new Map<string, Key[]>()
  if (wantsAll) {
    for await (const { name, keys } of request.cluster.users()) found.set(name, keys as Key[])
    return found
  }
  for (const target of targets.length > 0 ? targets : ['']) {
    const user = await userOf(request, target)
    const reply = await request.cluster.call('listKeys', { user }).catch(unlessMissing)
    if (reply !== undefined) found.set(user, reply.keys as Key[])
  }
  return found
}

async function listAccountsOfUsers(request: AdminRequest): Promise<S3Response> {
  const type = request.parameter('listType')
  if (type === 'sts-only') refuse('NotImplemented', 'Holdfast does not list temporary keys.')
  if (!/^(all|users-only|svcacc-only)$/.test(type)) refuse('XMinioAdminInvalidArgument', 'The list type is unknown.')
  const entries = [...(await keysOfUsers(request))].flatMap(([user, keys]): [string, object][] => {
    const accounts = type === 'users-only' ? [] : accountsOf(request, user, keys)
    if (accounts.length === 0 && type === 'svcacc-only') return []
    return [[parentName(request, user), accounts.length > 0 ? { serviceAccounts: accounts } : {}]]
  })
  return request.encrypted(Object.fromEntries(entries))
}

/** The documents that a key without a policy follows. A caller who may not read them gets none. */
async function impliedDocuments(request: AdminRequest, name: string): Promise<string[]> {
  const { cluster } = request
  if (!(await request.may('holdfast:ReadAccess'))) return []
  const user = await cluster.user(name)
  const groups = (await cluster.groups()).filter((group) => user.groups.includes(group.name))
  const names = new Set([user, ...groups].flatMap(({ policies }) => policies))
  return (await Promise.all([...names].map((one) => cluster.findPolicy(one)))).filter((one) => one !== undefined)
}

async function describeAccount(request: AdminRequest, more: object = {}): Promise<S3Response> {
  const { user, key } = await findAccount(request, toRead, { listUsers: {} })
  const policy = shownDocument(...(key.policy === '' ? await impliedDocuments(request, user) : [key.policy]))
  const expiry = key.expiresMs !== 0 && { expiration: timeOf(key.expiresMs) }
  return request.encrypted({ ...entryOf(request, user, key), policy: JSON.stringify(policy), ...expiry, ...more })
}

function isOff(status: string): boolean {
  if (/^(on|off|enabled|disabled)$/.test(status)) return status === 'off' || status === 'disabled'
  return refuse('XMinioAdminInvalidArgument', 'The status must be "on" or "off".')
}

/** A stored key cannot change, so it is revoked and added again. That needs its secret. */
async function updateAccount(request: AdminRequest): Promise<S3Response> {
  const fields = await request.decrypted()
  const [secret, status, newPolicy] = [fields.text('newSecretKey'), fields.text('newStatus'), fields.json('newPolicy')]
  await request.cluster.change(async () => {
    const { user, key } = await findAccount(request, toManage, revocation(request))
    const { id } = key
    const { name = '', description = '' } = namesOf(key)
    const label = labelOf(user, fields.text('newName') || name, fields.text('newDescription') || description)
    const policy = newPolicy === undefined ? key.policy : ((await scopeOf(request, user, newPolicy)) ?? '')
    const expiresMs = fields.time('newExpiration') ?? key.expiresMs
    const disabled = status === '' ? key.disabled : isOff(status)
    // In MinIO, the accounts that were made with an account do not follow its status.
    const keepChildren = disabled && (await keysOf(request, user)).some(({ parent }) => parent === id)
    if (keepChildren) await requireVersion(request, 'Disabling a key without the keys that were made with it')
    const setStatus = { setKeyDisabled: { name: id, disabled, keepChildren } }
    const isRenamed = fields.text('newName') + fields.text('newDescription') !== '' && label !== key.label
    if (secret === '') {
      if (!isRenamed && policy === key.policy && expiresMs === key.expiresMs) return [setStatus]
      refuse(
        'NotImplemented',
        'Holdfast changes the policy, name or expiry of a key only with its secret: give the secret key too.',
      )
    }
    if (key.parent !== '' || key.role !== '') {
      const why = 'This key ends with the key or the login that made it, and a changed one would not'
      refuse('NotImplemented', `${why}: remove it, and add another.`)
    }
    checked('XMinioAdminInvalidSecretKey', () => checkSecret(secret, true))
    const addKey = { user, key: { id, secret, expiresMs, allowShortSecret: true }, label, ...(policy && { policy }) }
    return [revocation(request), { addKey }, ...(disabled ? [setStatus] : [])]
  })
  return noContent
}

/** In MinIO, the accounts that were made with an account outlive it. */
function revocation(request: AdminRequest): Call {
  return { revokeKey: { id: request.parameter('accessKey'), keepChildren: true } }
}

async function removeAccount(request: AdminRequest): Promise<S3Response> {
  const { key } = await findAccount(request, toManage, revocation(request))
  await request.cluster.call('revokeKey', { id: key.id, keepChildren: true })
  return noContent
}

export const accountRoutes: Routes = {
  'PUT add-service-account': {
    name: 'AddServiceAccount',
    needs: ['admin:CreateServiceAccount', ...toManage],
    attempt: () => ({ addKey: {} }),
    codes: { NOT_FOUND: 'XMinioAdminNoSuchUser', ALREADY_EXISTS: 'XMinioIAMServiceAccountNotAllowed' },
    run: addAccount,
  },
  'GET list-service-accounts': {
    name: 'ListServiceAccounts',
    needs: ['admin:ListServiceAccounts', ...toRead],
    attempt: () => ({ listKeys: {} }),
    run: listAccounts,
  },
  'GET info-service-account': {
    name: 'InfoServiceAccount',
    needs: ['admin:ListServiceAccounts', ...toRead],
    attempt: () => ({ listKeys: {} }),
    run: describeAccount,
  },
  'GET list-access-keys-bulk': {
    name: 'ListAccessKeysBulk',
    needs: ['admin:ListServiceAccounts', ...toRead],
    attempt: () => ({ listKeys: {} }),
    run: listAccountsOfUsers,
  },
  'GET info-access-key': {
    name: 'InfoAccessKey',
    needs: ['admin:ListServiceAccounts', ...toRead],
    attempt: () => ({ listKeys: {} }),
    run: (request) =>
      describeAccount(request, {
        AccessKey: request.parameter('accessKey'),
        userType: 'Service Account',
        userProvider: 'builtin',
      }),
  },
  'POST update-service-account': {
    name: 'UpdateServiceAccount',
    needs: toManage,
    attempt: revocation,
    run: updateAccount,
  },
  'DELETE delete-service-account': {
    name: 'DeleteServiceAccount',
    needs: ['admin:RemoveServiceAccount', ...toManage],
    attempt: revocation,
    run: removeAccount,
  },
}
