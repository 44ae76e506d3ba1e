/** Rewinds one page of keys. Their changes share commits, and each key gets the outcome that it would get alone. */

import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import { isRetryable } from '../meta/session.ts'
import type { KeyHistory } from './history.ts'
import { type Change, type KeyContext, planKey, type Result } from './key.ts'
import type { RewindOutcome } from './types.ts'

const keysAtOnce = 32
const commitsAtOnce = 4
/** The leader applies a commit without yielding, which delays other calls. */
const sharedMax = 64

/** Any other error would hit the next key too, and ends the step. */
const keyErrors: readonly ErrorCode[] = [
  'CONDITION_FAILED',
  'NOT_FOUND',
  'CHANGED',
  'PERMISSION_DENIED',
  'INVALID_ARGUMENT',
  'CORRUPT',
  'DATA_LOST',
]

function failureOf(error: unknown): Result {
  if (!isStoreError(error) || error.outcome !== 'definite' || !keyErrors.includes(error.code)) throw error
  const { code, message, details } = error
  if (details.reason === 'bucket-state' || details.reason === 'no-bucket') throw error
  if (code === 'CONDITION_FAILED' && details.reason === undefined) return { action: 'changed' }
  return { action: 'failed', code, note: message }
}

/** Starts nothing after the first error, and throws it when all work has ended. */
async function forEach<T>(items: readonly T[], atOnce: number, work: (item: T) => Promise<unknown>): Promise<void> {
  const errors: unknown[] = []
  const queue = items.values()
  const drain = async (): Promise<void> => {
    for (const item of queue) if (errors.length === 0) await work(item)
  }
  await Promise.all(Array.from({ length: atOnce }, () => drain().catch((error: unknown) => errors.push(error))))
  if (errors.length > 0) throw errors[0]
}

/** Returns the changes that were not made. A refused commit changes nothing. */
async function commitShared({ store, signal }: KeyContext, changes: readonly Change[]): Promise<Change[]> {
  const left = changes.filter(({ shared }) => shared === undefined)
  const waiting = changes.filter(({ shared }) => shared !== undefined)
  const groups: Change[][] = []
  while (waiting.length > 1) groups.push(waiting.splice(0, sharedMax))
  await forEach(groups, commitsAtOnce, (group) => {
    const operations = group.flatMap(({ shared }) => shared ?? [])
    return store.commit(operations, { signal }).catch((error: unknown) => {
      if (!isStoreError(error) || error.outcome !== 'definite' || isRetryable(error.code)) throw error
      left.push(...group)
    })
  })
  return [...left, ...waiting]
}

/** A key that is as it was has no outcome. */
export async function rewindPage(context: KeyContext, keys: readonly KeyHistory[]): Promise<RewindOutcome[]> {
  const results = new Map<string, Result>()
  const changes: Change[] = []
  await forEach(keys, keysAtOnce, async (history) => {
    const plan = await planKey(context, history).catch(failureOf)
    if (plan === undefined) return
    results.set(history.key, 'result' in plan ? plan.result : plan)
    if ('result' in plan && !context.dryRun) changes.push(plan)
  })
  await forEach(await commitShared(context, changes), keysAtOnce, async (change) =>
    results.set(change.key, await change.alone().catch(failureOf)),
  )
  return keys.flatMap(({ key }) => {
    const result = results.get(key)
    return result === undefined ? [] : [{ key, ...result }]
  })
}
