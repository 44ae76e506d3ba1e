/** The values of the policy condition keys that a request's headers, query and signature give. */

import { fromUtf8 } from '../../../base/bytes.ts'
import type { Context } from '../../auth/request.ts'
import { knownConditionKeys } from '../../auth/vocabulary.ts'
import type { Claim } from '../signature/claim.ts'
import type { HeaderValues } from './head.ts'

const keysOfHeaders: ReadonlyMap<string, string> = new Map([
  ...knownConditionKeys.filter((key) => key.startsWith('s3:x-amz-')).map((key) => [key.slice(3), key] as const),
  ['referer', 'aws:Referer'],
  ['user-agent', 'aws:UserAgent'],
  ['if-match', 's3:if-match'],
  ['if-none-match', 's3:if-none-match'],
  ['x-amz-object-lock-legal-hold', 's3:object-lock-legal-hold'],
  ['x-amz-object-lock-mode', 's3:object-lock-mode'],
  ['x-amz-object-lock-retain-until-date', 's3:object-lock-retain-until-date'],
])

const keysOfParameters: ReadonlyMap<string, string> = new Map([
  ['prefix', 's3:prefix'],
  ['delimiter', 's3:delimiter'],
  ['max-keys', 's3:max-keys'],
  ['versionId', 's3:VersionId'],
])

/** Policies are Unicode text, and headers are bytes. */
function textOf(raw: string): string {
  if (!/[\u0080-\u00ff]/.test(raw)) return raw
  return fromUtf8(Uint8Array.from(raw, (character) => character.charCodeAt(0))) ?? raw
}

export function conditionKeys(
  headers: HeaderValues,
  query: ReadonlyMap<string, string>,
  claim: Claim | undefined,
  nowMs: number,
): Context {
  const context: Record<string, string> = {}
  for (const name in headers) {
    const key = keysOfHeaders.get(name)
    const value = headers[name]
    if (key !== undefined && value !== undefined) context[key] = textOf(value)
  }
  for (const [name, value] of query) {
    const key = keysOfParameters.get(name)
    if (key !== undefined) context[key] = value
  }
  if (claim === undefined) return context
  context['s3:authType'] = claim.authType
  context['s3:signatureversion'] = claim.version
  if (claim.signedMs !== undefined) context['s3:signatureAge'] = String(Math.max(0, nowMs - claim.signedMs))
  return context
}
