/** Reads the policies, groups, users, keys and roles of the file. */

import { parseDate } from '../../../core/auth/dates.ts'
import { type Policy, parsePolicy } from '../../../core/auth/policy.ts'
import type { Field } from '../../../model/document-field.ts'
import { checkLabel } from '../../../model/access/identity.ts'
import {
  checkAccessKeyId,
  checkAccessName,
  checkGrantPlace,
  checkSecret,
  formatPlace,
  type Grant,
  grantLevels,
  isBuiltInPolicy,
} from '../../../model/access/rules.ts'
import { quote } from '../../../model/names.ts'
import { checkedRole, type StoredRoleSettings } from '../../../model/roles/settings.ts'
import { checkRequestLimit } from '../../../model/usage/request-limit.ts'
import {
  countOf,
  documentText,
  flagOf,
  listOf,
  membersOf,
  type Named,
  policyOf,
  type PolicyText,
  type References,
  required,
  secretOf,
  unlessOff,
} from './values.ts'

export type AccessKind = 'key' | 'role' | 'user' | 'group' | 'policy'

export interface AccessContext extends References {
  /** The names under `remove`. */
  readonly removed: Readonly<Record<AccessKind, ReadonlyMap<string, Field>>>
}

export interface WantedPolicy extends Named, PolicyText {}

/** A group, or those parts of a user. Lists are sorted. */
export interface WantedRights extends Named {
  readonly policies: readonly string[] | undefined
  readonly grants: readonly Grant[] | undefined
}

export interface WantedKey extends Named {
  readonly secret: string
  readonly label: string | undefined
  readonly expiresMs: number | null | undefined
  readonly policy: PolicyText | null | undefined
  readonly disabled: boolean | undefined
}

export interface WantedUser extends WantedRights {
  readonly groups: readonly string[] | undefined
  readonly disabled: boolean | undefined
  readonly requestLimit: number | null | undefined
  readonly keys: readonly WantedKey[]
}

export interface WantedRole extends Named {
  readonly settings: StoredRoleSettings
}

export function checkName(kind: AccessKind, name: string, field: Field): void {
  field.check(() => (kind === 'key' ? checkAccessKeyId(name) : checkAccessName(name, kind)))
}

/** Checks a name that the file defines or refers to. */
function used(kind: AccessKind, name: string, field: Field, { removed }: AccessContext): string {
  checkName(kind, name, field)
  if (removed[kind].has(name)) field.fail(`${kind} ${quote(name)} is also listed under remove`)
  return name
}

function namesOf(kind: AccessKind, field: Field, context: AccessContext): string[] {
  return [...new Set(listOf(field).map((item) => used(kind, item.text(), item, context)))].sort()
}

function readGrants(field: Field): Grant[] {
  if (!field.isMapping) field.fail('expected a mapping such as { photos: read, photos/inbox/: write }')
  const places = new Set<string>()
  return field.entries().flatMap(([place, value]) => {
    const [bucket = '', ...segments] = place.split('/')
    const prefix = segments.join('/')
    value.check(() => checkGrantPlace(bucket, prefix))
    if (places.has(formatPlace({ bucket, prefix }))) value.fail('this bucket appears twice')
    places.add(formatPlace({ bucket, prefix }))
    const level = value.choice([...grantLevels, 'none'])
    return level === 'none' ? [] : [{ level, bucket, prefix }]
  })
}

function rightsOf(field: Field, context: AccessContext): Omit<WantedRights, 'name'> {
  const [policies, grants] = [field.at('policies'), field.at('grants')]
  return {
    field,
    policies: policies && namesOf('policy', policies, context),
    grants: grants && (unlessOff(grants, readGrants) ?? []),
  }
}

const parseUnnamed = (text: string): Policy => parsePolicy('', text)

export function readPolicy(name: string, field: Field, context: AccessContext): WantedPolicy {
  if (isBuiltInPolicy(name)) field.fail('this policy is built in and cannot be changed: use another name')
  return { name: used('policy', name, field, context), field, ...policyOf(field, context, parseUnnamed) }
}

export function readGroup(name: string, field: Field, context: AccessContext): WantedRights {
  const members = field.at('members') ?? field.at('users')
  members?.fail('unknown field: list the groups of each user under users')
  membersOf(field, ['policies', 'grants'])
  return { name: used('group', name, field, context), ...rightsOf(field, context) }
}

function readSecret(field: Field, references: References): string {
  const secret = secretOf(field, references)
  field.check(() => checkSecret(secret, true))
  return secret
}

/** A duration would give another time in each run. */
function readExpiry(field: Field): number | null {
  const text = field.text()
  if (text === 'never') return null
  const atMs = text.includes('-') ? parseDate(text) : 0
  return atMs > 0 ? atMs : field.fail('expected never, or a date such as 2030-01-31 or 2030-01-31T12:00:00Z')
}

function readKey(field: Field, context: AccessContext): WantedKey {
  const { label, expires, policy, disabled } = field.members(['id', 'secret', 'label', 'expires', 'policy', 'disabled'])
  const [id, text] = [required(field, 'id'), label?.text()]
  label?.check(() => checkLabel(text ?? ''))
  return {
    name: used('key', id.text(), id, context),
    field,
    secret: readSecret(required(field, 'secret'), context),
    label: text,
    expiresMs: unlessOff(expires, readExpiry),
    policy: unlessOff(policy, (one) => policyOf(one, context, parseUnnamed)),
    disabled: disabled && flagOf(disabled),
  }
}

export function readUser(name: string, field: Field, context: AccessContext): WantedUser {
  const given = membersOf(field, ['groups', 'policies', 'grants', 'keys', 'disabled', 'requestLimit'])
  const requestLimit = unlessOff(given.requestLimit, countOf)
  if (requestLimit) given.requestLimit?.check(() => checkRequestLimit(requestLimit))
  return {
    name: used('user', name, field, context),
    ...rightsOf(field, context),
    groups: given.groups && namesOf('group', given.groups, context),
    disabled: given.disabled && flagOf(given.disabled),
    requestLimit,
    keys: given.keys === undefined ? [] : listOf(given.keys).map((key) => readKey(key, context)),
  }
}

export function readRole(name: string, field: Field, context: AccessContext): WantedRole {
  const lists = (one: Field, read: (list: Field) => string[]): object =>
    Object.fromEntries(one.entries().map(([key, list]) => [key, read(list)]))
  const readers: Record<keyof StoredRoleSettings, (one: Field) => unknown> = {
    issuer: (one) => one.text(),
    audience: (one) => one.text(),
    conditions: (one) => lists(one, (list) => listOf(list).map((item) => item.text())),
    user: (one) => used('user', one.text(), one, context),
    groups: (one) => lists(one, (list) => namesOf('group', list, context)),
    groupsClaim: (one) => one.text(),
    consoleLogin: flagOf,
    maxSessionSeconds: countOf,
    ca: (one) => (one.at('file') ? documentText(one, context) : one.text()),
    keySet: (one) => documentText(one, context) ?? JSON.stringify(one.value),
  }
  const given = field.members(Object.keys(readers))
  const values = Object.entries(readers).map(
    ([setting, read]) => [setting, given[setting] && read(given[setting])] as const,
  )
  return {
    name: used('role', name, field, context),
    field,
    settings: field.check(() => checkedRole(Object.fromEntries(values))),
  }
}
