/** Names, states and limits of block volumes. */

import { StoreError } from './errors.ts'
import { quote } from './names.ts'

/** The cluster version that volumes need. */
export const volumesVersion = 3

/** From this cluster version on, a client stores why its requests fail or wait. */
export const obstaclesVersion = 7

/** The field of the user metadata that holds the JSON of a head or fence. */
export const recordField = 'volume'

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

/** Throws INVALID_ARGUMENT unless `name` is `VOLUME` or `VOLUME@SNAPSHOT`. */
export function checkVolumeName(name: string): void {
  const at = name.indexOf('@')
  checkNewVolumeName(at < 0 ? name : name.slice(0, at))
  if (at >= 0) checkNewVolumeName(name.slice(at + 1), 'snapshot')
}
