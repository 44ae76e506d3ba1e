/** Reads a volume of the file. */

import type { Field } from '../../../model/document-field.ts'
import {
  checkNewVolumeName,
  checkSchedule,
  checkVolumeName,
  type SnapshotSchedule,
  volumeLimits,
} from '../../../model/volumes.ts'
import { bytesOf, durationOf, membersOf, type Named, required, unlessOff } from './values.ts'

export interface WantedVolume extends Named {
  readonly size: number | undefined
  /** The snapshot that a missing volume is made from. */
  readonly from: string | undefined
  readonly schedule: SnapshotSchedule | null | undefined
}

function readSchedule(field: Field): SnapshotSchedule {
  field.members(['every', 'keep'])
  const schedule = { everyMs: durationOf(required(field, 'every')), keepMs: durationOf(required(field, 'keep')) }
  field.check(() => checkSchedule(schedule))
  return schedule
}

export function readVolume(name: string, field: Field): WantedVolume {
  field.check(() => checkNewVolumeName(name))
  const given = membersOf(field, ['size', 'from', 'schedule'])
  const [size, from] = [given.size && bytesOf(given.size), given.from?.text()]
  if ((size ?? 0) > volumeLimits.sizeMax) given.size?.fail('a volume has at most 64TiB')
  if (from !== undefined) given.from?.check(() => checkVolumeName(from))
  if (from?.includes('@') === false) given.from?.fail('name a snapshot: write VOLUME@SNAPSHOT')
  return { name, field, size, from, schedule: unlessOff(given.schedule, readSchedule) }
}
