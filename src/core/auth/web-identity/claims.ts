/** Decides whether a role admits the claims of a token whose signature is verified (identity rule 8). */

import { utf8Length } from '../../../base/bytes.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { invalidToken, isJsonObject } from '../../../model/roles/rules.ts'
import type { StoredRoleSettings } from '../../../model/roles/settings.ts'
import { formatDate } from '../dates.ts'
import { matches, parsePattern } from '../pattern.ts'
import { omittedKeys } from '../request.ts'
import { policyClaims } from '../vocabulary.ts'

type Claims = Readonly<Record<string, unknown>>

/** A new token must work although the provider's clock is a little ahead. An expiry gets no such allowance. */
const clockSkewMs = 60_000
/** The end of the year 9999. */
const secondsMax = 253_402_300_799
/** OpenID Connect allows 255, but the subjects of CI services hold the name of a branch. */
const subjectLengthMax = 512
const displayLengthMax = 128
/** They travel in the session token, which must fit a header. */
const claimsBytesMax = 4_096

/** Dots lead into nested claims. A name may have dots of its own, as in `kubernetes.io.namespace`. */
function claimAt(claims: unknown, path: string): unknown {
  if (!isJsonObject(claims)) return undefined
  if (Object.hasOwn(claims, path)) return claims[path]
  for (let at = path.lastIndexOf('.'); at > 0; at = path.lastIndexOf('.', at - 1)) {
    const name = path.slice(0, at)
    if (Object.hasOwn(claims, name)) return claimAt(claims[name], path.slice(at + 1))
  }
  return undefined
}

/** A claim's value, or those of its list, as text. */
export function valuesOf(claims: Claims, path: string): string[] {
  return [claimAt(claims, path)]
    .flat()
    .filter((value) => typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean')
    .map((value) => String(value).toWellFormed())
}

function timeOf(value: unknown, claim: string): number {
  if (typeof value === 'number' && value >= 0 && value <= secondsMax) return Math.floor(value * 1000)
  throw invalidToken(`has no valid time in its claim ${claim}`)
}

/** Returns the subject. Throws UNAUTHENTICATED. */
export function checkValidity(claims: Claims, audience: string, nowMs: number): string {
  const { exp, nbf = 0, sub } = claims
  const [expiresMs, startsMs] = [timeOf(exp, 'exp'), timeOf(nbf, 'nbf')]
  const now = `the cluster's time is ${formatDate(nowMs)}`
  if (nowMs >= expiresMs) {
    const message = `the web identity token expired at ${formatDate(expiresMs)} (${now}): get a new one`
    throw new StoreError('UNAUTHENTICATED', message, { details: { reason: 'identity-expired' } })
  }
  if (nowMs + clockSkewMs < startsMs) throw invalidToken(`is not valid before ${formatDate(startsMs)} (${now})`)
  const audiences = valuesOf(claims, 'aud')
  if (!audiences.includes(audience)) {
    throw invalidToken(`has the audience ${quote(audiences.join(' '))}, which is not the role's`)
  }
  if (typeof sub === 'string' && sub !== '' && sub.length <= subjectLengthMax && sub.isWellFormed()) return sub
  throw invalidToken(`has no claim sub of 1 to ${subjectLengthMax} characters`)
}

/** The same for a role that does not exist, so that the error does not show which ones do. */
export function notAdmitted(role: string, subject: string): StoreError {
  const whom = `subject ${JSON.stringify(subject)}`
  const advice = "compare the role's name, conditions and groups with the token's claims"
  return new StoreError('PERMISSION_DENIED', `role ${quote(role)} does not admit ${whom}: ${advice}`)
}

export function rejectedClaim(message: string): StoreError {
  return new StoreError('PERMISSION_DENIED', message, { details: { reason: 'identity-rejected' } })
}

/** Entra ID replaces a long list by a URL or a flag. */
function isLeftOut(claims: Claims, path: string): boolean {
  return claimAt(claims['_claim_names'], path) !== undefined || (path === 'groups' && Boolean(claims['hasgroups']))
}

/** Many providers send no flag, because only their administrators set addresses. `xms_edov` is Entra ID's flag. */
function isFlagged(claims: Claims, path: string): boolean {
  const flags = [`${path}_verified`, ...(/\be?mails?$/.test(path) ? ['email_verified', 'xms_edov'] : [])]
  const isDenied = (flag: string): boolean =>
    claimAt(claims, flag) !== undefined && !/^(true|1)$/i.test(valuesOf(claims, flag).join())
  return valuesOf(claims, path).length > 0 && flags.some(isDenied)
}

/** Providers repeat an address in other claims, such as the user name. The subject identifies an account whatever its text. */
function isUnverified(claims: Claims, path: string): boolean {
  const folded = (name: string): string[] => valuesOf(claims, name).map((value) => value.toLowerCase())
  const addresses = new Set(['email', 'phone_number'].filter((name) => isFlagged(claims, name)).flatMap(folded))
  return isFlagged(claims, path) || (path !== 'sub' && folded(path).some((value) => addresses.has(value)))
}

/** The values of a claim that a role decides by. Throws PERMISSION_DENIED if they cannot be relied on. */
function reliableValues(claims: Claims, path: string): string[] {
  // A missing group could be the one with a Deny.
  if (isLeftOut(claims, path)) {
    const advice = 'have it send only the groups that are assigned to this application'
    throw rejectedClaim(
      `the provider left the claim ${quote(path)} out of the token, as it does for too many groups: ${advice}`,
    )
  }
  if (isUnverified(claims, path)) {
    throw rejectedClaim(`the provider has not verified the claim ${quote(path)} of the token: verify it there`)
  }
  return valuesOf(claims, path)
}

export function meetsConditions({ conditions }: StoredRoleSettings, claims: Claims): boolean {
  return Object.entries(conditions).every(([claim, patterns]) => {
    const values = reliableValues(claims, claim)
    return patterns.some((text) => {
      // A role's patterns have no variables.
      const pattern = parsePattern(text.split('$').join('${$}'), claim)
      return values.some((value) => matches(pattern, value, {}))
    })
  })
}

/** The Holdfast groups that the role gives to these claims, sorted. */
export function mappedGroups({ groups = {}, groupsClaim }: StoredRoleSettings, claims: Claims): string[] {
  const values = new Set(groupsClaim === undefined ? [] : reliableValues(claims, groupsClaim))
  return [...new Set(Object.entries(groups).flatMap(([value, names]) => (values.has(value) ? names : [])))].sort()
}

/** Only for people to read: many providers let a person choose these claims. */
export function displayNameOf(claims: Claims): string {
  // With another person's address, an administrator would give rights to the wrong user.
  const usable = ['email', 'preferred_username', 'name', 'sub'].filter((claim) => !isUnverified(claims, claim))
  const names = usable.flatMap((claim) => valuesOf(claims, claim))
  return (names.find((name) => name !== '') ?? '').slice(0, displayLengthMax).replaceAll(/[\p{C}\u2028\u2029]/gu, ' ')
}

/** The JSON of the claims that policies can read. One that is unverified, incomplete or too large is named as omitted. */
export function sessionClaims(claims: Claims): string {
  const kept: Record<string, string | string[] | undefined> = {}
  const omitted: string[] = []
  const omit = (name: string): void => {
    kept[name] = undefined
    omitted.push(`jwt:${name}`)
    kept[omittedKeys] = omitted
  }
  for (const name of policyClaims) {
    const values = valuesOf(claims, name)
    // Some providers embed the image.
    if (name === 'picture' && values[0]?.startsWith('data:') === true) continue
    if (isLeftOut(claims, name) || isUnverified(claims, name)) omit(name)
    else kept[name] = values.length > 1 ? values : values[0]
  }
  const bytesOf = (value: unknown): number => utf8Length(JSON.stringify(value ?? ''))
  for (const name of policyClaims.toSorted((a, b) => bytesOf(kept[b]) - bytesOf(kept[a]))) {
    if (bytesOf(kept) <= claimsBytesMax) break
    omit(name)
  }
  return JSON.stringify(kept)
}
