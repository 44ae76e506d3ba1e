/**
 * Finds Deny statements that can never apply to an action or a principal that they name. As in AWS, only a new
 * bucket policy with one is refused. Any other policy loads, and `holdfast doctor` names the statement.
 */

import { quote } from '../../../model/names.ts'
import { type BucketStatement, everyone, isAccountId } from '../bucket-policy.ts'
import type { Condition } from '../conditions.ts'
import { refusePolicy } from '../json.ts'
import { matches, type Pattern, variablesOf } from '../pattern.ts'
import type { Statement } from '../policy.ts'
import { allBucketsResource, arnPrefix, clusterResource, isObjectAction, webhookArnPrefix } from '../request.ts'
import { scopeOf } from './key-scope.ts'

export interface IneffectiveDeny {
  /** Such as `Statement[1]`. */
  readonly place: string
  readonly sid: string | null
  readonly reason: string
}

type AnyPolicy = { readonly statements: readonly (Statement | BucketStatement)[] }
type IsUser = (name: string) => boolean

export function ineffectiveDenies(policy: AnyPolicy, isUser: IsUser): IneffectiveDeny[] {
  return findDenies(policy, isUser, (statement) => statementProblem(statement) ?? deleteProblem(statement))
}

function findDenies({ statements }: AnyPolicy, isUser: IsUser, problemOf: typeof statementProblem): IneffectiveDeny[] {
  return statements.flatMap((statement, i) => {
    if (statement.effect === 'Allow' || statement.isMinio === true) return []
    const reason = principalProblem(statement, isUser) ?? problemOf(statement)
    const { Sid: sid } = statement.source
    return reason === undefined ? [] : [{ place: `Statement[${i}]`, sid: typeof sid === 'string' ? sid : null, reason }]
  })
}

/** Throws INVALID_ARGUMENT. */
export function refuseIneffective(policy: AnyPolicy, isUser: IsUser): void {
  const [first] = findDenies(policy, isUser, statementProblem)
  if (first !== undefined) refusePolicy(first.place, `the Deny can never apply: ${first.reason}`)
  // An S3 client shows no warning, and such a Deny could close the bucket to everyone.
  const [blind] = findDenies(policy, isUser, ({ lackingKeys }) => lackingKeys[0])
  if (blind === undefined) return
  refusePolicy(
    blind.place,
    `Holdfast has no condition key ${quote(blind.reason)}, so the Deny would bind every caller: use aws:SourceIp, aws:username or aws:groups`,
  )
}

function principalProblem(statement: Statement | BucketStatement, isUser: IsUser): string | undefined {
  if (!('principals' in statement)) return undefined
  const { principals, exceptPrincipals } = statement
  if (exceptPrincipals) return principals.has(everyone) ? 'NotPrincipal "*" exempts everyone' : undefined
  const isAccount = (name: string): boolean => statement.withAccount !== undefined && isAccountId(name)
  const unknown = [...principals].find((name) => name !== everyone && !isAccount(name) && !isUser(name))
  return unknown && `principal ${quote(unknown)} is not a user or an account ID: name each user, or use "*"`
}

/** A wildcard needs only one action to which the statement can apply. */
function statementProblem(statement: Statement): string | undefined {
  const { conditions, actionGroups } = statement
  for (const condition of conditions) {
    const problem = valueProblem(condition)
    if (problem !== undefined) return problem
  }
  const problems = new Map<string, string | undefined>()
  const problemOf = (action: string): string | undefined => {
    if (!problems.has(action)) problems.set(action, actionProblem(statement, action))
    return problems.get(action)
  }
  const [action] = actionGroups.find((group) => group.every((one) => problemOf(one) !== undefined)) ?? []
  return action && problemOf(action)
}

/** A wildcard with a condition on tags seems to protect tagged objects. It is not refused, because it binds other actions. */
function deleteProblem({ actions, conditions }: Statement): string | undefined {
  const action = ['s3:DeleteObject', 's3:DeleteObjectVersion'].find((one) => actions.has(one))
  const onTag = conditions.find((one) => one.key.startsWith('s3:ExistingObjectTag/') && !one.holds({}))
  if (action === undefined || onTag === undefined) return undefined
  return `condition key ${quote(onTag.key)} has no value for ${action}, so tagged objects can be deleted: deny deletes by prefix, and keep this statement with only its other actions`
}

function hasValue(key: string, action: string): boolean {
  return scopeOf(key)?.actions.test(action) === true
}

function actionProblem(statement: Statement, action: string): string | undefined {
  const { resources, exceptResources, conditions } = statement
  if ('principals' in statement && /^(holdfast:|s3:(CreateBucket|ListAllMyBuckets)$)/.test(action)) {
    return `a bucket policy has no say in ${action}: deny it in a user's policy`
  }
  const isAnywhere = exceptResources || statement.onAnyResource.includes(action)
  if (!isAnywhere && !resources.some((pattern) => canName(pattern, action))) {
    return `${action} does not apply to any resource of the statement: use ${exampleResource(action)}`
  }
  const needingValue = conditions.filter((one) => !one.holds({}))
  const absent = needingValue.find(({ key }) => !hasValue(key, action))
  if (absent !== undefined) return `condition key ${quote(absent.key)} has no value for ${action}`
  const isUnset = (name: string): boolean => !hasValue(name, action) || name === 's3:RequestObjectTagKeys'
  const lists = needingValue.flatMap(({ operator, variables }) => (operator.includes('Not') ? [] : [variables]))
  if (!exceptResources) lists.push(resources.map(variablesOf))
  const unset = lists.find((list) => list.every((names) => names.some(isUnset)))?.[0]?.find(isUnset)
  return unset && `variable ${quote(unset)} has no single value for ${action}`
}

function exampleResource(action: string): string {
  if (action.startsWith('holdfast:') || action === 's3:ListAllMyBuckets') return '"*"'
  return `${arnPrefix}BUCKET${isObjectAction(action) ? '/*' : ''}`
}

/** True if the pattern matches some resource of the type that the action has. */
function canName(pattern: Pattern, action: string): boolean {
  if (matches(pattern, clusterResource, {})) return true
  const texts = pattern.filter((part) => typeof part === 'string')
  if (texts[0]?.startsWith(webhookArnPrefix) === true) return action === 'holdfast:SubscribeWebhook'
  if (action.startsWith('holdfast:')) return false
  if (action === 's3:ListAllMyBuckets') return matches(pattern, allBucketsResource, {})
  const literal = texts.join('')
  if (!isObjectAction(action)) return !literal.includes('/')
  // A user's name or number has no slash, so it cannot end the bucket's name.
  const ofUser = literal.includes('/') ? [] : variablesOf(pattern).filter((name) => name.startsWith('aws:user'))
  return texts.length + ofUser.length < pattern.length || /\/./s.test(literal)
}

/** Why no value of the key satisfies a condition that needs one. */
function valueProblem(condition: Condition): string | undefined {
  const { key, operator, listed, variables } = condition
  if (condition.holds({})) return undefined
  const scope = scopeOf(key)
  if (scope === undefined) return `condition key ${quote(key)} never has a value in Holdfast`
  if (operator === 'Null' || operator.includes('Not') || variables.flat().length > 0) return undefined
  const isText = operator.startsWith('String')
  if (!isText && scope.operators?.test(operator) !== true) return `${operator} matches no value of ${quote(key)}`
  if (scope.values?.some((value) => condition.holds({ [key]: value })) === false) {
    return `the value of ${quote(key)} is one of ${scope.values.join(', ')}`
  }
  if (isText && key === 'aws:SourceIp' && listed.some((value) => value.includes('/'))) {
    return `${operator} does not match a range of addresses: use IpAddress`
  }
  const isNumber = key === 'aws:userid' || key === 's3:TlsVersion'
  return isText && isNumber && listed.every((value) => /[^\d.*?]/.test(value))
    ? `the value of ${quote(key)} is a number`
    : undefined
}
