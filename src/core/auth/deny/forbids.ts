/** Whether a Deny statement applies to a request, or to another request that has the same effect. */

import type { Condition } from '../conditions.ts'
import { foldersUnder, literalStart, matches, matchesAllUnder, matchesSomeUnder, parsePattern } from '../pattern.ts'
import type { Statement } from '../policy.ts'
import type { AccessRequest, Context } from '../request.ts'
import { equivalentActions, namingVersion, transportAliases } from './effects.ts'

export function forbids(statement: Statement, request: AccessRequest): boolean {
  if (sparesBucketList(statement, request)) return false
  return forbidsAsNamed(statement, request) || forbidsVersion(statement, request)
}

/** A wildcard with NotResource confines a user to some buckets. The list is then filtered, not refused. */
function sparesBucketList({ exceptResources, actionGroups }: Statement, { action, effect }: AccessRequest): boolean {
  if (action !== 's3:ListAllMyBuckets' || effect?.needsNoAllow !== true) return false
  return exceptResources && !actionGroups.some((group) => group.length === 1 && group[0] === action)
}

/** For a request without a version id. A Deny on all versions protects history, so it stops only one that destroys a version. */
function forbidsVersion(statement: Statement, request: AccessRequest): boolean {
  const { action, effect } = request
  const id = effect?.versionId
  if (id === undefined || (statement.source['NotAction'] !== undefined && !statement.actions.has(action))) return false
  const listsId = statement.conditions.some(({ key, listed }) => key === 's3:VersionId' && listed.includes(id))
  return (listsId || action === 's3:DeleteObject') && forbidsAsNamed(statement, namingVersion(request, id))
}

function forbidsAsNamed(statement: Statement, request: AccessRequest): boolean {
  return namesEffect(statement, request) && appliesIn(statement, request)
}

/** NotAction exempts the actions that it names on purpose. */
function namesEffect({ actions, source }: Statement, request: AccessRequest): boolean {
  if (actions.has(request.action)) return true
  return source['NotAction'] === undefined && equivalentActions(request).some((action) => actions.has(action))
}

function appliesIn(statement: Statement, request: AccessRequest): boolean {
  const given = request.context
  let context = given
  for (const name of statement.variables) {
    if (name.includes('/')) context = { ...context, [name]: given[name] ?? tagValues(given, name)[0] }
  }
  return covers(statement, request, context) && statement.conditions.every((one) => holds(one, request, context))
}

function covers(
  { resources, exceptResources, onAnyResource }: Statement,
  { action, resource, effect }: AccessRequest,
  context: Context,
): boolean {
  if (onAnyResource.includes(action)) return true
  const test = effect?.isPrefix !== true ? matches : exceptResources ? matchesAllUnder : matchesAtOrUnder
  return resources.some((pattern) => test(pattern, resource, context)) !== exceptResources
}

const matchesAtOrUnder: typeof matches = (pattern, prefix, context) =>
  matches(pattern, prefix, context) || matchesSomeUnder(pattern, prefix, context)

/** As in AWS, the name of a tag in a condition key ignores case. An object can have several such tags. */
function tagValues(context: Context, key: string): string[] {
  const wanted = key.toLowerCase()
  return Object.entries(context).flatMap(([name, value]) => (name.toLowerCase() === wanted ? (value ?? []) : []))
}

/** The prefixes in the condition whose keys a listing shows, because no delimiter folds them. */
function includedPrefixes({ listed, operator }: Condition, context: Context): string[] {
  if (!operator.startsWith('String')) return []
  const [prefix, delimiter] = [String(context['s3:prefix']), String(context['s3:delimiter'] ?? '')]
  return listed
    .flatMap((value) => {
      const pattern = parsePattern(value, '', operator === 'StringLike')
      return [literalStart(pattern, context) ?? [], foldersUnder(pattern, prefix, context)].flat()
    })
    .filter((start) => start.startsWith(prefix) && (delimiter === '' || !start.includes(delimiter, prefix.length)))
}

function holds(condition: Condition, { action, effect }: AccessRequest, context: Context): boolean {
  const { key, operator } = condition
  const holdsFor = (value: string): boolean => condition.holds({ ...context, [key]: value })
  // Some object under the prefix may have the tag or the version.
  if (effect?.isPrefix === true && action.startsWith('s3:Get') && /^s3:(Existing|VersionId)/.test(key)) return true
  const tags = key.includes('/') ? tagValues(context, key) : []
  if (tags.length > 0) return tags.some(holdsFor)
  if (condition.holds(context)) return true
  // A negated operator lists what is permitted. Another spelling of a permitted value must not fail it.
  if (operator.includes('Not')) return false
  if (key === 's3:RequestObjectTagKeys') return condition.holdsInAnyCase(context)
  if (key === 's3:prefix' && effect?.listsKeys === true) return includedPrefixes(condition, context).some(holdsFor)
  const aliases = key === 's3:TlsVersion' && operator !== 'Null' ? transportAliases(context) : effect?.aliases
  return [aliases?.[key] ?? []].flat().some(holdsFor)
}
