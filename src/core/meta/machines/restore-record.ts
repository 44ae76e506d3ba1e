/** What the last restore tells the other machines. It is written offline, from cluster version 5. */

import { utf8 } from '../../../base/bytes.ts'
import { struct, uint } from '../../../base/schema.ts'

export const restoreKey: Uint8Array = utf8('1c')

export const restoreRecord = struct({
  /** The last cluster incarnation whose source an operator has named, or 0. All earlier incarnations are given up. */
  chosenIncarnation: uint,
  /** How far the restored history reached. */
  sourceIncarnation: uint,
  sourceIndex: uint,
})
