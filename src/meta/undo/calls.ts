/** The admin calls of undo. */

import { entryAt, expiryMs, queueOf, settingOf, undoOf } from '../../core/meta/undo/read.ts'
import { showBytes } from '../../model/disks/space.ts'
import { StoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import { checkUndoPeriod, undoVersion } from '../../model/objects/undo.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Leadership } from '../control/leadership.ts'
import type { LeaderContext } from '../control/runtime/leader-context.ts'
import { bytesFrom } from '../control/undo/kept-bytes.ts'
import { bucketReaches, reportTimeMs } from '../control/undo/reach.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { proposeTo, requireLeader, suggestBucket } from '../rpc/propose.ts'
import type { ListImage } from '../state/list-images.ts'
import { erasePage } from './erase.ts'

interface Reads {
  /** Resolves when everything acknowledged before the call is applied locally. */
  readonly barrier: (caller: Caller) => Promise<void>
  readonly newestImage: (caller: Caller) => Promise<ListImage>
}

/** What a bucket keeps beyond the period. */
function beyond(context: LeaderContext, bucket: number, periodMs: number): { objects: number; bytes: number } {
  const { records } = context.points
  const queue = queueOf(records, bucket)
  if (queue === undefined) return { objects: 0, bytes: 0 }
  const nowMs = reportTimeMs(context)
  let [low, high] = [queue.first, queue.end]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const removedMs = entryAt(records, bucket, middle)?.removedMs ?? 0
    if (expiryMs(context.time, removedMs, periodMs, nowMs) <= nowMs) low = middle + 1
    else high = middle
  }
  const from = (position: number): number => bytesFrom(queue, entryAt(records, bucket, position)?.offset)
  const bytes = Math.max(0, from(queue.first) - from(low))
  return { objects: Math.min(queue.objects, low - queue.first), bytes: Math.min(queue.bytes, bytes) }
}

/** For a batch, which has no reply for each call. Throws CONDITION_FAILED if the loss was not confirmed. */
export function warningsOfLoss({ applied, objects, bytes }: holdfast.v1.SetUndoReply.$Properties): string[] {
  if (!objects) return []
  const versions = `${objects} ${objects === 1 ? 'version' : 'versions'} (${showBytes(bytes ?? 0)})`
  const loss = `this permanently gives up ${versions} that undo keeps`
  if (applied === true) return [loss]
  throw new StoreError('CONDITION_FAILED', `${loss}: give --yes to "holdfast apply"`)
}

export function createUndoCalls(deps: HandlerDeps, reads: Reads): Pick<MetaCalls, 'getUndo' | 'setUndo' | 'erase'> {
  const leader = async (bucket: string, caller: Caller): Promise<Leadership> => {
    if (bucket !== '') checkBucketName(bucket)
    requireLeader(deps)
    await reads.barrier(caller)
    requireVersion(undoVersion, deps.machine.cluster()?.version)
    return caller.wait(deps.control.loadedLeader())
  }
  return {
    getUndo: async ({ bucket }, _ticket, caller) => {
      const { context, undo } = await leader(bucket, caller)
      const buckets = await bucketReaches(context, undo.queues, bucket)
      return { buckets, defaultPeriodMs: context.points.defaults().undo?.periodMs ?? 0, timeMs: reportTimeMs(context) }
    },
    setUndo: async (request, _ticket, caller) => {
      const { bucket, useDefault, confirm } = request
      const periodMs = useDefault ? undefined : safeCounter(request.periodMs, 'period_ms')
      checkUndoPeriod(periodMs ?? 0)
      if (useDefault) checkBucketName(bucket)
      const { context, undo } = await leader(bucket, caller)
      // In a batch, only these show its earlier calls.
      const { points } = deps.machine
      if (bucket !== '' && points.bucket(bucket) === undefined) await suggestBucket(context.queries, [request])
      const next = settingOf(points.defaults(), bucket, { periodMs, sinceMs: 0 }).periodMs
      const givenUp = { objects: 0, bytes: 0 }
      for (const one of await bucketReaches(context, undo.queues, bucket)) {
        const isAffected = bucket === '' ? undoOf(points.records, one.name, one.number).isDefault : one.removedMs === 0
        if (next >= one.periodMs || !isAffected) continue
        const { objects, bytes } = beyond(context, one.number, next)
        givenUp.objects += objects
        givenUp.bytes += bytes
      }
      if (givenUp.objects > 0 && !confirm) return { ...givenUp, applied: false }
      await proposeTo(deps, { kind: 'setUndo', nowMs: deps.env.clock.wallMs(), bucket, periodMs }, undefined, caller)
      return { ...givenUp, applied: true }
    },
    erase: async (request, _ticket, caller) => {
      checkBucketName(request.bucket)
      const { context, undo, claims } = await leader(request.bucket, caller)
      const numbers = (await bucketReaches(context, undo.queues, request.bucket)).map(({ number }) => number)
      const source = { numbers, open: () => reads.newestImage(caller), downloads: claims.downloads }
      const page = await erasePage(deps, request, source, caller)
      // Also if nothing was found: the disks may hold versions that the metadata has forgotten.
      const wipe = await caller.wait(undo.wipes.request(request.dryRun))
      return { ...page, ...(wipe && { wipe }) }
    },
  }
}
