/** The buffers for whole chunks. A fresh one costs a page fault for each 4 KiB, which takes longer than the read. */

import { limits } from '../model/limits.ts'
import { BytePool } from '../wire/byte-pool.ts'

/** A parity chunk is a little longer than its data members. */
export const chunkMemory: BytePool = new BytePool(64 * 2 ** 20, 2 * limits.chunkBytesMax)
