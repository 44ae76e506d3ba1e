/** `--at` of `ls` and `get`. */

import { Option } from 'commander'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { ListEntry, StoredVersion } from '../../../sdk/api/types.ts'
import type { RewindOptions, RewindPoint, RewindStart } from '../../../sdk/rewind/types.ts'
import { type Run, suggestBucket, warn } from '../../context.ts'
import { showName } from '../../format.ts'
import { exactTime } from './totals.ts'

export function atOption(description: string): Option {
  return new Option('--at <time>', `${description}: an age such as 2h, or a time such as 2026-01-31T14:00+01:00`)
}

/** Fixes the time, and prints the warnings. */
export async function beginAt(run: Run, bucket: string, options: RewindOptions): Promise<RewindStart> {
  const start = await suggestBucket(run, bucket, () =>
    run.store.rewind.begin(bucket, { readOnly: true, ...run.limits, ...options }),
  )
  for (const warning of start.warnings) warn(run.surroundings, showName(warning))
  return start
}

export async function* listAt(
  run: Run,
  point: RewindPoint,
  delimiter: string | undefined,
): AsyncGenerator<ListEntry, void, void> {
  const onWarning = (warning: string): void => warn(run.surroundings, warning)
  for await (const entry of run.store.rewind.list(point, { ...run.limits, delimiter, onWarning })) {
    if (entry.kind === 'unknown') warn(run.surroundings, `${showName(entry.key)} is left out: ${entry.note}`)
    else if (entry.kind === 'prefix') yield { isPrefix: true, bucket: point.bucket, key: entry.key }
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
): Promise<{ readonly versionId: string; readonly etag: string }> {
  const point = await beginAt(run, bucket, { at, prefix: key })
  let why = `check with "holdfast ls ${point.keptOf === undefined ? '--versions' : '--at'}", or use -r for a prefix`
  for await (const entry of run.store.rewind.list({ ...point, exact: true }, run.limits)) {
    if (entry.kind === 'object') return { versionId: entry.versionId, etag: entry.etag }
    if (entry.kind === 'unknown') why = entry.note
  }
  throw new StoreError('NOT_FOUND', `${quote(`${bucket}/${key}`)} has no version at ${exactTime(point.atMs)}: ${why}`)
}
