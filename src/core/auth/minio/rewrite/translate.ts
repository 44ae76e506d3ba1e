/**
 * Rewrites a policy of MinIO in the grammar of AWS, for cluster version 4, which lacks MinIO's dialect. In doubt an Allow
 * is dropped and a Deny is widened.
 *
 * Invariant: the result equals that of Holdfast 0.4, because a later import recognizes its policies by their text.
 */

import { utf8Length } from '../../../../base/bytes.ts'
import { isStoreError, StoreError } from '../../../../model/errors.ts'
import { volumesBucket } from '../../../../model/names.ts'
import { isObject, type Json, type JsonObject, refusePolicy } from '../../json.ts'
import { compilePolicy } from '../../policy.ts'
import { arnPrefix } from '../../request.ts'
import { type Covered, coveredBy } from '../actions.ts'
import { patternOf } from '../patterns.ts'
import { hasOtherVariable, ownName, translateConditions, withUserName } from './conditions.ts'
import { bucketPatterns, canMatch, isExactForObjects, namesWholeBuckets } from './resources.ts'

export interface Translation {
  /** JSON text. Undefined if no statement is left. */
  readonly document: string | undefined
  /** What was dropped or widened. */
  readonly notes: readonly string[]
  /** A Deny may be lost, so `document` denies everything. */
  readonly isBroken: boolean
  readonly hasDeny: boolean
}

export interface TranslateOptions {
  readonly bytesMax: number
  /** The policy narrows a key. Unlike a user's policy, it also limits what a bucket's owner may do. */
  readonly isOfKey?: boolean
  /** The name for `${aws:username}`, if the key gets another user. */
  readonly userName?: string | undefined
}

type Note = (text: string) => void

interface Resources {
  readonly patterns: readonly string[]
  readonly isNegated: boolean
}

const createBucket = 's3:CreateBucket'
const denyVolumes = statementOf('Deny', ['s3:*'], { patterns: [volumesBucket, `${volumesBucket}/*`], isNegated: false })

function textsOf(source: JsonObject, name: string): string[] {
  const items = [source[name] ?? []].flat()
  return items.map((one: Json) => (typeof one === 'string' ? one : refusePolicy(name, 'expected a string')))
}

/** No statement if it could never apply. */
function statementOf(effect: string, actions: readonly string[], { patterns, isNegated }: Resources): JsonObject[] {
  if (actions.length === 0 || (patterns.length === 0 && !isNegated)) return []
  const arns = [...new Set(patterns)].sort().map((pattern) => arnPrefix + pattern)
  const resource =
    arns.length === 0 ? { Resource: [`${arnPrefix}*`] } : { [isNegated ? 'NotResource' : 'Resource']: arns }
  return [{ Effect: effect, Action: actions, ...resource }]
}

function resourcesOf(source: JsonObject, isAllow: boolean, userName: string, note: Note): Resources {
  const [listed, excepted] = [textsOf(source, 'Resource'), textsOf(source, 'NotResource')]
  if (listed.length > 0 && excepted.length > 0) refusePolicy('Resource', 'it also has NotResource')
  const isNegated = listed.length === 0
  if (isAllow && isNegated && excepted.length === 0) refusePolicy('Resource', 'it is missing')
  const patterns = (isNegated ? excepted : listed).flatMap((text) => {
    // Without one of its resources, a statement of any other kind would allow more.
    const mayDrop = isAllow !== isNegated
    const pattern = patternOf(text) ?? (mayDrop ? '' : refusePolicy('Resource', `${text} has an unknown form`))
    const isDropped = !canMatch(pattern) || (hasOtherVariable(pattern) && mayDrop)
    if (isDropped) note(`the resource ${text} is dropped`)
    else if (hasOtherVariable(pattern)) note(`the variable in ${text} matches any text`)
    return isDropped ? [] : [withUserName(pattern, userName)]
  })
  return { patterns, isNegated }
}

/** Buckets and objects get separate statements, because one pattern can match different names in each. */
function byTarget(effect: string, covered: Covered, { patterns, isNegated }: Resources): JsonObject[] {
  const buckets = patterns.flatMap(bucketPatterns)
  const mustBeExact = (effect === 'Allow') !== isNegated
  const contents = buckets.filter((one) => !mustBeExact || isExactForObjects(one)).map((one) => `${one}/*`)
  // A Deny that confines a user to some buckets filters the list of buckets in both stores, and does not refuse it.
  const ofBuckets = covered.bucket.filter((one) => effect === 'Allow' || !isNegated || one !== 's3:ListAllMyBuckets')
  return [
    ...statementOf(effect, ofBuckets, { patterns: buckets, isNegated }),
    ...statementOf(effect, covered.object, { patterns: patterns.filter((one) => /[/*?]/.test(one)), isNegated }),
    ...statementOf(effect, covered.acl, { patterns: contents, isNegated }),
  ]
}

/** The creator of a bucket owns it and has every right in it, which MinIO does not give. */
function withoutCreation(covered: Covered, { patterns, isNegated }: Resources, note: Note): Covered {
  if (covered.bucket.includes(createBucket) && (isNegated || patterns.flatMap(bucketPatterns).length > 0))
    note(`${createBucket} is dropped, because it would give every right in the new bucket`)
  return { ...covered, bucket: covered.bucket.filter((action) => action !== createBucket) }
}

function onS3(effect: string, covered: Covered, resources: Resources, limits: Limits, note: Note): JsonObject[] {
  const { patterns, isNegated } = resources
  const isShort = covered.isAll && !isNegated && (limits.mayOwn || !limits.hasConditions)
  const whole = isShort ? patterns.filter((one) => namesWholeBuckets(one, patterns)) : []
  const rest = { patterns: patterns.filter((one) => !whole.includes(one)), isNegated }
  return [
    ...statementOf(effect, ['s3:*'], {
      patterns: whole.flatMap((one) => [one, ...bucketPatterns(one)]),
      isNegated: false,
    }),
    ...byTarget(effect, limits.mayOwn ? covered : withoutCreation(covered, rest, note), rest),
  ]
}

interface Limits {
  /** The statement gives no ownership, so it can keep `s3:CreateBucket`. */
  readonly mayOwn: boolean
  readonly hasConditions: boolean
}

/** Throws INVALID_ARGUMENT if it cannot be translated. */
function translateStatement(source: Json, options: TranslateOptions, note: Note): JsonObject[] {
  const { userName = ownName, isOfKey = false } = options
  if (!isObject(source)) refusePolicy('Statement', 'expected an object')
  const effect = source['Effect']
  if (effect !== 'Allow' && effect !== 'Deny') refusePolicy('Effect', 'expected "Allow" or "Deny"')
  const isAllow = effect === 'Allow'
  const [listed, excepted] = [textsOf(source, 'Action'), textsOf(source, 'NotAction')]
  if (listed.length + excepted.length === 0) refusePolicy('Action', 'it is missing')
  const covered = coveredBy(listed, excepted, isAllow)
  if (isAllow && covered.unused.length > 0) note(`these actions are dropped: ${covered.unused.toSorted().join(', ')}`)
  const ofKeys = isAllow || covered.credentials.length === 0 ? [] : [{ Effect: effect, Action: covered.credentials }]
  const actions = [...covered.bucket, ...covered.object, ...covered.acl]
  if (actions.length === 0) return ofKeys
  const onlyReads = actions.every((action) => /^s3:GetObject(Version)?(Tagging)?$/.test(action))
  const { block, lost } = translateConditions(source['Condition'], { isAllow, userName, onlyReads })
  if (lost.length > 0) {
    note(
      `Holdfast cannot check ${lost.join(' and ')} as MinIO does, so the ${isAllow ? 'Allow is dropped' : 'Deny applies without that condition'}`,
    )
    if (isAllow) return []
  }
  const limits = { mayOwn: isOfKey || !isAllow, hasConditions: block !== undefined }
  const statements = onS3(effect, covered, resourcesOf(source, isAllow, userName, note), limits, note)
  return [...ofKeys, ...statements.map((one) => (block === undefined ? one : { ...one, Condition: block }))]
}

function documentOf(statements: readonly JsonObject[]): JsonObject {
  return { Version: '2012-10-17', Statement: statements }
}

/** Volumes are objects of a bucket that MinIO cannot have. */
function reachesVolumes({ Effect: effect, Resource: resources }: JsonObject): boolean {
  const isOpen = (arn: Json): boolean => typeof arn === 'string' && /[*?.]/.test(arn.charAt(arnPrefix.length))
  return effect === 'Allow' && (resources === undefined || [resources].flat().some(isOpen))
}

function translateAll(given: Json, options: TranslateOptions, notes: string[]): JsonObject[] {
  if (!isObject(given)) refusePolicy('the top level', 'expected an object')
  return [given['Statement'] ?? []].flat().flatMap((source: Json, at) => {
    const note: Note = (text) => void notes.push(`Statement[${at}]: ${text}`)
    try {
      const statements = translateStatement(source, options, note)
      if (statements.length > 0) compilePolicy('', documentOf(statements))
      return statements
    } catch (error) {
      if (!isStoreError(error) || !isObject(source) || source['Effect'] !== 'Allow') throw error
      note(`the Allow is dropped: ${error.message}`)
      return []
    }
  })
}

export function translatePolicy(given: Json, options: TranslateOptions): Translation {
  const notes: string[] = []
  try {
    const own = translateAll(given, options, notes)
    const hasDeny = own.some((one) => one['Effect'] === 'Deny')
    if (own.length === 0) return { document: undefined, notes, isBroken: false, hasDeny }
    const document = JSON.stringify(documentOf(own.some(reachesVolumes) ? [...own, ...denyVolumes] : own))
    const bytes = utf8Length(document)
    if (bytes <= options.bytesMax) return { document, notes, isBroken: false, hasDeny }
    const reason = `it would have ${bytes} bytes, and the limit is ${options.bytesMax}`
    if (hasDeny) throw new StoreError('INVALID_ARGUMENT', reason)
    return { document: undefined, notes: [...notes, reason], isBroken: false, hasDeny }
  } catch (error) {
    if (!isStoreError(error)) throw error
    return brokenPolicy(error.message)
  }
}

export function brokenPolicy(reason: string): Translation {
  const document = JSON.stringify(documentOf([{ Effect: 'Deny', Action: '*', Resource: '*' }]))
  return { document, notes: [`it cannot be translated: ${reason}`], isBroken: true, hasDeny: true }
}
