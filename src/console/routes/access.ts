/** Users, access keys, policies and grants. A new secret is in one response, and the console keeps no copy. */

import { parseTime } from '../../cli/context.ts'
import { keyNotFound } from '../../model/access/rules.ts'
import type { NewKey } from '../../sdk/api/access-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { AccessPage, Warned } from '../protocol.ts'
import type { Input } from './input.ts'

const keyLifetimeMaxMs = 36_500 * 86_400_000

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

export async function revokeOwnKey({ access }: Store, input: Input, limits: CallLimits): Promise<void> {
  const id = input.text('accessKeyId')
  if (!(await access.keys.listOwn(limits)).some(({ accessKeyId }) => accessKeyId === id)) throw keyNotFound()
  await access.keys.revoke(id, limits)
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
  const level = input.oneOf('level', ['read', 'write', 'full', 'none'])
  return access.grant(input.text('user'), level, input.text('place'), limits)
}
