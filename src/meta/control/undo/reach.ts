/** Reports how far back undo reaches, for each bucket and for the cluster. */

import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import { underHold } from '../../../core/meta/time/hold.ts'
import {
  clusterUndoOf,
  type Horizon,
  latestHorizon,
  settingOf,
  takesDefault,
  type UndoSetting,
} from '../../../core/meta/undo/read.ts'
import { noPeriod, periodRecord, type QueueRecord, undoKeys } from '../../../core/meta/undo/schema.ts'
import { volumesBucket } from '../../../model/names.ts'
import { expiringVersion } from '../../../model/volumes.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { MetaPoints } from '../../state/queries.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { readByBucket, type UndoQueues } from './queues.ts'

export interface BucketReach
  extends Horizon,
    UndoSetting,
    Pick<QueueRecord, 'name' | 'createdMs' | 'removedMs' | 'objects' | 'bytes'> {
  readonly number: number
}

/** The result gives the horizon of a bucket at `nowMs`. */
export function horizonsAt(points: MetaPoints, nowMs: number): (setting: UndoSetting, queue?: Horizon) => Horizon {
  const time = points.time()
  const { restoredMs } = clusterUndoOf(points.records)
  return ({ periodMs, sinceMs }, queue) =>
    latestHorizon(time, nowMs, [
      { horizonMs: periodMs === 0 ? nowMs : sinceMs, limitedBy: 'start' },
      { horizonMs: restoredMs, limitedBy: 'start' },
      { horizonMs: underHold(time, nowMs) - periodMs, limitedBy: 'period' },
      ...(queue === undefined ? [] : [queue]),
    ])
}

export function reportTimeMs(context: LeaderContext): number {
  return Math.max(context.committedMs, Math.floor(context.env.clock.wallMs()))
}

/** The buckets with this name, or all for an empty one. By name, and then oldest first. */
export async function bucketReaches(context: LeaderContext, all: UndoQueues, wanted = ''): Promise<BucketReach[]> {
  const { queries, points } = context
  const existing = await queries.buckets(wanted, wanted === '' ? bucketsMax + 1 : 1)
  const periods = await readByBucket(queries, undoKeys.period, periodRecord)
  const queues = await all.read()
  const buckets = new Map(existing.map(({ name, record: { number, createdMs } }) => [number, { name, createdMs }]))
  for (const [number, queue] of queues) if (queue.objects > 0) buckets.set(number, queue)
  const horizonOf = horizonsAt(points, reportTimeMs(context))
  return [...buckets]
    .filter(([, { name }]) => name !== volumesBucket && (wanted === '' || name === wanted))
    .map(([number, { name, createdMs }]): BucketReach => {
      const queue = queues.get(number)
      const { removedMs = 0, objects = 0, bytes = 0 } = queue ?? {}
      const setting = settingOf(points.defaults(), name, periods.get(number) ?? noPeriod)
      return { name, number, createdMs, removedMs, objects, bytes, ...setting, ...horizonOf(setting, queue) }
    })
    .sort((a, b) => (a.name === b.name ? a.number - b.number : a.name < b.name ? -1 : 1))
}

export function undoStatus(
  context: LeaderContext,
  buckets: readonly BucketReach[],
): holdfast.v1.UndoStatus.$Properties {
  const { points } = context
  const existing = buckets.filter(({ name, removedMs }) => removedMs === 0 && takesDefault(name))
  const on = existing.filter(({ periodMs }) => periodMs > 0)
  const nowMs = reportTimeMs(context)
  const setting = settingOf(points.defaults(), '', noPeriod)
  const horizons = on.length > 0 || setting.periodMs === 0 ? on : [horizonsAt(points, nowMs)(setting)]
  const hasVolumes = (points.bucket(volumesBucket)?.objects ?? 0) > 0
  const volumes = context.version < expiringVersion ? 'old-cluster' : setting.periodMs > 0 ? 'on' : 'off'
  const sum = (field: 'objects' | 'bytes'): number =>
    buckets.reduce((total, bucket) => Math.min(total + bucket[field], Number.MAX_SAFE_INTEGER), 0)
  return {
    defaultPeriodMs: setting.periodMs,
    bucketsOn: on.length,
    bucketsOff: existing.length - on.length,
    ...(hasVolumes && { volumes }),
    objects: sum('objects'),
    bytes: sum('bytes'),
    ...latestHorizon(points.time(), nowMs, horizons.length === 0 ? [] : [...horizons, clusterUndoOf(points.records)]),
  }
}
