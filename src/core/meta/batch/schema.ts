/** Batches of commands, from cluster version 4. */

import { utf8 } from '../../../base/bytes.ts'
import { bytes, hex, list, struct, uint } from '../../../base/schema.ts'
import { optional } from '../schema/bucket-settings.ts'

/** How many batches were applied, as a `uint`. */
export const batchRevisionKey: Uint8Array = utf8('8')

/** The digests of the files that servers applied at their start, newest first. */
export const startFilesKey: Uint8Array = utf8('8f')
export const startFilesRecord = list(hex(16))

export const batchCommands = {
  /** Applies all encoded commands or none, if `revision` is the current one. */
  batch: {
    tag: 460,
    body: struct({ nowMs: uint, revision: uint, commands: list(bytes), startFile: optional(hex(16)) }),
  },
}
