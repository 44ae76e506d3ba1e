/** Limits and forms for roles, key sets and web identity tokens. No message here quotes a token. */

import { isAccessName } from '../access/rules.ts'
import { sessionLimits } from '../access/identity.ts'
import { isLoopbackHost, withoutBrackets } from '../address.ts'
import { StoreError } from '../errors.ts'
import { quote } from '../names.ts'

export const roleLimits = {
  rolesMax: 256,
  settingsBytesMax: 64 * 1024,
  /** Of the conditions, and of the map to groups. */
  valuesMax: 256,
  keysMax: 100,
  sessionSecondsMin: 5,
  sessionSecondsDefault: sessionLimits.secondsDefault,
  sessionSecondsMax: sessionLimits.secondsMax,
  /** As in AWS. */
  tokenLengthMax: 20_000,
} as const

/** A JWK Set (RFC 7517). */
export interface KeySet {
  readonly keys: readonly Readonly<Record<string, unknown>>[]
}

export function isJsonObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Undefined for anything but the JSON text of an object. */
export function parseJsonObject(text: unknown): Record<string, unknown> | undefined {
  try {
    const value: unknown = typeof text === 'string' ? JSON.parse(text) : undefined
    return isJsonObject(value) ? value : undefined
  } catch {
    return undefined
  }
}

/** HTTPS, or plain HTTP on loopback. */
export function isProviderUrl(text: string): boolean {
  if (!/^https?:\/\/[^\s#]+$/.test(text) || !URL.canParse(text)) return false
  const { protocol, hostname, username, password } = new URL(text)
  const isLoopback = isLoopbackHost(withoutBrackets(hostname))
  return username === '' && password === '' && (protocol === 'https:' || isLoopback)
}

/** Throws INVALID_ARGUMENT. */
export function parseKeySet(text: unknown): KeySet {
  const keys = parseJsonObject(text)?.['keys']
  const isList = Array.isArray(keys) && keys.length > 0 && keys.length <= roleLimits.keysMax
  if (!isList || !keys.every(isJsonObject) || keys.some((key) => typeof key['kty'] !== 'string')) {
    const form = `JSON of the form {"keys":[...]} with 1 to ${roleLimits.keysMax} keys`
    throw new StoreError('INVALID_ARGUMENT', `the key set is not ${form}`)
  }
  if (keys.some((key) => 'd' in key || 'k' in key || 'priv' in key)) {
    throw new StoreError('INVALID_ARGUMENT', 'the key set holds a private or shared key: it may have only public keys')
  }
  return { keys }
}

export function invalidToken(problem: string): StoreError {
  return new StoreError('UNAUTHENTICATED', `the web identity token ${problem}`, {
    details: { reason: 'identity-invalid' },
  })
}

/** Without the line end of a token file. Throws UNAUTHENTICATED. */
export function checkedToken(token: string): string {
  if (token.length > roleLimits.tokenLengthMax)
    throw invalidToken(`is longer than ${roleLimits.tokenLengthMax} characters`)
  const trimmed = token.trim()
  if (!/^[\w-]+\.[\w-]+\.[\w-]*$/.test(trimmed)) throw invalidToken('is not a JSON Web Token')
  if (trimmed.endsWith('.')) throw invalidToken('is not signed')
  return trimmed
}

/** Holdfast has no accounts, but AWS clients expect one in each ARN. */
export const accountId = '000000000000'

export function roleArn(name: string): string {
  return `arn:aws:iam::${accountId}:role/${name}`
}

/** Takes a name, or an ARN with any partition and account. Throws INVALID_ARGUMENT. */
export function roleNameOf(text: string): string {
  const name = text.replace(/^arn:[\w-]+:iam:[\w-]*:\w*:role\//, '')
  if (isAccessName(name)) return name
  throw new StoreError('INVALID_ARGUMENT', `the role is not valid: give its name, or ${roleArn('NAME')}`)
}

export function roleNotFound(name: string): StoreError {
  return new StoreError('NOT_FOUND', `role ${quote(name)} does not exist: "holdfast role ls" lists the roles`)
}
