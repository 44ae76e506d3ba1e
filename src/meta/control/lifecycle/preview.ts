/** Counts what lifecycle rules would delete now, with the scan that deletes. It stops at a limit, and then says so. */

import { plainSizeOf } from '../../../core/meta/objects/versions.ts'
import type { expiryGuard } from '../../../core/meta/replica/expiry-guard.ts'
import type { Expired } from '../../../core/meta/schema/lifecycle-commands.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { findExpired, type Scan } from './find-expired.ts'

/** A step reads up to 128 records. */
const stepsMax = 2000
const scanMs = 5000
const keysMax = 5

export type Preview = holdfast.v1.ExpiryPreview.$Properties

type Context = Pick<LeaderContext, 'points' | 'nowMs' | 'deletesHeld'>

function sizeOf({ points }: Context, bucketNumber: number, target: Expired): number {
  if (target.kind === 'upload' || target.kind === 'marker') return 0
  const found = points.version(bucketNumber, target.key, target.kind === 'current' ? '' : target.versionId)
  return found === undefined ? 0 : plainSizeOf(found.object)
}

/** `guardNow` returns the guard for the present state. `check` throws if the caller has left. */
export async function previewExpiry(
  context: Context,
  scan: Scan,
  guardNow: () => ReturnType<typeof expiryGuard>,
  check: () => void,
): Promise<Preview> {
  const groups = new Map<string, { kind: string; count: number; bytes: number; keys: string[] }>()
  const totals = { locked: 0, waiting: 0, isPartial: false }
  const endMs = context.nowMs() + scanMs
  let steps = 0
  for await (const found of findExpired({ ...scan, onLocked: () => totals.locked++ })) {
    check()
    const guard = guardNow()
    for (const target of found) {
      const { kind, key } = target
      // Saving the rules wakes the dormant ones of a replica, so only this verdict delays a delete.
      if (guard(target) === 'waits') totals.waiting++
      const group = groups.get(kind) ?? { kind, count: 0, bytes: 0, keys: [] }
      groups.set(kind, group)
      group.count++
      group.bytes += sizeOf(context, scan.bucketNumber, target)
      if (group.keys.length < keysMax && group.keys.at(-1) !== key) group.keys.push(key)
    }
    totals.isPartial = ++steps >= stepsMax || context.nowMs() >= endMs
    if (totals.isPartial) break
  }
  return { atMs: scan.nowMs, groups: [...groups.values()], ...totals, deletesHeld: context.deletesHeld }
}
