/** How the free space of each machine has changed, for the forecast. From cluster version 5. */

import { list, struct, text, uint } from '../../../base/schema.ts'

/** It has no date, so a wrong clock cannot change it. At most one of the two counts is above 0. */
const period = struct({ spanMs: uint, takenBytes: uint, freedBytes: uint })
const pools = list(struct({ key: text, periods: list(period) }))

export const spaceHistoryRecord = struct({ pools })

export const spaceHistoryCommands = {
  setSpaceHistory: { tag: 830, body: struct({ nowMs: uint, pools }) },
}
