/** The settings of a role, and their one stored form (docs/operating/sso.md). The SDK and the leader both check them. */

import { utf8Length } from '../../base/bytes.ts'
import { closest } from '../../base/suggest.ts'
import { checkAccessName } from '../access/rules.ts'
import { StoreError } from '../errors.ts'
import { quote } from '../names.ts'
import { isJsonObject, isProviderUrl, parseKeySet, roleLimits } from './rules.ts'

type Lists = Readonly<Record<string, readonly string[]>>
type OneOrMore = Readonly<Record<string, string | readonly string[]>>

/** Which web identity tokens get temporary keys, and with whose rights. A role has either `user` or `groups`. */
export interface RoleSettings {
  /** The token's `iss`, compared exactly. */
  readonly issuer: string
  /** A value of the token's `aud`. */
  readonly audience: string
  /** Each named claim must match one of its patterns, in which `*` and `?` are wildcards. */
  readonly conditions?: OneOrMore | undefined
  /** Every session acts as this user. */
  readonly user?: string | undefined
  /** The Holdfast groups for each value of `groupsClaim`. Each subject gets a user of its own. */
  readonly groups?: OneOrMore | undefined
  /** Default `groups`. */
  readonly groupsClaim?: string | undefined
  /** Its sessions are people's logins, which may create access keys that expire. Needs `groups`. */
  readonly consoleLogin?: boolean | undefined
  /** Shortens longer sessions. Default 3,600, or 43,200 with `consoleLogin`. */
  readonly maxSessionSeconds?: number | undefined
  /** PEM text of the CA of the issuer's HTTPS certificate. Default: the CAs that Node.js trusts. */
  readonly ca?: string | undefined
  /** The issuer's public keys, as the JSON text of a JWK Set. The issuer is then never called. */
  readonly keySet?: string | undefined
}

/** With defaults and in a fixed order, so that equal settings have equal JSON. */
export interface StoredRoleSettings extends RoleSettings {
  readonly conditions: Lists
  readonly groups?: Lists
  readonly consoleLogin: boolean
  readonly maxSessionSeconds: number
}

const settingNames: readonly (keyof RoleSettings)[] = [
  'issuer',
  'audience',
  'conditions',
  'user',
  'groups',
  'groupsClaim',
  'consoleLogin',
  'maxSessionSeconds',
  'ca',
  'keySet',
]

/** These say nothing about who holds a token. */
const impersonalClaims: ReadonlySet<string> = new Set(['iss', 'aud', 'exp', 'nbf', 'iat', 'jti', 'email_verified'])
const textLengthMax = 512
const certificatePattern = /-----BEGIN CERTIFICATE-----[\sA-Za-z0-9+/=]+-----END CERTIFICATE-----/g

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

function textOf(value: unknown, what: string): string {
  const isText = typeof value === 'string' && value !== '' && value.length <= textLengthMax
  if (isText && !/[\p{Cc}\p{Cs}]/u.test(value)) return value
  return invalid(`${what} is missing or not valid: give one line of 1 to ${textLengthMax} characters`)
}

function listsOf(value: unknown, what: string): Lists {
  if (!isJsonObject(value)) invalid(`the role's ${what} are not a map: give one or more texts for each name`)
  const entries = Object.entries(value).map(([name, given]): [string, unknown[]] => [name, [given].flat()])
  if (entries.reduce((sum, [, items]) => sum + items.length, 0) > roleLimits.valuesMax) {
    invalid(`the role's ${what} have more than ${roleLimits.valuesMax} values: split the role`)
  }
  const checked = entries.map(([name, items]): [string, string[]] => {
    const where = `${quote(textOf(name, `a name in the role's ${what}`))} in the role's ${what}`
    if (items.length === 0) invalid(`${where} has no value: give at least one`)
    return [name, [...new Set(items.map((item) => textOf(item, `a value of ${where}`)))].sort()]
  })
  return Object.fromEntries(checked.sort(([a], [b]) => (a < b ? -1 : 1)))
}

function rightsOf(given: Record<string, unknown>): Pick<StoredRoleSettings, 'user' | 'groups' | 'groupsClaim'> {
  const { user, groups, groupsClaim, consoleLogin } = given
  if ((user === undefined) === (groups === undefined)) invalid('a role needs either a user or a map to groups')
  if (user !== undefined) {
    if (groupsClaim !== undefined) invalid('a role with a user has no groups claim: remove one of the two')
    if (consoleLogin === true)
      invalid("a role for console logins needs a map to groups: people cannot share a user's keys")
    const name = textOf(user, "the role's user")
    checkAccessName(name, 'user')
    return { user: name }
  }
  const map = listsOf(groups, 'groups')
  if (Object.keys(map).length === 0) invalid("the role's map to groups is empty: map at least one value")
  for (const group of Object.values(map).flat()) checkAccessName(group, 'group')
  return { groups: map, groupsClaim: textOf(groupsClaim ?? 'groups', "the role's groups claim") }
}

function trustOf(issuer: string, { ca, keySet }: Record<string, unknown>): Pick<RoleSettings, 'ca' | 'keySet'> {
  if (keySet !== undefined) {
    if (ca !== undefined) invalid('a role with a key set never calls its issuer: remove the CA or the key set')
    return { keySet: JSON.stringify(parseKeySet(keySet)) }
  }
  if (!isProviderUrl(issuer) || issuer.includes('?')) {
    invalid("the role's issuer is not an https:// URL without a login or a query: copy the claim iss of a token")
  }
  if (ca === undefined) return {}
  // Only certificates are kept, because the file may hold a private key too.
  const certificates = typeof ca === 'string' ? ca.match(certificatePattern) : null
  if (certificates === null) invalid("the role's CA holds no certificate: give PEM text")
  return { ca: `${certificates.join('\n')}\n` }
}

function secondsOf(value: unknown): number {
  const { sessionSecondsMin: min, sessionSecondsMax: max } = roleLimits
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  return invalid(`the role's longest session is not valid: give ${min} to ${max} whole seconds`)
}

/** A shared issuer, such as a CI service, signs a token with any audience for any of its customers. */
function selectsHolders({ conditions, groupsClaim, audience }: StoredRoleSettings): boolean {
  if (groupsClaim !== undefined && !impersonalClaims.has(groupsClaim)) return true
  return Object.entries(conditions).some(
    ([claim, patterns]) =>
      !impersonalClaims.has(claim) &&
      patterns.every((one) => /[^*?]/.test(one) && (claim !== 'azp' || one !== audience)),
  )
}

/** Throws INVALID_ARGUMENT. */
export function checkedRole(given: unknown): StoredRoleSettings {
  if (!isJsonObject(given)) invalid("the role's settings are not an object")
  for (const name of Object.keys(given)) {
    if (settingNames.some((known) => known === name)) continue
    invalid(`a role has no setting ${quote(name)}: use ${closest(name, settingNames) ?? settingNames.join(', ')}`)
  }
  const { consoleLogin = false, conditions = {}, maxSessionSeconds } = given
  if (typeof consoleLogin !== 'boolean') invalid("the role's consoleLogin is not true or false")
  const issuer = textOf(given['issuer'], "the role's issuer")
  const usualSeconds = consoleLogin ? roleLimits.sessionSecondsMax : roleLimits.sessionSecondsDefault
  const role: StoredRoleSettings = {
    issuer,
    audience: textOf(given['audience'], "the role's audience"),
    conditions: listsOf(conditions, 'conditions'),
    ...rightsOf(given),
    consoleLogin,
    maxSessionSeconds: secondsOf(maxSessionSeconds ?? usualSeconds),
    ...trustOf(issuer, given),
  }
  if (!selectsHolders(role)) {
    invalid('the role would admit every token with its audience: add a condition on a claim such as sub')
  }
  if (utf8Length(JSON.stringify(role)) > roleLimits.settingsBytesMax) {
    invalid(
      `the role is larger than ${roleLimits.settingsBytesMax} bytes: give only the issuer's own CA, or split the role`,
    )
  }
  return role
}
