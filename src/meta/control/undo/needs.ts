/** The space that undo is asked for. */

import type { DiskNumber } from '../../../model/ids.ts'

export interface Need {
  bytes: number
  /** Nothing waits for the space, so no larger object is given up for it. */
  readonly canWait?: boolean
}

/** The bytes to free. The disks of one filesystem share an object. */
export type Needs = ReadonlyMap<DiskNumber, Need>
