/** Turns the policies of a MinIO server into documents in its dialect. Their statements stay as they are. */

import { utf8Length } from '../../../base/bytes.ts'
import { isStoreError } from '../../../model/errors.ts'
import { isObject, type Json, type JsonObject, readJson, refusePolicy } from '../json.ts'
import { compilePolicy, isForEveryone, minioVersion } from '../policy.ts'
import { arnPrefix } from '../request.ts'
import { lossesOf } from './losses.ts'
import { brokenPolicy, type TranslateOptions, type Translation } from './rewrite/translate.ts'

function statementsOf(document: Json): Json[] {
  return isObject(document) ? [document['Statement'] ?? []].flat() : refusePolicy('the top level', 'expected an object')
}

/** MinIO exports sets in no fixed order, and a repeat must give the same document. */
function sorted(value: Json, depth = 0): Json {
  if (Array.isArray(value)) {
    const items: readonly Json[] = value
    return items.toSorted((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1))
  }
  if (!isObject(value) || depth > 2) return value
  const isEmpty = (one: Json | undefined): boolean =>
    depth === 0 && /^(null|""|\[\]|\{\})$/.test(JSON.stringify(one ?? null))
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, one]) => (isEmpty(one) ? [] : [[name, sorted(one ?? null, depth + 1)]])),
  )
}

function isAllow(statement: Json): boolean {
  return isObject(statement) && statement['Effect'] === 'Allow'
}

/** For a user, a group or a key. */
export function importPolicy(given: Json, { bytesMax, userName }: TranslateOptions): Translation {
  const notes: string[] = []
  const documentOf = (Statement: Json): JsonObject => ({
    Version: minioVersion,
    ...(userName !== undefined && { RootUser: userName }),
    Statement,
  })
  const isReadable = (statement: Json, at: number): boolean => {
    try {
      compilePolicy('', documentOf(statement))
      return true
    } catch (error) {
      if (!isStoreError(error) || !isAllow(statement)) throw error
      notes.push(`Statement[${at}]: the Allow is dropped: ${error.message}`)
      return false
    }
  }
  try {
    const kept = statementsOf(given)
      .map((one) => sorted(one))
      .filter(isReadable)
    const hasDeny = !kept.every(isAllow)
    const none = { document: undefined, notes, isBroken: false, hasDeny }
    if (kept.length === 0) return none
    const document = JSON.stringify(documentOf(kept))
    const bytes = utf8Length(document)
    if (bytes <= bytesMax)
      return { ...none, document, notes: [...notes, ...lossesOf(compilePolicy('', documentOf(kept)))] }
    const reason = `it would have ${bytes} bytes, and the limit is ${bytesMax}`
    return hasDeny ? brokenPolicy(reason) : { ...none, notes: [...notes, reason] }
  } catch (error) {
    if (!isStoreError(error)) throw error
    return brokenPolicy(error.message)
  }
}

/**
 * The policy of the bucket `from` for the bucket `to`, without the statements for named users, which MinIO never applies.
 * Throws INVALID_ARGUMENT.
 */
export function importBucketPolicy(
  text: string,
  from: string,
  to: string,
): { readonly policy: string | undefined; readonly dropped: number } {
  const all = statementsOf(readJson(text.replaceAll(`"${arnPrefix}${from}`, `"${arnPrefix}${to}`)))
  // `mc anonymous` recognizes its statements by this form of the principal.
  const kept = all.flatMap((one) =>
    isObject(one) && isForEveryone(one) ? [sorted({ ...one, Principal: { AWS: ['*'] } })] : [],
  )
  const policy = kept.length === 0 ? undefined : JSON.stringify({ Version: minioVersion, Statement: kept })
  return { policy, dropped: all.length - kept.length }
}
