/** Undoes the selected changes of one page of keys. It chooses each key's version, and a rewind's code restores it. */

import { isStoreError, withOutcome } from '../../model/errors.ts'
import type { UndoLoss } from '../../model/objects/undo.ts'
import type { Store } from '../api/types.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { type KeyHistory, lossIn } from '../rewind/history.ts'
import { rewindPage } from '../rewind/page.ts'
import { inTarget } from '../rewind/target.ts'
import type { RewindOutcome, RewindPoint, RewindStep } from '../rewind/types.ts'
import { pageRequest } from '../versions.ts'
import { isInBurst, pauseMs } from './bursts.ts'
import type { KeyChange, KeyChanges } from './changes.ts'
import { readChanges } from './read.ts'
import type { Burst, UndoScope, UndoStepOptions } from './restore-types.ts'

const never = Number.MAX_SAFE_INTEGER

interface Choice {
  readonly history: KeyChanges
  /** The last of the key's selected changes. */
  readonly last: KeyChange
  /** The change whose version comes back. */
  first: KeyChange
  hasOverwrite: boolean
  isUnreadable: boolean
}

function isSelected(change: KeyChange, history: KeyChanges, { exact }: UndoScope, burst: Burst | undefined): boolean {
  if (burst !== undefined) return isInBurst(change, burst)
  return (exact || !history.isPresent) && history.isNotable(change)
}

/** True if a restore would replace content that was written after the burst. */
function hasChanged({ history, last }: Choice): boolean {
  return history.isPresent && history.latest?.etag !== last.successor?.etag
}

function historyOf(choice: Choice, scope: UndoScope): KeyHistory {
  const { history, first, isUnreadable } = choice
  const changedIndex = !scope.exact && hasChanged(choice) ? Number.POSITIVE_INFINITY : 0
  return {
    key: history.key,
    latest: history.latest,
    changedIndex,
    past: first.version,
    unknown: undefined,
    isUnreadable,
  }
}

/** What undo has given up of the burst. Without one: what it has given up before the end of its period. */
async function readLoss(
  meta: MetaCaller,
  { bucket, prefix, exact, keptOf }: UndoScope,
  burst: Burst | undefined,
  signal: AbortSignal,
): Promise<UndoLoss | undefined> {
  if (keptOf === undefined || exact) return undefined
  const lossQuery = burst ? { atMs: burst.firstMs, untilMs: burst.lastMs, pauseMs } : { atMs: 0, untilMs: never }
  const request = { ...pageRequest(bucket, { prefix, limit: 1 }), withKeptOf: keptOf, lossQuery }
  return lossIn(await meta.call('listVersions', request, { signal }), lossQuery.atMs - pauseMs)
}

async function choose(
  meta: MetaCaller,
  scope: UndoScope,
  { burst, after, limit, dryRun }: UndoStepOptions,
  signal: AbortSignal,
): Promise<{ readonly choices: Choice[]; readonly next: string | undefined }> {
  const choices: Choice[] = []
  const prefix = !scope.exact && burst?.folder.startsWith(scope.prefix) === true ? burst.folder : scope.prefix
  const lossQuery = {
    atMs: Math.max(0, (burst?.firstMs ?? 0) - 1),
    untilMs: burst?.lastMs ?? never,
    checksChunks: true,
  }
  const { next } = await readChanges(
    meta,
    { ...scope, prefix },
    { after, limit, ...(dryRun === true && scope.keptOf !== undefined && { lossQuery }) },
    {
      change: (change, history, { entries, unreadable }) => {
        if (!isSelected(change, history, scope, burst)) return
        const isUnreadable = unreadable.some((at) => entries[at] === change.version)
        const hasOverwrite = change.kind !== 'delete'
        const choice = choices.at(-1)
        if (choice?.history !== history)
          choices.push({ history, last: change, first: change, hasOverwrite, isUnreadable })
        // A key that was only deleted, even twice, gets the content that it had last.
        else if (burst !== undefined && (choice.hasOverwrite ||= hasOverwrite))
          Object.assign(choice, { first: change, isUnreadable })
      },
    },
    { signal },
  )
  return { choices, next }
}

function withNote(outcome: RewindOutcome): RewindOutcome {
  return outcome.action === 'changed' ? { ...outcome, note: 'it has newer content, which stays' } : outcome
}

export async function undoStep(
  meta: MetaCaller,
  store: Store,
  scope: UndoScope,
  options: UndoStepOptions,
  signal: AbortSignal,
): Promise<RewindStep> {
  const { bucket, prefix, keptOf, into } = scope
  const { after, burst, dryRun } = options
  const { choices, next } = await choose(meta, scope, options, signal)
  // All bursts of a removed bucket come back in one bucket, whose tag holds this time.
  const point: RewindPoint = { bucket, prefix, keptOf, into, atMs: 0, skipAfter: never }
  const context = { meta, store, point, signal, dryRun }
  const histories = choices.map((choice) => historyOf(choice, scope))
  const keys = into === undefined ? histories : await inTarget(context, into, histories, after)
  try {
    const outcomes = (await rewindPage(context, keys)).map(withNote)
    // Undo may give up versions during the step.
    const loss = await readLoss(meta, scope, burst, signal)
    const isComplete = loss === undefined && outcomes.every(({ action }) => action === 'restore')
    return { outcomes, same: keys.length - outcomes.length, next, isComplete, ...(loss && { loss }) }
  } catch (error) {
    // Other keys of the step may have been changed.
    throw isStoreError(error) && !dryRun ? withOutcome(error, 'unknown') : error
  }
}
