/** Users, groups, access keys, policies and grants. A new secret is in one response, and the console keeps no copy. */

import { parseTime } from '../../cli/context.ts'
import { keyNotFound } from '../../model/access/rules.ts'
import type { GroupChange } from '../../sdk/access/identity-types.ts'
import type { NewKey } from '../../sdk/api/access-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { AccessPage, GroupPage, Warned } from '../protocol.ts'
import type { Input } from './input.ts'

const keyLifetimeMaxMs = 36_500 * 86_400_000
const levels = ['read', 'write', 'lock', 'full', 'none'] as const

function expiryOf(input: Input): number | undefined {
  const time = input.optional('expires').trim()
  return time === '' ? undefined : Date.now() + parseTime(time, 'the lifetime', keyLifetimeMaxMs)
}

export async function showAccess({ access }: Store, _input: Input, limits: CallLimits): Promise<AccessPage> {
  const [users, policies] = await Promise.all([access.users.list(limits), access.policies.list(limits)])
  return { users, policies }
}

export function addUser({ access }: Store, input: Input, limits: CallLimits): Promise<NewKey> {
  const policy = input.optional('policy')
  const policies = policy === '' ? [] : [policy]
  return access.users.add(input.text('user'), { ...limits, policies, expiresMs: expiryOf(input) })
}

export function addKey({ access }: Store, input: Input, limits: CallLimits): Promise<NewKey> {
  return access.keys.add(input.text('user'), { ...limits, expiresMs: expiryOf(input) })
}

export async function addOwnKey({ access }: Store, input: Input, limits: CallLimits): Promise<NewKey & Warned> {
  const [label, document] = [input.optional('label').trim(), input.optional('document')]
  const policy = document.trim() === '' ? undefined : document
  const warnings = policy === undefined ? [] : await access.policies.validate(policy)
  return { ...(await access.keys.addOwn({ ...limits, label, policy, expiresMs: expiryOf(input) })), warnings }
}

/** The cluster would also accept another user's key from an administrator. */
async function ownKeyOf({ access }: Store, input: Input, limits: CallLimits): Promise<string> {
  const id = input.text('accessKeyId')
  if (!(await access.keys.listOwn(limits)).some(({ accessKeyId }) => accessKeyId === id)) throw keyNotFound()
  return id
}

export async function revokeOwnKey(store: Store, input: Input, limits: CallLimits): Promise<void> {
  const keepChildren = input.flag('keepChildren')
  await store.access.keys.revoke(await ownKeyOf(store, input, limits), { ...limits, keepChildren })
}

export async function switchOwnKey(store: Store, input: Input, limits: CallLimits): Promise<void> {
  const action = input.flag('disabled') ? 'disable' : 'enable'
  await store.access.keys[action](await ownKeyOf(store, input, limits), limits)
}

export function showGroup({ access }: Store, input: Input, limits: CallLimits): Promise<GroupPage> {
  return access.groups.get(input.text('group'), limits)
}

export function addGroup({ access }: Store, input: Input, limits: CallLimits): Promise<void> {
  const policy = input.optional('policy')
  return access.groups.add(input.text('group').trim(), { ...limits, policies: policy === '' ? [] : [policy] })
}

export function changeGroup({ access }: Store, input: Input, limits: CallLimits): Promise<void> {
  const field = input.oneOf('change', ['addUsers', 'removeUsers', 'attach', 'detach', 'grants'])
  const change: GroupChange =
    field === 'grants'
      ? { grants: [{ level: input.oneOf('level', levels), place: input.text('place') }] }
      : { [field]: [input.text(field === 'attach' || field === 'detach' ? 'policy' : 'user')] }
  return access.groups.change(input.text('group'), change, limits)
}

export async function putPolicy({ access }: Store, input: Input, limits: CallLimits): Promise<Warned> {
  const warnings: string[] = []
  await access.policies.put(input.text('policy'), input.text('document'), {
    ...limits,
    onWarning: (line) => warnings.push(line),
  })
  return { warnings }
}

export function setGrant({ access }: Store, input: Input, limits: CallLimits): Promise<void> {
  const level = input.oneOf('level', levels)
  return access.grant(input.text('user'), level, input.text('place'), limits)
}
