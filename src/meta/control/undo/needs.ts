/** The space that undo is asked for. */

import type { DiskNumber } from '../../../model/ids.ts'
import type { Footprint } from '../space/footprint.ts'

export interface Need {
  bytes: number
  /** Nothing waits for the space, so no larger object is given up for it. */
  readonly canWait?: boolean
}

/** The bytes to free. The disks of one filesystem share an object. */
export type Needs = ReadonlyMap<DiskNumber, Need>

/** True if the data helps, but only needs that can wait until they have grown to its size. */
export function isTooLarge(freed: Footprint, needs: Needs): boolean {
  const helped = new Map<Need, number>()
  for (const [disk, bytes] of freed) {
    const need = needs.get(disk)
    if (need !== undefined && need.bytes > 0) helped.set(need, (helped.get(need) ?? 0) + Math.floor(bytes))
  }
  return helped.size > 0 && [...helped].every(([need, bytes]) => need.canWait === true && need.bytes < bytes)
}
