/** Stores the schedule of a volume, and takes its snapshots: one in each interval, counted from 1970 by the cluster's time. */

import { StoreError } from '../../../model/errors.ts'
import type { SnapshotSchedule } from '../../../model/volumes.ts'
import type { VolumeEntry } from '../../api/volume-types.ts'
import type { EngineEnv } from '../engine/state.ts'
import { changeHead, checkReady, entryOf, readRecords } from '../heads.ts'
import { findEntries } from '../unreadable.ts'
import { askCluster, expiringNames, requireExpiring, takeExpiring } from './expiring.ts'

export async function setSchedule(
  env: EngineEnv,
  name: string,
  wanted: SnapshotSchedule | null,
  signal: AbortSignal,
): Promise<VolumeEntry> {
  if (wanted !== null) await requireExpiring(env, 'a schedule', signal)
  await readRecords(env, name, signal)
  const timeMs = wanted === null ? 0 : (await askCluster(env, name, signal)).timeMs
  const records = await changeHead(env, name, signal, (now) => {
    checkReady(now)
    const { readOnly, schedule } = now.head
    if (readOnly) throw new StoreError('INVALID_ARGUMENT', `${name} is a snapshot: name a volume`)
    const sinceMs = wanted?.everyMs === schedule?.everyMs ? (schedule?.sinceMs ?? timeMs) : timeMs
    return { schedule: wanted === null ? undefined : { everyMs: wanted.everyMs, keepMs: wanted.keepMs, sinceMs } }
  })
  return entryOf(records)
}

export async function takeScheduled(
  env: EngineEnv,
  name: string,
  signal: AbortSignal,
): Promise<VolumeEntry | undefined> {
  const records = await readRecords(env, name, signal)
  const { schedule, state, readOnly } = records.head
  if (!schedule || state !== 'ready' || readOnly) return undefined
  const { timeMs } = await askCluster(env, name, signal)
  const intervalOf = (ms: number): number => Math.floor(ms / schedule.everyMs)
  // Only this interval counts, because a wrong clock may have left snapshots with later times.
  const current = (await expiringNames(env, name, 'auto', signal))
    .filter((one) => intervalOf(one.timeMs) === intervalOf(timeMs))
    .map((one) => one.name)
  if ((await findEntries(env, current, signal)).some((one) => one.state === 'ready')) return undefined
  return entryOf(await takeExpiring(env, records, { kind: 'auto', timeMs, keepMs: schedule.keepMs }, signal))
}
