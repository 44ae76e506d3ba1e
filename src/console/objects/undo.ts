/** Undo: a bucket's period, its bursts, and restores. The page asks for each step, so the console keeps no state. */

import { parsePeriod } from '../../cli/undo/period.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import { jsonField } from '../../sdk/apply/bucket-rules.ts'
import type { Burst, BurstList, UndoScope, UndoScopeOptions } from '../../sdk/undo/restore-types.ts'
import type { Input } from '../routes/input.ts'
import type { RewindAnswer, UndoChanged, UndoSetting } from './protocol.ts'
import { withArchiveAdvice } from './rewind.ts'

/** The leader counts the kept versions of a large bucket for longer than a short request may take. */
const countMs = 120_000
/** The keys of one request. A count only reads them. */
const stepLimits = { restore: 200, count: 1000 } as const

export async function showUndoSetting(store: Store, input: Input, limits: CallLimits): Promise<UndoSetting> {
  const bucket = input.userBucket()
  const { buckets, defaultPeriodMs } = await store.admin.undo.get(bucket, limits)
  const present = buckets.find(({ removedMs }) => removedMs === 0)
  if (present === undefined) throw new StoreError('NOT_FOUND', `there is no bucket ${bucket}`)
  return { ...present, defaultPeriodMs }
}

/** Without `confirm`, a period that gives up kept versions is not applied, and the answer counts them. */
export function setUndoPeriod(store: Store, input: Input, limits: CallLimits): Promise<UndoChanged> {
  const period = input.text('period').trim()
  const periodMs = period === 'default' ? period : parsePeriod(period)
  const change = { bucket: input.userBucket(), periodMs, confirm: input.flag('confirm') } as const
  return store.admin.undo.set(change, { ...limits, timeoutMs: countMs })
}

interface Place extends Pick<UndoScopeOptions, 'prefix' | 'exact' | 'into'> {
  readonly bucket: string
  /** The number of a removed bucket. Without it, the bucket that has the name now. */
  readonly removed?: number
}

function placeOf(input: Input): Place {
  return {
    bucket: input.userBucket(),
    prefix: input.optional('prefix'),
    exact: input.flag('exact'),
    into: input.optional('into') || undefined,
    ...(input.optional('removed') !== '' && { removed: input.integer('removed') }),
  }
}

export async function findScope(store: Store, place: Place, limits: CallLimits): Promise<UndoScope> {
  const { bucket, removed, ...options } = place
  const scopes = await store.undo.scopes(bucket, { ...limits, ...options })
  const scope = scopes.find(({ keptOf, removedMs }) => (removedMs === 0 ? undefined : keptOf) === removed)
  if (scope !== undefined) return scope
  const problem =
    removed === undefined
      ? `only a removed bucket ${bucket} has anything to restore: see the list of buckets`
      : `undo no longer lists that removed bucket ${bucket}: revert it to a time, if anything of it is still kept`
  throw new StoreError('NOT_FOUND', problem)
}

export async function listBursts(store: Store, input: Input, limits: CallLimits): Promise<BurstList> {
  return store.undo.bursts(await findScope(store, placeOf(input), limits), limits)
}

/** It only counts, unless `apply` is set. Without `burst`, it takes every deleted key. The SDK checks the burst. */
export async function undoStep(store: Store, input: Input, limits: CallLimits): Promise<RewindAnswer> {
  const [text, dryRun] = [input.optional('burst'), !input.flag('apply')]
  const burst = text === '' ? undefined : (jsonField(text, 'the burst').value as Burst)
  const scope = await findScope(store, placeOf(input), limits)
  const page = { after: input.optional('after') || undefined, limit: stepLimits[dryRun ? 'count' : 'restore'] }
  const step = await store.undo.step(scope, { ...limits, ...page, burst, dryRun })
  return { ...(await withArchiveAdvice(store, scope, step, limits)), warnings: scope.warnings }
}

/**
 * Restores one row of the deleted list. It refuses a row that is out of date, because undoing the key's latest change
 * would then replace content that the user has not seen.
 */
export async function restoreObject(store: Store, input: Input, limits: CallLimits): Promise<void> {
  const [bucket, key, versionId] = [input.userBucket(), input.text('key'), input.optional('versionId')]
  const kind = input.flag('isOverwritten') ? 'overwritten' : 'deleted'
  const scope = await findScope(store, { bucket, prefix: key, exact: true }, limits)
  const [entry] = (await store.undo.list(scope, limits)).entries
  if (entry?.kind !== kind || (versionId !== '' && entry.versionId !== versionId)) {
    throw new StoreError('CONFLICT', `${quote(key)} was not restored: it has changed, or its data is no longer kept`)
  }
  const [outcome] = (await store.undo.step(scope, limits)).outcomes
  if (outcome?.action === 'restore') return
  const why = outcome?.note ?? 'it has changed meanwhile'
  throw new StoreError(outcome?.code ?? 'CONFLICT', `${quote(key)} was not restored: ${why}`)
}
