/** Names, states and limits of block volumes. */

import { StoreError } from './errors.ts'
import { quote } from './names.ts'

/** The cluster version that volumes need. */
export const volumesVersion = 3

/** From this cluster version on, a client stores why its requests fail or wait. */
export const obstaclesVersion = 7

/** The field of the user metadata that holds the JSON of a head or fence. */
export const recordField = 'volume'

/** The cluster version that expiring snapshots need, and with them rollback and schedules. */
export const expiringVersion = 7

/** The states that are stored. */
export const volumeStates = ['creating', 'ready', 'deleting'] as const
export type VolumeState = (typeof volumeStates)[number] | 'unreadable'

export const attachModes = ['write-back', 'write-through', 'read-only'] as const
export type AttachMode = (typeof attachModes)[number]

export const volumeLimits = {
  /** An attached client keeps a record for each layer, and lists them all when it attaches. */
  sizeMax: 64 * 2 ** 40,
  /** One read or write. It is the largest request that NBD clients send by default. */
  requestBytesMax: 32 * 2 ** 20,
  /** The description that a client gives of itself. */
  clientCharsMax: 200,
} as const

const namePart = /^[A-Za-z0-9][\w.-]{0,62}$/

/** Throws INVALID_ARGUMENT unless `name` can name a new volume, or the part of a snapshot's name after the `@`. */
export function checkNewVolumeName(name: string, what = 'volume'): void {
  if (namePart.test(name)) return
  const rule = 'use 1 to 63 of A-Z, a-z, 0-9, ".", "_" and "-", starting with a letter or digit'
  throw new StoreError('INVALID_ARGUMENT', `${what} name ${quote(name)} is not valid: ${rule}`)
}

/** What made an expiring snapshot: a removal, a rollback or a schedule. */
export const expiringKinds = ['removed', 'before', 'auto'] as const
export type ExpiringKind = (typeof expiringKinds)[number]

export interface ExpiringName {
  readonly volume: string
  readonly kind: ExpiringKind
  /** Such as `2030-01-31T12:00:00Z`. */
  readonly time: string
}

/** The colons keep these names apart from all that a user can give. */
const expiringPattern = /^([A-Za-z0-9][\w.-]{0,62})@(removed|before|auto)-(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)$/

export function expiringName({ volume, kind, time }: ExpiringName): string {
  return `${volume}@${kind}-${time}`
}

/** Undefined for any other name. */
export function parseExpiringName(name: string): ExpiringName | undefined {
  const [, volume, kind, time = ''] = expiringPattern.exec(name) ?? []
  return volume === undefined ? undefined : { volume, kind: kind as ExpiringKind, time }
}

export interface SnapshotSchedule {
  /** At least a minute. */
  readonly everyMs: number
  /** From `everyMs` to 200 times that. */
  readonly keepMs: number
}

/** Each snapshot has a record for every object of its volume. */
const scheduleLimits = { everyMsMin: 60_000, snapshotsMax: 200, keepMsMax: 3650 * 86_400_000 } as const

/** Throws INVALID_ARGUMENT. */
export function checkSchedule({ everyMs, keepMs }: SnapshotSchedule): void {
  const { everyMsMin, snapshotsMax, keepMsMax } = scheduleLimits
  const refuse = (rule: string): never => {
    throw new StoreError('INVALID_ARGUMENT', `the schedule is not valid: ${rule}`)
  }
  if (!Number.isSafeInteger(everyMs) || everyMs < everyMsMin) refuse('take a snapshot at most once a minute')
  if (!Number.isSafeInteger(keepMs) || keepMs < everyMs || keepMs > keepMsMax)
    refuse('keep the snapshots for at least their interval, and at most ten years')
  if (keepMs > snapshotsMax * everyMs)
    refuse(`it keeps ${Math.ceil(keepMs / everyMs)} snapshots, and the limit is ${snapshotsMax}`)
}

/** Throws INVALID_ARGUMENT unless `name` is `VOLUME` or `VOLUME@SNAPSHOT`. */
export function checkVolumeName(name: string): void {
  if (parseExpiringName(name) !== undefined) return
  const at = name.indexOf('@')
  checkNewVolumeName(at < 0 ? name : name.slice(0, at))
  if (at >= 0) checkNewVolumeName(name.slice(at + 1), 'snapshot')
}
