/**
 * The generated messages, as values and as types. The type `v1.PutBegin` is a decoded message, with defaults for unset
 * fields. `v1.PutBegin.$Properties` is what may be sent. Decoded `bytes` fields are views on the receive buffer: copy
 * them before keeping them, or a small field retains a whole frame.
 */

import './setup.ts'
import { cacheDiskAddresses } from './disk-addresses.ts'
import { holdfast } from './gen/holdfast.js'

cacheDiskAddresses(holdfast.v1.DiskAddress)

export const v1: typeof holdfast.v1 = holdfast.v1
export type { holdfast } from './gen/holdfast.js'
