/** The record and the commands of live drills. They exist from cluster version 5. */

import { utf8 } from '../../../base/bytes.ts'
import { bool, list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { drillResults } from '../../../model/drills/live.ts'
import { optional } from '../schema/bucket-settings.ts'

export const drillsKey: Uint8Array = utf8('1D')

const drill = { id: text, scenario: text, startedMs: uint }
const endedDrill = struct({ ...drill, passed: bool })

export const drillsRecord = struct({
  running: optional(struct(drill)),
  /** The last one that ran to its end. */
  last: optional(endedDrill),
  /** Those since then, which may have left their buckets behind. */
  abortedIds: list(text),
})
export type DrillsRecord = TypeOf<typeof drillsRecord>

/** From cluster version 6. */
export const latestDrillsKey: Uint8Array = utf8('~d')

/** The last drill of each scenario that ran to its end, newest first. */
export const latestDrillsRecord = list(endedDrill)
export type LatestDrills = TypeOf<typeof latestDrillsRecord>

export const drillCommands = {
  /** Refused while another drill runs. */
  beginDrill: { tag: 580, body: struct({ nowMs: uint, id: text, scenario: text }) },
  /** Ignored unless that drill runs. */
  endDrill: { tag: 581, body: struct({ nowMs: uint, id: text, result: oneOf(drillResults) }) },
}
