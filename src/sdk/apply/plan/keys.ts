/** Plans access keys. A stored key cannot be edited, so a changed one is revoked and added again in the same batch. */

import { formatDate } from '../../../core/auth/dates.ts'
import type { Field } from '../../../model/document-field.ts'
import { secretLengthMin } from '../../../model/access/rules.ts'
import type { KeyEntry } from '../../api/access-types.ts'
import type { Observed } from '../observe.ts'
import type { WantedKey, WantedUser } from '../read/access.ts'
import { type Differs, type Plan, policyValue } from './plan.ts'

function warnOfChildren(plan: Plan, field: Field, id: string, keys: readonly KeyEntry[]): void {
  const ended = [id]
  for (const { accessKeyId, parent = '' } of keys) if (ended.includes(parent)) ended.push(accessKeyId)
  if (ended.length > 1)
    plan.warn(field, [`this also stops the keys that were made with it: ${ended.slice(1).join(', ')}`])
}

export function planKeyRemovals(plan: Plan, removed: ReadonlyMap<string, Field>, { users }: Observed): void {
  for (const user of users.values()) {
    const keys = user?.keys ?? []
    // A key comes after its parent, whose revocation takes it along.
    for (const { accessKeyId: id } of keys.toReversed()) {
      const field = removed.get(id)
      if (field === undefined) continue
      plan.change('remove', 'key', id)
      plan.call(field, 'revokeKey', { id })
      warnOfChildren(plan, field, id, keys)
    }
  }
}

/** Someone who deletes a key from the list may believe that it is revoked. */
export function warnOfOtherKeys(
  plan: Plan,
  user: WantedUser,
  removed: ReadonlyMap<string, Field>,
  { users }: Observed,
): void {
  const list = user.field.at('keys')
  const others = (users.get(user.name)?.keys ?? [])
    .filter(({ parent, role }) => (parent ?? role) === undefined)
    .map(({ accessKeyId }) => accessKeyId)
    .filter((id) => !removed.has(id) && !user.keys.some(({ name }) => name === id))
  if (list && others.length > 0)
    plan.warn(list, [`these other keys stay unless remove lists them: ${others.join(', ')}`])
}

function detailsDiffer(
  differs: Differs,
  { label, expiresMs, policy }: WantedKey,
  before: KeyEntry | undefined,
): boolean {
  const dateOf = (ms: number | null | undefined): unknown => ms && formatDate(ms)
  return [
    differs('label', before?.label ?? '', label),
    differs('expires', dateOf(before?.expiresMs), dateOf(expiresMs)),
    differs('policy', policyValue(before?.policy), policyValue(policy && policy.text)),
  ].includes(true)
}

/** What the file leaves out is taken from the key that this one replaces. */
function addKey(plan: Plan, user: string, wanted: WantedKey, before: KeyEntry | undefined): void {
  const { name: id, field, secret, label = before?.label ?? '', expiresMs = before?.expiresMs } = wanted
  const policy = wanted.policy === undefined ? before?.policy : wanted.policy?.text
  const key = { id, secret, expiresMs: expiresMs ?? 0, allowShortSecret: true }
  plan.call(field, 'addKey', { user, key, label, ...(policy !== undefined && { policy }) })
  plan.warn(field.near('policy'), wanted.policy?.warnings ?? [])
  if (secret.length < secretLengthMin) {
    plan.warn(field.near('secret'), [
      `the secret is short and can be guessed: use at least ${secretLengthMin} random characters`,
    ])
  }
}

export function planKey(plan: Plan, user: string, wanted: WantedKey, { users, sameSecrets }: Observed): void {
  const { name: id, field } = wanted
  const keys = users.get(user)?.keys ?? []
  const before = keys.find(({ accessKeyId }) => accessKeyId === id)
  // Adding it again would free it from the key or the role that it ends with.
  if ((before?.parent ?? before?.role) !== undefined)
    field.fail('the user made this key itself: use another id', 'CONDITION_FAILED')
  const differs = plan.change(before === undefined ? 'create' : 'update', 'key', id)
  differs('user', before?.user, user)
  const hasNewSecret = before === undefined || !sameSecrets.has(id)
  if (hasNewSecret) differs('secret', '(old secret)', '(new secret)')
  const isAdded = detailsDiffer(differs, wanted, before) || hasNewSecret
  const wasDisabled = before?.disabled === true
  const { disabled = wasDisabled } = wanted
  const isSwitched = differs('disabled', wasDisabled, disabled)
  if (hasNewSecret || (isSwitched && disabled)) warnOfChildren(plan, field, id, keys)
  // First, because disabling the old key reaches its children.
  if (before !== undefined && isSwitched) plan.call(field, 'setKeyDisabled', { name: id, disabled })
  if (!isAdded) return
  if (before !== undefined) plan.call(field, 'revokeKey', { id, keepChildren: !hasNewSecret })
  addKey(plan, user, wanted, before)
  if (disabled) plan.call(field, 'setKeyDisabled', { name: id, disabled })
}
