/** `holdfast erase`: removes every version of a key or a prefix permanently, and reports what stays. */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { UploadEntry } from '../../sdk/api/upload-types.ts'
import type { EraseTotals } from '../../sdk/undo/types.ts'
import { type Run, suggestBucket, warn } from '../context.ts'
import { forEachBounded } from '../data/transfer/bounded.ts'
import { ignoreNotFound } from '../data/transfer/copy.ts'
import { plural } from '../format.ts'
import { findHolders } from './holders.ts'
import { type EraseReport, hasFoundNothing, isWipeDelayed, showReport } from './report.ts'
import type { Selection } from './selection.ts'

export interface EraseFlags {
  readonly dryRun?: boolean
  readonly yes?: boolean
}

const abortsAtOnce = 16

async function* openUploads(run: Run, { bucket, prefix, exact }: Selection): AsyncGenerator<UploadEntry, void, void> {
  for (let from = {}; ;) {
    const { entries, next } = await run.store.uploads.list(bucket, { ...run.limits, prefix, ...from })
    yield* entries.filter(({ key }) => !exact || key === prefix)
    if (next === undefined || (exact && next.after !== prefix)) return
    from = { after: next.after, afterUploadId: next.id }
  }
}

/** A failure is reported, and does not keep the versions from being erased. */
async function abortUploads(
  run: Run,
  selection: Selection,
  dryRun: boolean,
): Promise<Pick<EraseReport, 'uploads' | 'uploadFailure'>> {
  let uploads = 0
  try {
    await forEachBounded(openUploads(run, selection), abortsAtOnce, run.limits.signal, async (upload, signal) => {
      if (!dryRun) await run.store.uploads.abort(upload, { signal }).catch(ignoreNotFound)
      uploads++
    })
    return { uploads }
  } catch (error) {
    if (!isStoreError(error) || run.limits.signal.aborted) throw error
    return { uploads, uploadFailure: error.message }
  }
}

async function eraseVersions(run: Run, { bucket, ...keys }: Selection, dryRun: boolean): Promise<EraseTotals> {
  const progress = run.progress(dryRun ? 'counting' : 'erasing', undefined)
  let done = { versions: 0, bytes: 0 }
  const onProgress = ({ live, kept, bytes }: EraseTotals): void => {
    progress.add(bytes - done.bytes, plural(live + kept, 'version'))
    done = { versions: live + kept, bytes }
  }
  try {
    return await run.store.admin.undo
      .erase(bucket, { ...run.limits, ...keys, dryRun, onProgress })
      .finally(() => progress.end())
  } catch (error) {
    if (!dryRun && done.versions > 0)
      warn(run.surroundings, `erased at least ${plural(done.versions, 'version')}: repeat the command for the rest`)
    throw error
  }
}

function failureOf(report: EraseReport, flags: EraseFlags): StoreError | undefined {
  if (hasFoundNothing(report) && report.uploadFailure === undefined) {
    const advice = report.exact ? ', or give -r for a prefix' : ''
    const wipes =
      report.dryRun || report.wipe === null ? '' : '; the disks still wipe all data that was given up earlier'
    return new StoreError('NOT_FOUND', `nothing to erase: check the name${advice}${wipes}`)
  }
  if (flags.dryRun === true) return undefined
  if (report.dryRun) return new StoreError('CONDITION_FAILED', 'not done: erasing cannot be undone: give --yes')
  const stays = report.refusedCount + report.sharedCount > 0 || report.uploadFailure !== undefined
  return stays || isWipeDelayed(report)
    ? new StoreError('CONDITION_FAILED', 'some of the data may still be in the cluster')
    : undefined
}

export function erase(run: Run, selection: Selection, flags: EraseFlags): Promise<void> {
  const { admin } = run.store
  const dryRun = flags.dryRun === true || flags.yes !== true
  return suggestBucket(run, selection.bucket, async () => {
    // This also checks the right and the cluster version before anything changes.
    const { buckets } = await admin.undo.get(selection.bucket, run.limits)
    const hasUploads = !selection.deletedOnly && buckets.some(({ removedMs }) => removedMs === 0)
    // Uploads go first, so that none completes behind the erase.
    const uploads = hasUploads ? await abortUploads(run, selection, dryRun) : { uploads: 0 }
    const totals = await eraseVersions(run, selection, dryRun)
    const isDated = !totals.isUndercounted && totals.refusedCount === 0
    const [holders, deletes] = await Promise.all([
      findHolders(run, selection, isDated ? totals.oldestMs : 0),
      admin.deletes.status(run.limits).catch(() => undefined),
    ])
    const report = { ...selection, dryRun, ...totals, ...uploads, deletesHeld: deletes?.held ?? null, holders }
    run.result(report, showReport(report))
    const failure = failureOf(report, flags)
    if (failure !== undefined) throw failure
  })
}
