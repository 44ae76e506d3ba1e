/** The disks that must still remove erased data from their files, from cluster version 7 (docs/design/undo.md#wiping). */

import { utf8 } from '../../../base/bytes.ts'
import { list, struct, type TypeOf, uint } from '../../../base/schema.ts'

export const wipesKey: Uint8Array = utf8('~w')

/** Data that went to the trash at this time is past every grace period, and older than every backup. */
export const erasedMs = 1

/** Data that was deleted up to `untilMs` still has a claim. Nothing shows whether it had an erased name. */
const earlierData = struct({ untilMs: uint, dueMs: uint })

export const wipesRecord = struct({
  /** The Raft index of the latest request. */
  request: uint,
  /** Each with the deadline of the oldest request that it has not served. */
  disks: list(struct({ disk: uint, dueMs: uint })),
  /** Oldest first. Each becomes a request when its data has left the trash. */
  earlier: list(earlierData),
})
export type WipesRecord = TypeOf<typeof wipesRecord>
export const noWipes: WipesRecord = { request: 0, disks: [], earlier: [] }

const requestBody = struct({
  nowMs: uint,
  disks: list(uint),
  dueMs: uint,
  /** At most one entry to add. */
  earlier: list(earlierData),
  /** The entries up to this time end. */
  releasedMs: uint,
})
/** `dueMs` applies if a later request has come. */
const wipedBody = struct({ nowMs: uint, disk: uint, request: uint, dueMs: uint })

export const wipeCommands = {
  requestWipe: { tag: 1520, body: requestBody },
  noteWiped: { tag: 1521, body: wipedBody },
}
