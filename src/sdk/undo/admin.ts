/** The calls of `store.admin.undo`. */

import { isStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import { checkUndoPeriod, undoLimits } from '../../model/objects/undo.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { forLongWork } from '../call/long-work.ts'
import { pick } from '../call/required-fields.ts'
import { within } from '../call/scope.ts'
import { checkRecord, kindOf } from '../call/shapes.ts'
import { checkBucket, checkObjectName, checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { EraseOptions, EraseTotals, UndoAdmin, UndoChange, UndoReach, UndoStatus } from './types.ts'

const listedMax = 1000
/** The leader reads the kept versions before it answers. */
const scanMs = 60_000

const nothingErased: EraseTotals = {
  live: 0,
  kept: 0,
  bytes: 0,
  oldestMs: 0,
  refused: [],
  refusedCount: 0,
  shared: [],
  sharedCount: 0,
  isUndercounted: false,
  downloading: 0,
  wipe: null,
}

function reachOf(reach: holdfast.v1.BucketUndo | holdfast.v1.UndoStatus): UndoReach {
  const limitedBy = undoLimits.find((name) => name === reach.limitedBy) ?? 'start'
  return { ...pick(reach, 'horizonMs', 'objects', 'bytes'), limitedBy }
}

export function undoStatusOf(status: holdfast.v1.UndoStatus): UndoStatus {
  const volumes = (['on', 'off', 'old-cluster'] as const).find((one) => one === status.volumes)
  return {
    ...pick(status, 'defaultPeriodMs', 'bucketsOn', 'bucketsOff'),
    ...reachOf(status),
    ...(volumes && { volumes }),
  }
}

/** A misspelled or mistyped option would widen a change that cannot be undone. */
function checkOptions(switches: Readonly<Record<string, unknown>>, others: object, known: readonly string[]): void {
  const unknown = Object.keys(others).find((name) => !known.includes(name))
  if (unknown !== undefined) throw new StoreError('INVALID_ARGUMENT', `${JSON.stringify(unknown)} is not an option`)
  for (const [name, value] of Object.entries(switches)) {
    if (typeof value !== 'boolean')
      throw new StoreError('INVALID_ARGUMENT', `${name} is ${kindOf(value)}: give true or false`)
  }
}

function changeRequest(change: UndoChange): holdfast.v1.SetUndoRequest.$Properties {
  checkRecord(change as unknown, 'the change')
  const { bucket, periodMs, confirm = false, ...others } = change
  checkOptions({ confirm }, others, [])
  if (bucket !== undefined) checkBucket(bucket)
  if (periodMs !== 'default') {
    checkUndoPeriod(periodMs)
    return { bucket: bucket ?? '', periodMs, confirm }
  }
  if (bucket === undefined) throw new StoreError('INVALID_ARGUMENT', 'the period "default" needs a bucket')
  return { bucket, useDefault: true, confirm }
}

function eraseRequest(bucket: string, options: EraseOptions): holdfast.v1.EraseRequest.$Properties {
  const { prefix, exact = false, deletedOnly = false, dryRun = false, ...others } = options
  checkOptions({ exact, deletedOnly, dryRun }, others, ['onProgress', 'signal', 'timeoutMs', 'adaptiveTimeout'])
  checkBucket(bucket)
  checkText(prefix, 'the prefix')
  if (exact) checkObjectName(bucket, prefix)
  return { bucket, prefix, exact, deletedOnly, dryRun }
}

function withPage(totals: EraseTotals, page: holdfast.v1.EraseReply): EraseTotals {
  const refused = page.refused.map((one) => pick(one, 'key', 'versionId', 'reason'))
  return {
    live: totals.live + page.live,
    kept: totals.kept + page.kept,
    bytes: totals.bytes + page.bytes,
    oldestMs: Math.min(totals.oldestMs || page.oldestMs, page.oldestMs || totals.oldestMs),
    refused: [...totals.refused, ...refused].slice(0, listedMax),
    refusedCount: totals.refusedCount + refused.length,
    shared: [...totals.shared, ...page.shared].slice(0, listedMax),
    sharedCount: totals.sharedCount + page.shared.length,
    isUndercounted: totals.isUndercounted,
    downloading: totals.downloading + page.downloading,
    wipe: page.wipe
      ? { ...pick(page.wipe, 'dueMs', 'earlierDueMs'), unavailableDisks: [...page.wipe.unavailableDisks] }
      : null,
  }
}

async function erase(
  meta: MetaCaller,
  bucket: string,
  options: EraseOptions,
  signal: AbortSignal,
): Promise<EraseTotals> {
  const request = eraseRequest(bucket, options)
  let totals = nothingErased
  const failing = ({ outcome }: StoreError): void => {
    if (outcome === 'unknown' && !request.dryRun) totals = { ...totals, isUndercounted: true }
  }
  let after: Uint8Array = new Uint8Array()
  try {
    do {
      const page = await meta.call('erase', { ...request, after }, { signal, attemptMs: scanMs, failing })
      totals = withPage(totals, page)
      options.onProgress?.(totals)
      after = page.next
    } while (after.length > 0)
  } catch (error) {
    const hasErased = !request.dryRun && totals.live + totals.kept > 0
    throw hasErased && isStoreError(error) ? withOutcome(error, 'unknown') : error
  }
  return totals
}

export function createUndoAdmin({ clock }: Env, meta: MetaCaller): UndoAdmin {
  return {
    get: (bucket, options = {}) =>
      within(clock, options, 'read what undo keeps', async (signal) => {
        if (bucket !== undefined) checkBucket(bucket)
        const reply = await meta.call('getUndo', { bucket: bucket ?? '' }, { signal })
        const buckets = reply.buckets.map((one) => ({
          ...pick(one, 'name', 'number', 'createdMs', 'removedMs', 'periodMs', 'isDefault'),
          ...reachOf(one),
        }))
        return { buckets, ...pick(reply, 'defaultPeriodMs', 'timeMs') }
      }),
    set: (change, options = {}) =>
      within(clock, options, 'set the period of undo', async (signal) => {
        const reply = await meta.call('setUndo', changeRequest(change), { signal, attemptMs: scanMs })
        return pick(reply, 'applied', 'objects', 'bytes')
      }),
    erase: async (bucket, options) => {
      checkRecord(options as unknown, 'the second argument')
      return within(clock, options, 'erase', (signal) => erase(forLongWork(clock, meta), bucket, options, signal))
    },
  }
}
