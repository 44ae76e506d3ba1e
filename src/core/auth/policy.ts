/**
 * Parses a policy in the JSON grammar of AWS IAM. Whatever the evaluator would not honor is refused with its place and
 * the reason, so that no part of an accepted document is silently ignored. What only AWS or MinIO has gets a warning.
 */

import { checkPolicySize } from '../../model/access/rules.ts'
import { quote } from '../../model/names.ts'
import { advise, type Condition, parseConditions } from './conditions.ts'
import { type ActionEntry, actionWarning, parseAction } from './foreign/actions.ts'
import { settleKeys } from './foreign/keys.ts'
import { isOtherService } from './foreign/names.ts'
import { isObject, itemsOf, type Json, type JsonObject, readJson, refusePolicy } from './json.ts'
import { deniedRights, isRightsStatement } from './minio/admin-rights.ts'
import { parseMinioClauses } from './minio/clauses.ts'
import { type Pattern, parsePattern, variablesOf } from './pattern.ts'
import { arnPrefix, clusterResource, webhookArnPrefix } from './request.ts'
import { credentialActions, knownActions } from './vocabulary.ts'

export interface Statement {
  readonly effect: 'Allow' | 'Deny'
  /** Every action that it applies to, with wildcards and NotAction resolved. */
  readonly actions: ReadonlySet<string>
  /** The actions that each entry of Action matches. NotAction has one group. */
  readonly actionGroups: readonly (readonly string[])[]
  /** The actions that a Deny binds whatever its resources are, because MinIO ignores those of `admin:` and `sts:`. */
  readonly onAnyResource: readonly string[]
  readonly resources: readonly Pattern[]
  /** True for NotResource. */
  readonly exceptResources: boolean
  readonly conditions: readonly Condition[]
  /** The variables in its resources and conditions. */
  readonly variables: readonly string[]
  /** Its condition keys and variables that Holdfast lacks. */
  readonly lackingKeys: readonly string[]
  readonly warnings: readonly string[]
  /** See `needsVersionFour`. */
  readonly isExtended: boolean
  /** It has the meaning that it has in MinIO, and minio/evaluate.ts judges it. */
  readonly isMinio?: boolean
  /** It stands for the `admin:` actions of a policy in MinIO's dialect. */
  readonly isAdminRights?: boolean
  /** The statement as written, for explaining a decision. */
  readonly source: JsonObject
}

export interface Policy {
  readonly name: string
  readonly statements: readonly Statement[]
  /** A condition or variable uses the tags or the version id of the existing object, so a decision must look the object up. */
  readonly readsObject: boolean
  /** It has `minioVersion`. */
  readonly isMinio?: boolean
  /** For a key of MinIO's root user, which has another user here: the name that conditions and variables see. */
  readonly rootUser?: string | undefined
  /**
   * The actions that its Deny on `admin:` actions takes from the statements with `isAdminRights`, in any policy. Other
   * statements still allow them, so that a user with an imported Deny and Holdfast's `admin` is not locked out.
   */
  readonly deniedRights?: readonly string[]
}

/** Selects MinIO's dialect. Tools that edit a policy keep its version, but drop an unknown element. */
export const minioVersion = '2012-10-17-minio'
const currentVersion = '2012-10-17'
/** In AWS, this version reads variables as literal text. */
const firstVersion = '2008-10-17'
const top = 'the top level'
const statementElements = ['Sid', 'Effect', 'Action', 'NotAction', 'Resource', 'NotResource', 'Condition']

/** Throws INVALID_ARGUMENT. */
export function parsePolicy(name: string, document: string): Policy {
  checkPolicySize(document)
  return compilePolicy(name, readJson(document))
}

/** Like `parsePolicy`, for a document that is already read. The caller parses the statements' `further` elements. */
export function compilePolicy(name: string, document: Json, further: readonly string[] = []): Policy {
  if (isObject(document) && document['Version'] === minioVersion) return compileMinio(name, document, further)
  // MinIO writes `ID`.
  const idName = isObject(document) && 'ID' in document ? 'ID' : 'Id'
  const {
    Version: version,
    [idName]: id,
    Statement: body,
  } = elementsOf(document, top, ['Version', idName, 'Statement'])
  if (version !== undefined && version !== currentVersion && version !== firstVersion) {
    refusePolicy('Version', `the version is unknown: write "${currentVersion}"`)
  }
  if (id !== undefined) textAt(id, idName)
  if (body === undefined) refusePolicy(top, 'Statement is missing')
  if (version === firstVersion && JSON.stringify(body).includes('${')) {
    refusePolicy('Version', `version ${firstVersion} has no variables: write "${currentVersion}"`)
  }
  const known = [...statementElements, ...further]
  const statements = itemsOf(body, 'Statement')
    .map(([value, at]) => parseStatement(elementsOf(value, at, known), at))
    .map((one) => (idName === 'ID' ? { ...one, isExtended: true } : one))
  return { name, statements, readsObject: /s3:(ExistingObjectTag\/|VersionId)/i.test(JSON.stringify(body)) }
}

/** True if the statement of a bucket policy has the principal `*`. */
export function isForEveryone({ Principal: principal }: JsonObject): boolean {
  return [isObject(principal) ? principal['AWS'] : principal].flat().includes('*')
}

/** MinIO has no meaning for a bucket's statement about named users, so such a statement has the usual one. */
function compileMinio(name: string, document: JsonObject, further: readonly string[]): Policy {
  const { RootUser: root, Statement: body } = elementsOf(document, top, [
    'Version',
    'Id',
    'ID',
    'RootUser',
    'Statement',
  ])
  const statements = itemsOf(body ?? refusePolicy(top, 'Statement is missing'), 'Statement').map(
    ([value, at]): Statement => {
      const source = elementsOf(value, at, [...statementElements, ...further])
      const isOfBucket = further.includes('Principal')
      if (isOfBucket && !isForEveryone(source)) return parseStatement(source, at)
      if (!isOfBucket && isRightsStatement(source)) return { ...parseStatement(source, at), isAdminRights: true }
      const effect = effectOf(source, at)
      const clauses = parseMinioClauses(source, at)
      const unused = { actionGroups: [], onAnyResource: [], lackingKeys: [] }
      return { ...clauses, ...unused, effect, variables: variablesIn(clauses), isExtended: true, isMinio: true, source }
    },
  )
  const rootUser = root === undefined ? undefined : textAt(root, 'RootUser')
  return {
    name,
    statements,
    readsObject: /ObjectTag(\/|Keys)|s3:VersionId/i.test(JSON.stringify(body)),
    isMinio: true,
    rootUser,
    deniedRights: deniedRights(statements.map(({ source }) => source)),
  }
}

/** True if a binary below cluster version 4 cannot parse the policy, and so would deny everything to its users. */
export function needsVersionFour({ statements }: Policy): boolean {
  return statements.some(({ isExtended }) => isExtended)
}

/** One line for each thing that the policy names and Holdfast lacks, with its place and the consequence. */
export function policyWarnings({ statements }: Policy): string[] {
  return statements.flatMap(({ warnings }) => warnings)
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

function effectOf({ Sid: sid, Effect: effect }: JsonObject, place: string): Statement['effect'] {
  if (sid !== undefined) textAt(sid, `${place}.Sid`)
  return effect === 'Allow' || effect === 'Deny'
    ? effect
    : refusePolicy(`${place}.Effect`, 'expected "Allow" or "Deny"')
}

function variablesIn({ resources, conditions }: Pick<Statement, 'resources' | 'conditions'>): string[] {
  return [...new Set([...resources.flatMap(variablesOf), ...conditions.flatMap((one) => one.variables.flat())])]
}

function parseStatement(source: JsonObject, place: string): Statement {
  const { Condition: condition } = source
  const effect = effectOf(source, place)
  const isAllow = effect === 'Allow'
  const { items, negated } = eitherOf(source, 'Action', place)
  const entries = items.map(([text, at]) => parseAction(text, at, isAllow))
  const foreign = entries.filter(({ own }) => own.length === 0)
  const needsResource = negated || entries.some(({ text, own }) => own.length > 0 || /^s3:/i.test(text))
  const resource = parseResources(source, place, needsResource)
  const { resources, exceptResources, namesAll, namesWebhook } = resource
  const covered = coveredActions(entries, isAllow, negated)
  if ((negated && covered.actionGroups[0]?.length === 0) || (exceptResources && namesAll)) {
    refusePolicy(place, 'the statement excludes everything, so it never applies: remove it')
  }
  const ofCluster = entries.find(
    ({ text, own }) => /^holdfast:/i.test(text) && !(namesWebhook && own.includes('holdfast:SubscribeWebhook')),
  )
  if (ofCluster !== undefined && !negated && !exceptResources && !namesAll) {
    refusePolicy(ofCluster.place, `${quote(ofCluster.text)} applies to the whole cluster: give it "Resource": "*"`)
  }
  const conditions = condition === undefined ? [] : parseConditions(condition, `${place}.Condition`)
  const { isVoid, ...settled } = settleKeys({ resources, exceptResources, conditions }, isAllow, place)
  // An exception that excepts nothing here would grant more than its author meant, such as the cluster's actions.
  const exceptsForeign = (negated && foreign.length > 0) || (exceptResources && resource.warnings.length > 0)
  const subscribes = entries.some(({ own }) => own.join() === 'holdfast:SubscribeWebhook')
  return {
    ...settled,
    ...(isVoid || (isAllow && exceptsForeign) ? coveredActions([], true, false) : covered),
    effect,
    variables: variablesIn({ resources, conditions }),
    warnings: [
      ...foreign.flatMap((entry) => actionWarning(entry, isAllow, negated)),
      ...(needsResource ? resource.warnings : []),
      ...(covered.actions.size > 0 ? settled.warnings : []),
    ],
    isExtended: settled.isExtended || resource.isExtended || foreign.length > 0 || subscribes,
    source,
  }
}

function coveredActions(
  entries: readonly ActionEntry[],
  isAllow: boolean,
  isNegated: boolean,
): Pick<Statement, 'actions' | 'actionGroups' | 'onAnyResource'> {
  const named = new Set(entries.flatMap(({ own }) => own))
  const further = isAllow ? [] : entries.flatMap(({ bound }) => bound)
  if (isNegated) {
    const rest = knownActions.filter((known) => !named.has(known))
    const ofCredentials = isAllow ? [] : credentialActions.filter((one) => !further.includes(one))
    return { actions: new Set([...rest, ...ofCredentials]), actionGroups: [rest], onAnyResource: [] }
  }
  const isOfS3 = (action: string): boolean => action.startsWith('s3:')
  const groups = entries.map(({ own, bound }) => (isAllow || own.length > 0 ? own : bound))
  return {
    actions: new Set([...named, ...further]),
    actionGroups: groups.filter((group) => group.length > 0),
    onAnyResource: groups
      .filter((_, i) => entries[i]?.own.length === 0)
      .flat()
      .filter((one) => !isOfS3(one)),
  }
}

interface Resources extends Pick<Statement, 'resources' | 'exceptResources' | 'warnings' | 'isExtended'> {
  readonly namesAll: boolean
  readonly namesWebhook: boolean
}

/** MinIO's `admin:`, `kms:` and `sts:` statements have no resource, or an empty list. */
function parseResources(source: JsonObject, place: string, isNeeded: boolean): Resources {
  const isAbsent = source['NotResource'] === undefined && JSON.stringify(source['Resource'] ?? []) === '[]'
  const { items, negated } = eitherOf(isAbsent && !isNeeded ? { Resource: clusterResource } : source, 'Resource', place)
  const isAllow = source['Effect'] === 'Allow'
  const foreign = items.filter(([text]) => isForeignResource(text, isAllow))
  const result =
    isAllow && negated ? 'the statement grants nothing: list what it allows in Resource' : 'it matches nothing'
  return {
    resources: items.map((item) =>
      foreign.includes(item) ? [item[0]] : parseResource(item[0].replace(otherPartition, arnPrefix), item[1]),
    ),
    exceptResources: negated,
    namesAll: items.some(([text]) => text === clusterResource),
    namesWebhook: items.some(([text]) => text.startsWith(webhookArnPrefix)),
    warnings: foreign.map(([text, at]) => `${at}: Holdfast has no resource ${quote(text)}, so ${result}`),
    isExtended: items.some(([text]) => text !== clusterResource && !text.startsWith(arnPrefix)),
  }
}

const otherPartition = /^arn:(?:\*|aws-cn|aws-us-gov):s3:::/

function isForeignResource(text: string, isAllow: boolean): boolean {
  const [, service = '', rest = ''] = /^arn:(?:\*|aws|aws-cn|aws-us-gov|minio):([^:]+):(.+)$/s.exec(text) ?? []
  if (service !== 's3') return isOtherService(service, isAllow)
  return /^[^:]*:[^:]+:(accesspoint|access-grants|async-request|job|storage-lens|storage-lens-group)\//.test(rest)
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
