/** The conditions and variables of a MinIO statement that mean the same in Holdfast. */

import { isStoreError } from '../../../../model/errors.ts'
import { parseConditions } from '../../conditions.ts'
import { words } from '../../foreign/names.ts'
import { isObject, type Json, type JsonObject, refusePolicy } from '../../json.ts'

export const ownName = '${aws:username}'

/** Without groups, claims and the type of the principal, which MinIO fills differently for its own users. */
const sameKeys: ReadonlySet<string> = new Set([
  ...words('aws:', 'CurrentTime EpochTime Referer SecureTransport SourceIp UserAgent'),
  ...words(
    's3:',
    `LocationConstraint RequestObjectTag RequestObjectTagKeys authType delimiter max-keys object-lock-legal-hold
    object-lock-mode object-lock-remaining-retention-days object-lock-retain-until-date prefix signatureAge
    signatureversion versionid`,
  ),
  ...words(
    's3:x-amz-',
    `content-sha256 copy-source metadata-directive server-side-encryption server-side-encryption-customer-algorithm
    server-side-encryption-aws-kms-key-id storage-class`,
  ),
])
/** In MinIO these are empty where Holdfast has no value. */
const neverAbsent: ReadonlySet<string> = new Set(['aws:Referer', 'aws:UserAgent', 's3:versionid'])
const variable = /\$\{[^}]*\}?/g

export interface Setting {
  readonly isAllow: boolean
  /** What stands for the user's name: `ownName`, or a fixed name for a key that gets another user. */
  readonly userName: string
  /** The statement covers only reads of objects, the one case in which both stores look at an object's tags. */
  readonly onlyReads: boolean
}

/** MinIO's `aws:userid` is the user's name. */
function isName(key: string): boolean {
  return key === 'aws:username' || key === 'aws:userid'
}

export function hasOtherVariable(text: string): boolean {
  return [...text.matchAll(variable)].some(([found]) => !found.endsWith('}') || !isName(found.slice(2, -1)))
}

/** Any other variable becomes a wildcard. */
export function withUserName(text: string, userName: string): string {
  return text.replaceAll(variable, (found) => (hasOtherVariable(found) ? '*' : userName))
}

function meansTheSame(operator: string, key: string, values: readonly string[], setting: Setting): boolean {
  // The stores disagree on a negation of several values, and of a number that is absent.
  if (/^For.*Not/.test(operator) || (setting.isAllow && /^(Numeric|Date)NotEquals/.test(operator))) return false
  if (values.some(hasOtherVariable)) return false
  if (neverAbsent.has(key) && (/^(Null|For)/.test(operator) || values.some((one) => /^\**$/.test(one)))) return false
  const [name = ''] = key.split('/')
  if (name === 's3:ExistingObjectTag') return setting.onlyReads
  return isName(key) ? setting.userName === ownName : sameKeys.has(name)
}

function isAccepted(block: JsonObject): boolean {
  try {
    parseConditions(block, 'Condition')
    return true
  } catch (error) {
    if (isStoreError(error)) return false
    throw error
  }
}

function membersOf(value: Json | undefined): [string, Json][] {
  if (!isObject(value)) refusePolicy('Condition', 'expected an object')
  return Object.entries(value) as [string, Json][]
}

/** `lost` names the conditions that `block` lacks. Without them, a statement applies to more requests. */
export function translateConditions(given: Json | undefined, setting: Setting): { block?: JsonObject; lost: string[] } {
  const block: Record<string, Record<string, string[]>> = {}
  const lost: string[] = []
  for (const [operator, keys] of membersOf(given ?? {})) {
    for (const [key, listed] of membersOf(keys)) {
      const texts = [listed].flat().map((one: Json) => (typeof one === 'string' ? one : JSON.stringify(one)))
      const ownKey = isName(key) ? 'aws:username' : key
      // MinIO exports sets in no fixed order, and a repeat must give the same document.
      const kept = { [ownKey]: texts.map((one) => withUserName(one, setting.userName)).sort() }
      const isKept = meansTheSame(operator, key, texts, setting) && isAccepted({ [operator]: kept })
      if (isKept && block[operator]?.[ownKey] === undefined) block[operator] = { ...block[operator], ...kept }
      else lost.push(`${operator} on ${key}`)
    }
  }
  return Object.keys(block).length === 0 ? { lost } : { block, lost }
}
