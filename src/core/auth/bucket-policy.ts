/**
 * Bucket policies: policies whose statements name their principals and apply to one bucket.
 *
 * A principal is `*`, a user's name, `arn:aws:iam::ACCOUNT:user/NAME` or `arn:aws:iam::NAME:root`. Holdfast has no
 * accounts: ACCOUNT is ignored, and each user counts as an account of its own. A Deny on an account also binds the
 * users that the policy names in that account. One on an account ID binds all users but those named in other accounts.
 */

import { checkPolicySize, isAccessName } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { isObject, itemsOf, type Json, type JsonObject, readJson, refusePolicy } from './json.ts'
import { matches, matchesSomeUnder } from './pattern.ts'
import { compilePolicy, type Policy, type Statement } from './policy.ts'
import { bucketResource } from './request.ts'

export const everyone = '*'

export interface BucketStatement extends Statement {
  /** User names, or `everyone`. */
  readonly principals: ReadonlySet<string>
  /** True for NotPrincipal. */
  readonly exceptPrincipals: boolean
  /** Only for a Deny on an account ID, which also binds every user but these: the policy gives them an account. */
  readonly withAccount: ReadonlySet<string> | undefined
}

export interface BucketPolicy extends Policy {
  readonly statements: readonly BucketStatement[]
  /** It allows something to everyone, without limiting that to fixed users or networks. */
  readonly isPublic: boolean
}

interface Principal {
  readonly name: string
  /** Only the ARN of a user has one. */
  readonly account?: string | undefined
}

const policyName = 'bucket policy'

export function isAccountId(name: string): boolean {
  return /^\d{12}$/.test(name)
}

/** Throws INVALID_ARGUMENT. */
export function parseBucketPolicy(bucket: string, document: string): BucketPolicy {
  checkPolicySize(document)
  const json = readJson(document)
  const body = isObject(json) ? json['Statement'] : undefined
  const sources = body === undefined ? [] : itemsOf(body, 'Statement')
  const { statements: plain, ...compiled } = compilePolicy(policyName, json, ['Principal', 'NotPrincipal'])
  const named = plain.map((statement, i) => {
    const place = sources[i]?.[1] ?? 'Statement'
    checkScope(statement, bucket, place)
    return { ...statement, ...parsePrincipals(statement, place) }
  })
  const members = named.flatMap(({ written }) => written)
  const placed = new Set(members.flatMap(({ name, account }) => (isAccountId(account ?? '') ? [name] : [])))
  const statements = named.map(({ written, ...statement }) => {
    const bindsMembers = statement.effect === 'Deny' && !statement.exceptPrincipals
    const accounts = new Set(
      written.flatMap(({ name, account }) => (bindsMembers && account === undefined ? [name] : [])),
    )
    const bound = members.filter(({ account }) => account !== undefined && accounts.has(account))
    const withAccount = [...accounts].some(isAccountId) ? placed : undefined
    // An Allow that grants nothing must not show the bucket to its principals, or make it public.
    const principals = statement.actions.size === 0 ? [] : [...written, ...bound]
    return { ...statement, withAccount, principals: new Set(principals.map(({ name }) => name)) }
  })
  return { ...compiled, statements, isPublic: statements.some(isPublic) }
}

/** A stored policy that only a newer binary can parse may hold a Deny, so it denies everything. */
export function parseStoredBucketPolicy(bucket: string, document: string): BucketPolicy {
  try {
    return parseBucketPolicy(bucket, document)
  } catch (error) {
    if (!isStoreError(error)) throw error
    const Statement = { Sid: 'PolicyIsUnreadable', Effect: 'Deny', Principal: everyone, Action: 's3:*', Resource: '*' }
    return parseBucketPolicy(bucket, JSON.stringify({ Statement }))
  }
}

/** `user` is undefined for an anonymous caller. MinIO applies a bucket's policy to no other. */
export function namesCaller(
  { principals, exceptPrincipals, withAccount, isMinio }: BucketStatement,
  user: string | undefined,
): boolean {
  if (isMinio === true) return user === undefined
  if (user !== undefined && withAccount?.has(user) === false) return true
  return (principals.has(everyone) || (user !== undefined && principals.has(user))) !== exceptPrincipals
}

/** The principals that the policy may allow to put an object. */
export function writersOf({ statements }: BucketPolicy): string[] {
  const allows = statements.filter(
    ({ effect, actions, isMinio }) => effect === 'Allow' && isMinio !== true && actions.has('s3:PutObject'),
  )
  return [...new Set(allows.flatMap(({ principals }) => [...principals]))]
}

function checkScope({ source, resources }: Statement, bucket: string, place: string): void {
  for (const [action, at] of itemsOf(source['Action'] ?? source['NotAction'] ?? null, `${place}.Action`)) {
    if (typeof action === 'string' && /^(?!s3:)[^*?]*:/i.test(action)) {
      refusePolicy(at, 'a bucket policy can only name s3: actions')
    }
  }
  const own = bucketResource(bucket)
  for (const pattern of resources) {
    // A variable can stand for any text.
    const variableAt = pattern.findIndex((part) => typeof part === 'object')
    const widest = variableAt < 0 ? pattern : ([...pattern.slice(0, variableAt), 0] as const)
    if (matches(widest, own, {}) || matchesSomeUnder(widest, `${own}/`, {})) continue
    refusePolicy(place, `a resource is outside the bucket: use ${own} or ${own}/KEY`)
  }
}

function parsePrincipals(
  { source, effect, warnings, isExtended }: Statement,
  place: string,
): { written: Principal[] } & Pick<BucketStatement, 'exceptPrincipals' | 'warnings' | 'isExtended'> {
  const { Principal: plain, NotPrincipal: negated } = source
  if ((plain === undefined) === (negated === undefined)) {
    refusePolicy(place, 'a statement needs exactly one of Principal and NotPrincipal')
  }
  const exceptPrincipals = plain === undefined
  if (exceptPrincipals && effect === 'Allow') refusePolicy(place, 'NotPrincipal needs "Effect": "Deny"')
  const at = `${place}.${exceptPrincipals ? 'Not' : ''}Principal`
  const value = plain ?? negated ?? null
  const items = isObject(value) ? typedPrincipals(value, at, effect === 'Allow') : itemsOf(value, at)
  const foreign = effect === 'Allow' ? items.filter(isForeignPrincipal) : []
  return {
    written: items.filter((item) => !foreign.includes(item)).map(([item, where]) => parsePrincipal(item, where)),
    exceptPrincipals,
    warnings: [
      ...warnings,
      ...foreign.map(([, where]) => `${where}: this principal is not a user, so it is granted nothing`),
    ],
    isExtended: isExtended || foreign.length > 0,
  }
}

/** A service, an identity provider or a role of AWS. */
function isForeignPrincipal([value, place]: readonly [Json, string]): boolean {
  if (typeof value !== 'string') return false
  return (
    /\.(Service|Federated)\b/.test(place) ||
    /^arn:aws:(iam|sts)::(\d*:(assumed-)?role\/|cloudfront:user\/CloudFront )/.test(value)
  )
}

function typedPrincipals(types: JsonObject, place: string, isAllow: boolean): (readonly [Json, string])[] {
  const entries = Object.entries(types)
  if (entries.length === 0) refusePolicy(place, 'no principal is named: write {"AWS": "USER"} or "*"')
  return entries.flatMap(([type, value]) => {
    if (type !== 'AWS' && type !== 'CanonicalUser' && !(isAllow && /^(Service|Federated)$/.test(type))) {
      refusePolicy(place, `principal type ${quote(type)} is not supported: use AWS or CanonicalUser`)
    }
    return itemsOf(value ?? null, `${place}.${type}`)
  })
}

function parsePrincipal(value: Json, place: string): Principal {
  if (typeof value !== 'string') refusePolicy(place, 'expected a string')
  if (value === everyone) return { name: everyone }
  const [, account, user] = /^arn:aws:iam::([^:*]*):(?:root|user\/(?:[^*]*\/)?([^/]+))$/.exec(value) ?? []
  const name = user ?? account ?? value
  if (isAccessName(name)) return { name, account: user && account }
  return refusePolicy(place, `principal ${quote(value)} is unknown: use "*", a user's name or arn:aws:iam:::user/NAME`)
}

function isPublic({ effect, principals, source }: BucketStatement): boolean {
  if (effect !== 'Allow' || !principals.has(everyone)) return false
  const operators = isObject(source['Condition']) ? Object.entries(source['Condition']) : []
  return !operators.some(
    ([operator, keys]) =>
      isObject(keys) && Object.entries(keys).some(([key, values]) => fixesCallers(operator, key, values ?? null)),
  )
}

/** As in Amazon S3, a range wider than /8 (IPv4) or /32 (IPv6) counts as public. */
function fixesCallers(operator: string, key: string, values: Json): boolean {
  const listed = itemsOf(values, key).map(([value]) => (typeof value === 'string' ? value : '*'))
  if (operator === 'IpAddress' && key.toLowerCase() === 'aws:sourceip') {
    return listed.every((range) => {
      const least = /^::ffff:/i.test(range) ? 104 : range.includes(':') ? 32 : 8
      return Number(range.split('/')[1] ?? 128) >= least
    })
  }
  const namesUsers = /^String(Equals|Like)$/.test(operator) && /^aws:user(id|name)$/i.test(key)
  return namesUsers && listed.every((value) => !/[*?$]/.test(value))
}
