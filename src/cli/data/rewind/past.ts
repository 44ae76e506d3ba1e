/** `--at` of `ls` and `get`. */

import { Option } from 'commander'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { showLoss, uncountedLoss, type UndoLoss } from '../../../model/objects/undo.ts'
import type { ListEntry, StoredVersion } from '../../../sdk/api/types.ts'
import { resolveTime } from '../../../sdk/rewind/time.ts'
import type { RewindOptions, RewindPoint, RewindStart } from '../../../sdk/rewind/types.ts'
import { type CommonOptions, environmentOf, type Run, suggestBucket, warn } from '../../context.ts'
import { plural, showName } from '../../format.ts'
import { findArchiveAdvice } from './archive.ts'
import { ownZone, tellReading } from './given-time.ts'
import { exactTime } from './totals.ts'

export function atOption(description: string): Option {
  return new Option(
    '--at <time>',
    `${description}: an age such as 2h, a time of day such as 14:00, or any time that Holdfast prints`,
  )
}

/** The options that name the cluster as the user did, because a pasted command must not reach another one. */
export function connectionOf({ meta, profile, dir, ca, cert, certKey }: CommonOptions): string[] {
  const named = Object.entries({ meta, profile, dir, ca, cert, 'cert-key': certKey })
  return named.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, value]))
}

/** Says what undo has given up, and where the archive has it. */
async function describeLoss(
  run: Run,
  { bucket, prefix }: RewindPoint,
  loss: UndoLoss,
  flags: CommonOptions,
): Promise<string> {
  const advice = await findArchiveAdvice(
    run.store,
    { bucket, prefix, loss, connection: connectionOf(flags) },
    run.limits,
  )
  return `${showLoss(loss)}; ${advice.text}`
}

/** Undo forgets a removed bucket with its last kept version, so only an archive can still know it. */
async function withArchive(
  run: Run,
  bucket: string,
  { at, timeZone, prefix = '' }: RewindOptions,
  flags: CommonOptions,
  error: StoreError,
): Promise<StoreError> {
  const undo = await run.store.admin.undo.get(bucket, run.limits).catch(() => undefined)
  if (undo === undefined) return error
  const wanted = {
    bucket,
    prefix,
    loss: uncountedLoss(resolveTime(at, undo.timeMs, { timeZone })),
    connection: connectionOf(flags),
  }
  const { command } = await findArchiveAdvice(run.store, wanted, run.limits)
  if (command === undefined) return error
  return new StoreError(error.code, `${error.message}; an archive may have it: ${command}`, { details: error.details })
}

/** Fixes the time, and prints how it was read and the warnings. */
export async function beginAt(
  run: Run,
  bucket: string,
  given: RewindOptions,
  flags: CommonOptions,
): Promise<RewindStart> {
  const options = { ...given, timeZone: ownZone(environmentOf(run.surroundings)) }
  const start = await suggestBucket(run, bucket, () =>
    run.store.rewind.begin(bucket, { readOnly: true, ...run.limits, ...options }),
  ).catch(async (error: unknown) => {
    throw isStoreError(error) && error.code === 'NOT_FOUND'
      ? await withArchive(run, bucket, options, flags, error)
      : error
  })
  tellReading(run.surroundings, start, run.json)
  for (const warning of start.warnings) warn(run.surroundings, showName(warning))
  return start
}

/** What a listing has left out. */
export interface Gaps {
  unknown: number
  loss?: UndoLoss
}

/** Call it after the output is complete. */
export async function refuseGaps(
  run: Run,
  point: RewindPoint,
  { unknown, loss }: Gaps,
  flags: CommonOptions,
): Promise<void> {
  if (loss !== undefined) throw new StoreError('CONDITION_FAILED', await describeLoss(run, point, loss, flags))
  if (unknown > 0)
    throw new StoreError(
      'CONDITION_FAILED',
      `the state of ${plural(unknown, 'key')} at that time is unknown (see above)`,
    )
}

export async function* listAt(
  run: Run,
  point: RewindPoint,
  delimiter: string | undefined,
  gaps: Gaps,
): AsyncGenerator<ListEntry, void, void> {
  const onLoss = (loss: UndoLoss): unknown => (gaps.loss = loss)
  const onWarning = (warning: string): void => warn(run.surroundings, warning)
  for await (const entry of run.store.rewind.list(point, { ...run.limits, delimiter, onWarning, onLoss })) {
    if (entry.kind === 'unknown') {
      gaps.unknown++
      warn(run.surroundings, `${showName(entry.key)} is left out: ${entry.note}`)
    } else if (entry.kind === 'prefix') yield { isPrefix: true, bucket: point.bucket, key: entry.key }
    else {
      const { kind: _, ...object } = entry
      yield { isPrefix: false, ...object }
    }
  }
}

/** The id `null` names the new object once the listed one is overwritten. */
export function checkListed(object: StoredVersion, etag: string): StoredVersion {
  if (object.etag === etag) return object
  throw new StoreError(
    'CHANGED',
    `${quote(`${object.bucket}/${object.key}`)} was just overwritten: run the command again`,
  )
}

/** Throws NOT_FOUND if the key had no object at the time. */
export async function versionAt(
  run: Run,
  bucket: string,
  key: string,
  at: string,
  flags: CommonOptions,
): Promise<{ readonly versionId: string; readonly etag: string }> {
  const point = await beginAt(run, bucket, { at, prefix: key }, flags)
  const gaps: Gaps = { unknown: 0 }
  const onLoss = (loss: UndoLoss): unknown => (gaps.loss = loss)
  let why = `check with "holdfast ls ${point.keptOf === undefined ? '--versions' : '--at'}", or use -r for a prefix`
  for await (const entry of run.store.rewind.list({ ...point, exact: true }, { ...run.limits, onLoss })) {
    if (entry.kind === 'object') return { versionId: entry.versionId, etag: entry.etag }
    if (entry.kind === 'unknown') why = entry.note
  }
  if (gaps.loss !== undefined) why = await describeLoss(run, point, gaps.loss, flags)
  throw new StoreError('NOT_FOUND', `${quote(`${bucket}/${key}`)} has no version at ${exactTime(point.atMs)}: ${why}`)
}
