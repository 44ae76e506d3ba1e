/** Policies as MinIO's clients send and expect them, and as Holdfast stores them. */

import { parseAction } from '../../core/auth/foreign/actions.ts'
import { counterparts } from '../../core/auth/foreign/names.ts'
import { isObject, itemsOf, type Json, type JsonObject, readJson, refusePolicy } from '../../core/auth/json.ts'
import { minioActions } from '../../core/auth/minio/actions.ts'
import { adminRightsVersion, isRightsStatement, rightsStatements, textsOf } from '../../core/auth/minio/admin-rights.ts'
import { importPolicy } from '../../core/auth/minio/documents.ts'
import { contextKey } from '../../core/auth/minio/patterns.ts'
import { matches, parsePattern } from '../../core/auth/pattern.ts'
import { minioVersion } from '../../core/auth/policy.ts'
import { acceptedKey } from '../../core/auth/vocabulary.ts'
import { quote } from '../../model/names.ts'
import type { CallerCluster } from './cluster.ts'
import { checked, refuse } from './errors.ts'

const awsVersion = '2012-10-17'

function allowing(...lists: string[][]): JsonObject {
  return {
    Version: awsVersion,
    Statement: lists.map((Action) => ({ Effect: 'Allow', Action, Resource: ['arn:aws:s3:::*'] })),
  }
}

const diagnosis = 'BandwidthMonitor ConsoleLog OBDInfo Profiling Prometheus ServerInfo ServerTrace TopLocksInfo'

/** The policies that every MinIO has. Each is stored when it is first attached. */
export const cannedPolicies: ReadonlyMap<string, JsonObject> = new Map(
  Object.entries({
    readonly: allowing(['s3:GetBucketLocation', 's3:GetObject']),
    readwrite: allowing(['s3:*']),
    writeonly: allowing(['s3:PutObject']),
    diagnostics: allowing(diagnosis.split(' ').map((name) => `admin:${name}`)),
    consoleAdmin: {
      Version: awsVersion,
      Statement: [
        { Effect: 'Allow', Action: ['admin:*'] },
        { Effect: 'Allow', Action: ['kms:*'] },
        { Effect: 'Allow', Action: ['s3:*'], Resource: ['arn:aws:s3:::*'] },
      ],
    },
  }),
)

const actionNames = [...minioActions, ...counterparts.keys()]

/** MinIO compares actions with their case, so an entry that matches only without it would be ignored. */
function checkCase(action: string, place: string): void {
  const [exact, folded] = [parsePattern(action, place), parsePattern(action.toLowerCase(), place)]
  if (actionNames.some((name) => matches(exact, name, {}))) return
  const meant = actionNames.find((name) => matches(folded, name.toLowerCase(), {}))
  if (meant !== undefined) refusePolicy(place, `${quote(action)} has the wrong case: write it as in ${meant}`)
  if (/:[a-z]/.test(action)) refusePolicy(place, `MinIO has no action ${quote(action)}`)
}

/** An import trusts the names that MinIO has checked. Here, a misspelt Deny would protect nothing. */
function checkedStatement(value: Json, place: string): JsonObject {
  if (!isObject(value)) refusePolicy(place, 'expected an object')
  // MinIO ignores a principal in a user's policy.
  const { Principal: _ignored, ...statement } = value
  for (const action of [...textsOf(statement['Action']), ...textsOf(statement['NotAction'])]) {
    if (!/^(\*$|(s3|admin|kms|sts):)/.test(action)) refusePolicy(place, `MinIO has no action ${quote(action)}`)
    parseAction(action, place, statement['Effect'] === 'Allow')
    checkCase(action, place)
  }
  const { Condition: condition } = statement
  for (const keys of isObject(condition) ? Object.values(condition) : []) {
    const unknown = Object.keys(isObject(keys) ? keys : {}).find((key) => !(contextKey(key) ?? acceptedKey(key)))
    if (unknown !== undefined) refusePolicy(place, `condition key ${quote(unknown)} is unknown`)
  }
  return statement
}

function translate(given: Json, bytesMax: number, userName: string | undefined): { text: string; hasRights: boolean } {
  if (!isObject(given)) refusePolicy('the top level', 'expected an object')
  const { Version: version = awsVersion, Statement: body = [] } = given
  if (version !== awsVersion) refusePolicy('Version', `the version is unknown: write "${awsVersion}"`)
  const statements = itemsOf(body, 'Statement').map(([value, place]) => checkedStatement(value, place))
  const rights = rightsStatements(statements)
  const all = [...statements, ...rights]
  const { document, notes, isBroken } = importPolicy({ Statement: all }, { bytesMax, userName })
  // An import leaves out what it cannot read. This caller can correct it.
  if (document === undefined || isBroken || statementsOf(readJson(document)).length < all.length)
    refuse('XMinioMalformedIAMPolicy', `The policy is not valid: ${notes[0] ?? 'it has no statement'}`)
  return { text: document, hasRights: rights.length > 0 }
}

/** `userName` is that of MinIO's root user, for one of its keys. */
export async function storedDocument(
  cluster: CallerCluster,
  given: Json,
  bytesMax: number,
  userName?: string,
): Promise<string> {
  const { text, hasRights } = checked('XMinioMalformedIAMPolicy', () => translate(given, bytesMax, userName))
  if (hasRights && (await cluster.call('whoAmI', {})).clusterVersion < adminRightsVersion) {
    const why = `A policy with admin actions needs cluster version ${adminRightsVersion}`
    refuse('NotImplemented', `${why}: run "holdfast upgrade".`)
  }
  return text
}

function statementsOf(document: Json): JsonObject[] {
  return isObject(document) ? [document['Statement'] ?? []].flat().filter(isObject) : []
}

export function isInDialect(stored: string): boolean {
  const document = readJson(stored)
  return isObject(document) && document['Version'] === minioVersion
}

/** An import stores a policy without the rights that its `admin:` actions give. */
export function lacksRights(stored: string): boolean {
  const statements = statementsOf(readJson(stored))
  return !statements.some(isRightsStatement) && rightsStatements(statements).some(({ Effect }) => Effect === 'Allow')
}

/** One document with the statements of all. As in MinIO, actions and resources are lists. */
export function shownDocument(...stored: readonly string[]): JsonObject {
  const Statement = stored
    .flatMap((text) => statementsOf(readJson(text)))
    .filter((statement) => !isRightsStatement(statement))
    .map((statement) =>
      Object.fromEntries(
        Object.entries(statement).map(([name, value]) => [name, /Action|Resource/.test(name) ? textsOf(value) : value]),
      ),
    )
  return { Version: awsVersion, Statement }
}
