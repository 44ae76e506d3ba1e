/**
 * The policy of a POST form: what its signer allows a browser to upload.
 *
 * Every condition must hold, and every field must be named by a condition. Field names are compared in lower case.
 */

import { parseDate } from '../../auth/dates.ts'
import { S3Error } from '../errors.ts'

interface Condition {
  readonly operator: 'eq' | 'starts-with'
  readonly field: string
  readonly value: string
}

export interface SizeRange {
  readonly bytesMin: number
  readonly bytesMax: number
}

export interface FormPolicy extends SizeRange {
  readonly expiresMs: number
  readonly conditions: readonly Condition[]
}

const signatureFields: ReadonlySet<string> = new Set(['policy', 'signature', 'awsaccesskeyid', 'x-amz-signature'])

function invalid(reason: string): S3Error {
  return new S3Error('InvalidPolicyDocument', `Invalid Policy: ${reason}.`)
}

function denied(reason: string): S3Error {
  return new S3Error('AccessDenied', `Invalid according to Policy: ${reason}`)
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** S3 adds the escapes `\$` and `\v` to JSON. */
function readDocument(text: string): unknown {
  const extra: Readonly<Record<string, string>> = { '\\$': '$', '\\v': '\\u000b' }
  try {
    return JSON.parse(text.replaceAll(/\\./g, (escape) => extra[escape] ?? escape))
  } catch {
    throw invalid('Invalid JSON')
  }
}

function readSize(value: unknown): number {
  if ((typeof value === 'number' || typeof value === 'string') && /^\d+$/.test(String(value))) return Number(value)
  throw invalid('content-length-range needs two integers that are not negative')
}

function readCondition(item: unknown): Condition | SizeRange {
  if (isRecord(item)) {
    const [entry, ...others] = Object.entries(item)
    if (entry === undefined || others.length > 0) throw invalid('a simple condition must have exactly one property')
    return readCondition(['eq', `$${entry[0]}`, entry[1]])
  }
  if (!Array.isArray(item) || item.length !== 3) throw invalid('a condition must be an object or a list of 3 items')
  const [name, field, value] = item as unknown[]
  const operator = typeof name === 'string' ? name.toLowerCase() : ''
  if (operator === 'content-length-range') return { bytesMin: readSize(field), bytesMax: readSize(value) }
  if (operator !== 'eq' && operator !== 'starts-with') throw invalid(`unknown operation ${JSON.stringify(name)}`)
  if (typeof field !== 'string' || !field.startsWith('$')) throw invalid('the field of a condition must start with $')
  if (typeof value !== 'string' && typeof value !== 'number') throw invalid(`the value for ${field} must be a string`)
  return { operator, field: field.slice(1).toLowerCase(), value: String(value) }
}

/** Reads the JSON text. Throws InvalidPolicyDocument. */
export function readFormPolicy(text: string): FormPolicy {
  const document = readDocument(text)
  if (!isRecord(document)) throw invalid('Invalid JSON')
  const { expiration, conditions, ...others } = document
  const [unexpected] = Object.keys(others)
  if (unexpected !== undefined) throw invalid(`Unexpected: ${JSON.stringify(unexpected)}`)
  if (typeof expiration !== 'string') throw invalid('Policy missing expiration')
  const expiresMs = expiration.includes('T') ? parseDate(expiration) : Number.NaN
  if (Number.isNaN(expiresMs)) throw invalid(`Invalid 'expiration' value: ${JSON.stringify(expiration)}`)
  if (!Array.isArray(conditions)) throw invalid('Policy missing conditions')
  const read = conditions.map(readCondition)
  const ranges = read.filter((one) => 'bytesMin' in one)
  return {
    expiresMs,
    conditions: read.filter((one) => 'operator' in one),
    bytesMin: Math.max(0, ...ranges.map((range) => range.bytesMin)),
    bytesMax: Math.min(...ranges.map((range) => range.bytesMax)),
  }
}

function holds({ operator, field, value }: Condition, actual: string): boolean {
  if (operator === 'eq') return actual === value
  // Browsers use the last type of a list, so `image/png,text/html` must not pass for an image.
  const items = field === 'content-type' ? actual.split(',').map((type) => type.trim()) : [actual]
  return items.every((item) => item.startsWith(value))
}

/** Throws AccessDenied. `fields` includes `bucket`. A missing field counts as empty. */
export function checkForm(policy: FormPolicy, fields: ReadonlyMap<string, string>, nowMs: number): void {
  if (nowMs >= policy.expiresMs) throw denied('Policy expired.')
  const failed = policy.conditions.find((condition) => !holds(condition, fields.get(condition.field) ?? ''))
  if (failed !== undefined) {
    throw denied(`Policy Condition failed: ${JSON.stringify([failed.operator, `$${failed.field}`, failed.value])}`)
  }
  const named = new Set(policy.conditions.map((condition) => condition.field))
  const extra = [...fields.keys()].filter(
    (name) => !named.has(name) && !signatureFields.has(name) && !name.startsWith('x-ignore-'),
  )
  if (extra.length > 0) throw denied(`Extra input fields: ${extra.join(', ')}`)
}
