/** `bucket undo` and `defaults set --undo`: show and set how long deleted data is kept. */

import type { Command } from 'commander'
import { parseDuration } from '../../config/units.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { undoPeriods } from '../../model/objects/undo.ts'
import type { UndoChange, UndoReach } from '../../sdk/undo/types.ts'
import { type CommonOptions, type Run, runWithStore, suggestBucket, type Surroundings, withCommon } from '../context.ts'
import { examples } from '../format.ts'
import { showPeriod, showUndoList, showVersions } from './text.ts'

interface Loss {
  readonly givenUp?: Pick<UndoReach, 'objects' | 'bytes'>
}

export const shorteningHelp = 'confirm that a shorter period of undo gives up deleted data'

/** 0 for `off`. Throws USAGE. */
export function parsePeriod(text: string): number {
  if (text === 'off') return 0
  const { minMs, maxMs } = undoPeriods
  const ms = parseDuration(text) ?? 0
  if (ms >= minMs && ms <= maxMs) return ms
  const advice = `use ${showPeriod(minMs)} to ${showPeriod(maxMs)}, or off`
  throw new StoreError('USAGE', `${quote(text)} is not a period of undo: ${advice}`)
}

/** It counts before it confirms, because a call that is repeated after a lost reply finds nothing left to give up. */
export async function setPeriod({ store, limits }: Run, change: UndoChange): Promise<Loss> {
  const { applied, ...givenUp } = await store.admin.undo.set({ ...change, confirm: false }, limits)
  if (applied) return {}
  if (change.confirm !== true) {
    const where = change.bucket ?? 'the buckets without a period of their own'
    const loss = `this permanently gives up ${showVersions(givenUp)} that undo keeps of ${where}`
    throw new StoreError('CONDITION_FAILED', `not done: ${loss}: give --yes`)
  }
  await store.admin.undo.set(change, limits)
  return { givenUp }
}

/** A line to put before the result, or nothing. */
export function showLoss({ givenUp }: Loss): string {
  return givenUp === undefined ? '' : `gave up ${showVersions(givenUp)}\n`
}

/** The cluster would advise creating the bucket, which takes the name that a revert needs. */
async function refuseRemoved({ store, limits }: Run, bucket: string): Promise<void> {
  const { buckets } = await store.admin.undo.get(bucket, limits)
  if (buckets.length === 0 || buckets.some(({ removedMs }) => removedMs === 0)) return
  const advice = `bring it back with "holdfast undo ${bucket}", or give it up with "holdfast erase ${bucket} -r --deleted-only"`
  throw new StoreError('CONDITION_FAILED', `bucket ${bucket} was removed, so its period cannot be set: ${advice}`)
}

export function addBucketUndoCommand(parent: Command, surroundings: Surroundings): void {
  withCommon(parent.command('undo [bucket] [period]'))
    .description('show how far back deletes and overwrites can be undone, or set it: 1h to 90d, off or default')
    .option('--yes', shorteningHelp)
    .addHelpText('after', examples('holdfast bucket undo', 'holdfast bucket undo photos 30d'))
    .action((bucket: string | undefined, period: string | undefined, flags: CommonOptions & { yes?: boolean }) => {
      const periodMs = period === undefined || period === 'default' ? period : parsePeriod(period)
      return runWithStore(surroundings, flags, (run) =>
        suggestBucket(run, bucket ?? '', async () => {
          if (bucket !== undefined && periodMs !== undefined) await refuseRemoved(run, bucket)
          const loss = periodMs === undefined ? {} : await setPeriod(run, { bucket, periodMs, confirm: flags.yes })
          const list = await run.store.admin.undo.get(bucket, run.limits)
          if (bucket !== undefined && list.buckets.length === 0)
            throw new StoreError('NOT_FOUND', `there is no bucket ${bucket}, and undo keeps nothing of one`)
          run.result({ ...list, ...loss }, showLoss(loss) + showUndoList(list))
        }),
      )
    })
}
