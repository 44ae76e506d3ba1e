/** Batches of commands, from cluster version 4. */

import { utf8 } from '../../../base/bytes.ts'
import { bytes, list, struct, uint } from '../../../base/schema.ts'

/** How many batches were applied, as a `uint`. */
export const batchRevisionKey: Uint8Array = utf8('8')

export const batchCommands = {
  /** Applies all encoded commands or none, if `revision` is the current one. */
  batch: { tag: 460, body: struct({ nowMs: uint, revision: uint, commands: list(bytes) }) },
}
