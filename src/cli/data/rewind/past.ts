/** `--at` of `ls` and `get`. */

import { Option } from 'commander'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { ListEntry } from '../../../sdk/api/types.ts'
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
  for await (const entry of run.store.rewind.list(point, { ...run.limits, delimiter })) {
    if (entry.kind === 'unknown') warn(run.surroundings, `${showName(entry.key)} is left out: ${entry.note}`)
    else if (entry.kind === 'prefix') yield { isPrefix: true, bucket: point.bucket, key: entry.key }
    else {
      const { kind: _, ...object } = entry
      yield { isPrefix: false, ...object }
    }
  }
}

/** Throws NOT_FOUND if the key had no object at the time. */
export async function versionIdAt(run: Run, bucket: string, key: string, at: string): Promise<string> {
  const point = await beginAt(run, bucket, { at, prefix: key })
  let why = 'check with "holdfast ls --versions", or use -r for a prefix'
  for await (const entry of run.store.rewind.list({ ...point, exact: true }, run.limits)) {
    if (entry.kind === 'object') return entry.versionId
    if (entry.kind === 'unknown') why = entry.note
  }
  throw new StoreError('NOT_FOUND', `${quote(`${bucket}/${key}`)} has no version at ${exactTime(point.atMs)}: ${why}`)
}
