/** The state of a restore from an archive. It exists from cluster version 5. */

import { utf8 } from '../../../base/bytes.ts'
import { struct, uint } from '../../../base/schema.ts'

export const refillTotalsKey: Uint8Array = utf8('1F')
/** Counts the chunks with `awaitsRefill`, and exists while there are any. `totalBytes` is the first value of `bytes`. */
export const refillTotalsRecord = struct({ chunks: uint, bytes: uint, totalBytes: uint })
