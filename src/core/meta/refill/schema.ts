/** The state and the command of a restore from an archive. They exist from cluster version 5. */

import { utf8 } from '../../../base/bytes.ts'
import { list, struct, uint } from '../../../base/schema.ts'

export const refillVersion = 5
/** The most chunks of one call. */
export const refillBatchMax = 256

export const refillTotalsKey: Uint8Array = utf8('1F')
/** Counts the chunks with `awaitsRefill`, and exists while there are any. `totalBytes` is the first value of `bytes`. */
export const refillTotalsRecord = struct({ chunks: uint, bytes: uint, totalBytes: uint })

export const refillCommands = {
  /** The archive cannot supply these chunks. Those that await refill become lost. */
  abandonRefill: { tag: 870, body: struct({ nowMs: uint, chunks: list(uint) }) },
}
