/**
 * Plans a volume. Its steps are commits of the client, which the batch cannot hold. So they run after all checks and before
 * the batch, and a repeat finishes them. No step replaces the content of a volume.
 */

import { showBytes } from '../../../model/disks/space.ts'
import type { SnapshotSchedule } from '../../../model/volumes.ts'
import type { VolumeEntry, Volumes } from '../../api/volume-types.ts'
import type { Observed } from '../observe.ts'
import type { WantedVolume } from '../read/volumes.ts'
import { type Plan, timeText } from './plan.ts'

function textOf(schedule: SnapshotSchedule | null | undefined): object | null | undefined {
  return schedule && { every: timeText(schedule.everyMs), keep: timeText(schedule.keepMs) }
}

function sourceOf({ field, from }: WantedVolume, { volumes }: Observed): VolumeEntry | undefined {
  if (from === undefined) return undefined
  const source = volumes.get(from)
  return source?.state === 'ready' ? source : field.near('from').fail(`snapshot ${from} does not exist`, 'NOT_FOUND')
}

export function planVolume(plan: Plan, wanted: WantedVolume, observed: Observed): void {
  const { name, field, size, from, schedule } = wanted
  const step = (run: (volumes: Volumes, limits: { signal: AbortSignal }) => Promise<unknown>): void =>
    plan.test(field, async ({ volumes, mayWrite, signal }) => void (mayWrite && (await run(volumes, { signal }))))
  const stored = observed.volumes.get(name)
  const found = from !== undefined && stored?.rollingBackTo === from ? undefined : stored
  if (found !== undefined && found.state !== 'ready')
    field.fail(`volume ${name} is in the state ${found.state}: see "holdfast volume info ${name}"`, 'CONDITION_FAILED')
  const differs = plan.change(found ? 'update' : 'create', 'volume', name)
  const source = found ? undefined : sourceOf(wanted, observed)
  const isOwn = source?.name.startsWith(`${name}@`) === true
  const sizeBefore = (found ?? source)?.size
  if (source !== undefined) {
    differs('from', null, source.name)
    step((volumes, limits) =>
      isOwn ? volumes.rollback(source.name, limits) : volumes.clone(source.name, name, limits),
    )
  } else if (found === undefined) {
    const bytes = size ?? field.fail(`volume ${name} does not exist: give its size`, 'NOT_FOUND')
    const kept = observed.removedVolumes.get(name)
    if (kept !== undefined)
      plan.warn(field, [`volume ${name} is created empty, and undo keeps the removed one as ${kept}`])
    step((volumes, limits) => volumes.create(name, { ...limits, size: bytes }))
  }
  if (size !== undefined && size < (sizeBefore ?? 0))
    field.near('size').fail(`volume ${name} has ${showBytes(sizeBefore ?? 0)} and cannot shrink`)
  if (differs('size', sizeBefore, size) && size !== undefined && sizeBefore !== undefined)
    step((volumes, limits) => volumes.resize(name, size, limits))
  // A volume that returns brings its schedule along.
  if (schedule === undefined || !(differs('schedule', textOf(found?.schedule), textOf(schedule)) || isOwn)) return
  if (found?.schedule && (schedule?.keepMs ?? 0) < found.schedule.keepMs)
    plan.warn(field, [
      `volume ${name} ${schedule ? 'keeps new snapshots for a shorter time' : 'gets no more snapshots'}`,
    ])
  step((volumes, limits) => volumes.schedule(name, schedule, limits))
}
