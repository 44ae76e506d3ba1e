/** Finds out whether a source is an off-site copy, and how much of it the key may read. */

import type { SourceEntry } from '../../../core/migration/versions.ts'
import { splitOrigin } from '../../../core/s3/client/origin.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { Restore } from '../../../model/replication/migration.ts'
import { type Source, SourceError } from '../source.ts'
import { type Operator, type Route, withSource } from './operator.ts'

/** A pass finds the copies beyond these pages. */
const pagesMax = 20
const sampledMax = 16

function isDenied(error: unknown): boolean {
  return isStoreError(error) && error.code === 'PERMISSION_DENIED'
}

/** In a bucket that had objects before the rule, the copies are the newest. */
function sampleOf(page: readonly SourceEntry[]): SourceEntry[] {
  const objects = page.filter(({ isDeleteMarker }) => !isDeleteMarker)
  const spread = objects.filter((_, at) => at % Math.ceil(objects.length / sampledMax) === 0)
  const newest = objects.toSorted((a, b) => b.modifiedMs - a.modifiedMs).slice(0, sampledMax)
  return [...new Set([...spread, ...newest])]
}

/** `denied`: the key may not list, or may read nothing of the sample. */
async function survey(source: Source): Promise<'copies' | 'other' | 'denied'> {
  let [pages, reads, denials] = [0, 0, 0]
  try {
    for await (const page of source.pages()) {
      for (const head of await Promise.allSettled(sampleOf(page).map((entry) => source.peek(entry)))) {
        if (head.status === 'rejected') denials += Number(isDenied(head.reason))
        else if (splitOrigin(head.value.metadata, head.value.size).origin !== undefined) return 'copies'
        else reads++
      }
      if (++pages === pagesMax) break
    }
  } catch (error) {
    // The caller's own listing reports a fault of the source.
    if (!(error instanceof SourceError)) throw error
    denials += Number(isDenied(error))
  }
  return reads === 0 && denials > 0 ? 'denied' : 'other'
}

/** Undefined for an ordinary bucket. `isCopy`: the source is known to be an off-site copy. */
export async function findRestore(open: (restore: Restore) => Source, isCopy: boolean): Promise<Restore | undefined> {
  for (const restore of ['versions', 'current'] as const) {
    const found = await survey(open(restore))
    if (found !== 'denied') return isCopy || found === 'copies' ? restore : undefined
  }
  return isCopy ? 'versions' : undefined
}

/** The route with its `restore` decided. `known` is what an earlier command or a pass has found. */
export async function recognized<R extends Route>(operator: Operator, route: R, known?: Restore): Promise<R> {
  const asked = route.source.restore ?? known
  const restore =
    asked === 'no'
      ? asked
      : await withSource(operator, route, (open) => findRestore((one) => open({ restore: one }), asked !== undefined))
  return { ...route, source: { ...route.source, restore } }
}
