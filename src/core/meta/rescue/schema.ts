/** The results of the rehearsals of export, from cluster version 6. The leader replaces the whole record. */

import { utf8 } from '../../../base/bytes.ts'
import { list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { rescueOutcomes } from '../../../model/rescue/rescue.ts'
import { backupDate } from '../schema/backup-claims.ts'
import { optional } from '../schema/bucket-settings.ts'

export const rescueKey: Uint8Array = utf8('~x')

const run = struct({
  machine: text,
  number: uint,
  date: backupDate,
  outcome: oneOf(rescueOutcomes),
  cause: text,
  /** The machine's rehearsals in a row that did not pass. */
  failures: uint,
  proof: optional(struct({ objects: uint, heldObjects: uint, readBytes: uint, metadataMs: uint, filesMs: uint })),
})
export type RescueRunRecord = TypeOf<typeof run>

/** The record of an earlier cluster incarnation is void. */
export const rescueRecord = struct({
  incarnation: uint,
  /** When a member first asked for its turn. */
  since: backupDate,
  proven: optional(run),
  /** The last of each member, newest first. */
  runs: list(run),
})
export type RescueRecord = TypeOf<typeof rescueRecord>

export const rescueCommands = {
  setRescue: { tag: 1040, body: struct({ nowMs: uint, record: rescueRecord }) },
}
