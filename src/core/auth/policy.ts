/**
 * Parses a policy in the JSON grammar of AWS IAM. Whatever the evaluator would not honor is refused with its place and
 * the reason, so that no part of an accepted document is ignored.
 */

import { checkPolicySize } from '../../model/access/rules.ts'
import { quote } from '../../model/names.ts'
import { advise, type Condition, parseConditions } from './conditions.ts'
import { isObject, itemsOf, type Json, type JsonObject, readJson, refusePolicy } from './json.ts'
import { matches, type Pattern, parsePattern, variablesOf } from './pattern.ts'
import { arnPrefix, clusterResource, webhookArnPrefix } from './request.ts'
import { canonicalAction, knownActions } from './vocabulary.ts'

export interface Statement {
  readonly effect: 'Allow' | 'Deny'
  /** Every action that it applies to, with wildcards and NotAction resolved. */
  readonly actions: ReadonlySet<string>
  /** The actions that each entry of Action matches. NotAction has one group. */
  readonly actionGroups: readonly (readonly string[])[]
  readonly resources: readonly Pattern[]
  /** True for NotResource. */
  readonly exceptResources: boolean
  readonly conditions: readonly Condition[]
  /** The variables in its resources and conditions. */
  readonly variables: readonly string[]
  /** The statement as written, for explaining a decision. */
  readonly source: JsonObject
}

export interface Policy {
  readonly name: string
  readonly statements: readonly Statement[]
  /** A condition or variable uses the tags or the version id of the existing object, so a decision must look the object up. */
  readonly readsObject: boolean
}

const currentVersion = '2012-10-17'
/** In AWS, this version reads variables as literal text. */
const firstVersion = '2008-10-17'
const statementElements = ['Sid', 'Effect', 'Action', 'NotAction', 'Resource', 'NotResource', 'Condition']

/** Throws INVALID_ARGUMENT. */
export function parsePolicy(name: string, document: string): Policy {
  checkPolicySize(document)
  return compilePolicy(name, readJson(document))
}

/** Like `parsePolicy`, for a document that is already read. The caller parses the statements' `further` elements. */
export function compilePolicy(name: string, document: Json, further: readonly string[] = []): Policy {
  const top = 'the top level'
  const { Version: version, Id: id, Statement: body } = elementsOf(document, top, ['Version', 'Id', 'Statement'])
  if (version !== undefined && version !== currentVersion && version !== firstVersion) {
    refusePolicy('Version', `the version is unknown: write "${currentVersion}"`)
  }
  if (id !== undefined) textAt(id, 'Id')
  if (body === undefined) refusePolicy(top, 'Statement is missing')
  if (version === firstVersion && JSON.stringify(body).includes('${')) {
    refusePolicy('Version', `version ${firstVersion} has no variables: write "${currentVersion}"`)
  }
  const known = [...statementElements, ...further]
  const statements = itemsOf(body, 'Statement').map(([value, at]) => parseStatement(elementsOf(value, at, known), at))
  return { name, statements, readsObject: /s3:(ExistingObjectTag\/|VersionId)/i.test(JSON.stringify(body)) }
}

/** True if a binary below cluster version 4 cannot parse the policy, and so would deny everything to its users. */
export function namesWebhooks({ statements }: Policy): boolean {
  return statements.some(({ source }) => {
    const texts = (name: string): string[] => eitherOf(source, name, '').items.map(([text]) => text)
    const isNew = (text: string): boolean => parseAction(text, '').join() === 'holdfast:SubscribeWebhook'
    return texts('Action').some(isNew) || texts('Resource').some((text) => text.startsWith(webhookArnPrefix))
  })
}

function elementsOf(value: Json, place: string, known: readonly string[]): JsonObject {
  if (!isObject(value)) refusePolicy(place, `expected an object with ${known.join(', ')}`)
  for (const name of Object.keys(value)) {
    if (known.includes(name)) continue
    if (name === 'Principal' || name === 'NotPrincipal') {
      refusePolicy(place, `${name} is not allowed: remove it, and attach the policy to its users`)
    }
    refusePolicy(place, `element ${quote(name)} is unknown: ${advise(name, known, `use ${known.join(', ')}`)}`)
  }
  return value
}

function textAt(value: Json, place: string): string {
  return typeof value === 'string' ? value : refusePolicy(place, 'expected a string')
}

/** Reads `name` or `Not` + `name`, of which a statement has exactly one. */
function eitherOf(source: JsonObject, name: string, place: string): { negated: boolean; items: [string, string][] } {
  const [plain, negated] = [source[name], source[`Not${name}`]]
  if ((plain === undefined) === (negated === undefined)) {
    refusePolicy(place, `a statement needs exactly one of ${name} and Not${name}`)
  }
  const items = itemsOf(plain ?? negated ?? null, `${place}.${plain === undefined ? 'Not' : ''}${name}`)
  return { negated: plain === undefined, items: items.map(([value, at]) => [textAt(value, at), at]) }
}

function parseStatement(source: JsonObject, place: string): Statement {
  const { Sid: sid, Effect: effect, Condition: condition } = source
  if (sid !== undefined) textAt(sid, `${place}.Sid`)
  if (effect !== 'Allow' && effect !== 'Deny') refusePolicy(`${place}.Effect`, 'expected "Allow" or "Deny"')
  const action = eitherOf(source, 'Action', place)
  const resource = eitherOf(source, 'Resource', place)
  const groups = action.items.map(([text, at]) => parseAction(text, at))
  const named = new Set(groups.flat())
  const actions = action.negated ? new Set(knownActions.filter((known) => !named.has(known))) : named
  const resources = resource.items.map(([text, at]) => parseResource(text, at))
  const namesAll = resource.items.some(([text]) => text === clusterResource)
  if (actions.size === 0 || (resource.negated && namesAll)) {
    refusePolicy(place, 'the statement excludes everything, so it never applies: remove it')
  }
  const namesWebhook = resource.items.some(([text]) => text.startsWith(webhookArnPrefix))
  const ofCluster = action.items.find(
    ([text], i) =>
      text.toLowerCase().startsWith('holdfast:') && !(namesWebhook && groups[i]?.includes('holdfast:SubscribeWebhook')),
  )
  if (ofCluster !== undefined && !action.negated && !resource.negated && !namesAll) {
    refusePolicy(ofCluster[1], `${quote(ofCluster[0])} applies to the whole cluster: give it "Resource": "*"`)
  }
  const conditions = condition === undefined ? [] : parseConditions(condition, `${place}.Condition`)
  const variables = [
    ...new Set([...resources.flatMap(variablesOf), ...conditions.flatMap((one) => one.variables.flat())]),
  ]
  const actionGroups = action.negated ? [[...actions]] : groups
  return { effect, actions, actionGroups, resources, exceptResources: resource.negated, conditions, variables, source }
}

const lowerCaseActions = knownActions.map((action) => action.toLowerCase())

/** Returns the known actions that `text` matches. */
function parseAction(text: string, place: string): readonly string[] {
  const exact = canonicalAction(text)
  if (exact !== undefined) return [exact]
  const pattern = text.includes('$') ? [] : parsePattern(text.toLowerCase(), place)
  const found = knownActions.filter((_, i) => matches(pattern, lowerCaseActions[i] ?? '', {}))
  return found.length > 0 ? found : refusePolicy(place, unknownAction(text))
}

export function unknownAction(text: string): string {
  const advice = advise(text, knownActions, 'use one such as s3:GetObject or holdfast:Monitor')
  return `action ${quote(text)} is unknown: ${advice}`
}

function parseResource(text: string, place: string): Pattern {
  const isWebhook = text.startsWith(webhookArnPrefix) && text !== webhookArnPrefix
  if (text === clusterResource || isWebhook) return parsePattern(text, place)
  if (!text.startsWith(arnPrefix)) {
    refusePolicy(place, `resource ${quote(text)} is unknown: use "*", ${arnPrefix}BUCKET or ${arnPrefix}BUCKET/KEY`)
  }
  // Only what precedes the first wildcard or variable is certain to be part of the bucket's name.
  if (!/^(?:[a-z0-9.-]+(?:$|\/)|[a-z0-9.-]*(?:[*?]|\$\{))/.test(text.slice(arnPrefix.length))) {
    refusePolicy(place, `resource ${quote(text)} matches no bucket: a bucket's name has only a-z, 0-9, "." and "-"`)
  }
  return parsePattern(text, place)
}
