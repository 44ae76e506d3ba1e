/** The commands that name and drain one disk. From cluster version 5. */

import { list, struct, text, uint } from '../../../base/schema.ts'
import { diskDrain } from '../schema/records.ts'

export const diskCommands = {
  labelDisk: { tag: 590, body: struct({ nowMs: uint, disk: uint, path: text, serial: text }) },
  /** An empty list ends the drain. */
  drainDisk: { tag: 591, body: struct({ nowMs: uint, disk: uint, drain: list(diskDrain) }) },
}
