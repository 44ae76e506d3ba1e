/** Implements `store.undo`. It keeps no state: the scope, the burst and the last key are all that a step needs. */

import { StoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import { rewindVersion } from '../../model/objects/attributes.ts'
import type { Env } from '../../ports/env.ts'
import type { CallLimits, Store } from '../api/types.ts'
import { within } from '../call/scope.ts'
import { checkRecord } from '../call/shapes.ts'
import { checkBucket, checkObjectName, checkText, checkWholeNumber } from '../call/validate.ts'
import { FolderBurstFinder, keyBurstFinder, rangesMax } from './bursts.ts'
import { listDeleted } from './deleted.ts'
import { type ChangeReader, readChanges } from './read.ts'
import { undoStep } from './restore.ts'
import type { Burst, Undo, UndoScope } from './restore-types.ts'
import { findScopes, type ScopeDeps } from './scopes.ts'

function checkKeys({ bucket, prefix, exact, into }: Pick<UndoScope, 'bucket' | 'prefix' | 'exact' | 'into'>): void {
  checkBucket(bucket)
  checkText(prefix, 'the prefix')
  if (exact) checkObjectName(bucket, prefix)
  if (into === undefined) return
  checkText(into, 'into')
  checkBucketName(into)
}

function checkScope(scope: UndoScope): void {
  checkRecord(scope as unknown, 'the scope')
  checkKeys(scope)
  checkWholeNumber(scope.keptOf ?? 0, 'keptOf')
}

/** A missing field would select more than the burst. */
function checkBurst(burst: Burst): void {
  checkRecord(burst as unknown, 'the burst')
  if (burst.kind !== 'change' && burst.kind !== 'restore')
    throw new StoreError('INVALID_ARGUMENT', 'only a burst can be undone: steady changes need a rewind to a time')
  if (!Array.isArray(burst.except) || burst.except.length > rangesMax)
    throw new StoreError('INVALID_ARGUMENT', 'the burst is not valid: pass one from the list of bursts')
  for (const range of [burst, ...(burst.except as Burst['except'])]) {
    checkRecord(range as unknown, 'a range of the burst')
    checkText(range.folder, 'folder')
    checkWholeNumber(range.firstMs ?? Number.NaN, 'firstMs')
    checkWholeNumber(range.lastMs ?? Number.NaN, 'lastMs')
  }
}

export function createUndo(deps: ScopeDeps & { readonly env: Env }, store: () => Store): Undo {
  const { env, meta, version } = deps
  let isSupported = false
  /** An older leader would ignore the condition of a restore. */
  const call = <T>(limits: CallLimits, work: (signal: AbortSignal) => Promise<T>): Promise<T> =>
    within(env.clock, limits, 'undo', async (signal) => {
      isSupported ||= await version.reaches(rewindVersion, { signal })
      if (isSupported) return work(signal)
      const advice = 'update all nodes, then run "holdfast upgrade"'
      throw new StoreError('INCOMPATIBLE_VERSION', `undo needs cluster version ${rewindVersion} or later: ${advice}`)
    })
  return {
    scopes: (bucket, options = {}) =>
      call(options, (signal) => {
        const { prefix = '', exact = false, into } = options
        const wanted = { bucket, prefix, exact, ...(into !== undefined && { into }) }
        checkKeys(wanted)
        return findScopes(deps, store(), wanted, { signal })
      }),
    list: (scope, options = {}) =>
      call(options, (signal) => {
        checkScope(scope)
        return listDeleted(meta, scope, options, { signal })
      }),
    bursts: async (scope, options = {}) => {
      checkScope(scope)
      const finder = scope.exact ? keyBurstFinder(scope.keptOf ?? 0) : new FolderBurstFinder(scope.keptOf ?? 0)
      let [count, timeMs, horizonMs] = [0, 0, 0]
      const reader: ChangeReader = {
        change: (change, history, page) => {
          count++
          finder.add(change, history.isUndone(change), (timeMs ||= page.timeMs))
        },
      }
      let after: string | undefined
      do {
        const query = { after }
        const { next, reply } = await call(options, (signal) => readChanges(meta, scope, query, reader, { signal }))
        after = next
        horizonMs = reply.horizonMs
        if (next === undefined) timeMs = reply.timeMs
        options.onProgress?.(count)
      } while (after !== undefined)
      return { ...finder.finish(), timeMs, horizonMs }
    },
    step: (scope, options = {}) =>
      call(options, (signal) => {
        checkScope(scope)
        if (options.burst !== undefined) checkBurst(options.burst)
        return undoStep(meta, store(), scope, options, signal)
      }),
  }
}
