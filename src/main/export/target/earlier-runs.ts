/** Compares the metadata of a run with that of the earlier runs into its target (docs/RULES.md, export rule 10). */

import type { Coverage, Gap } from '../../../export/coverage.ts'
import { addDisksAdvice } from '../../../export/disks/state.ts'
import { type BackupPosition, newestFirst } from '../../../server/backups/names.ts'
import type { Marker, NewestRun } from './layout.ts'

type Standing = 'newer' | 'same' | 'older'

/** A target of release 0.6 records no run. `listedMs`, the time of its latest object, then stands in. */
export function standingOf(
  state: BackupPosition & { readonly timeMs: number },
  newest: NewestRun | undefined,
  listedMs: number,
): Standing {
  if (newest === undefined) return listedMs > state.timeMs ? 'older' : 'newer'
  const order = newestFirst(state, newest)
  return order === 0 ? 'same' : order < 0 ? 'newer' : 'older'
}

/** The entry that the cluster must have reached, by what this run's disks show. 0 if they show nothing later. */
export function knownIndexOf({ gaps, unnamed }: Coverage, stateIndex: number): number {
  const indexes = gaps.flatMap(({ index }) => index ?? [])
  return indexes.length + unnamed.chunks === 0 ? 0 : Math.max(stateIndex + 1, ...indexes)
}

/**
 * Another source must not hide what an earlier run has shown. `differences` counts the files of this run that the newest
 * metadata may not have, and the earlier failures that are left.
 */
export function gapsOfEarlierRuns(
  earlier: Marker | undefined,
  standing: Standing,
  stateIndex: number,
  differences: number,
): Gap[] {
  const { newest, knownIndex = 0 } = earlier ?? {}
  if (knownIndex > Math.max(stateIndex, newest?.index ?? 0)) {
    const problem = `the disks of an earlier run into this target show changes up to entry ${knownIndex}`
    return [{ kind: 'earlier-run', problem, advice: addDisksAdvice }]
  }
  if (standing !== 'older' || (newest?.hasTriedAll === true && differences === 0)) return []
  const problem = 'an earlier run into this target had later metadata, so some files may be outdated or missing'
  const advice = 'repeat the command of that earlier run, which keeps the files of this one that are still current'
  return [{ kind: 'earlier-run', problem, advice }]
}

/** What the target may still lack, so that `sync` does not call it complete. A finished run settles all that it includes. */
export function unfinishedAfter(earlier: Marker | undefined, wanted: readonly string[], isFinished: boolean): string[] {
  const own = wanted.length === 0 ? [''] : wanted.map((name) => (name.includes('/') ? name : `${name}/`))
  const all = [...new Set([...(earlier?.unfinished ?? []), ...own])]
  return isFinished ? all.filter((name) => !own.some((prefix) => name.startsWith(prefix))) : all
}
