/**
 * A witness stores a receipt instead of each command: its type, payload length and checksum (docs/RULES.md, rule 8).
 * Index and term are kept, so the witness votes normally and its log can be compared with the committed one. Raft's own
 * entries are stored in full.
 */

import { crc32c } from '../../../base/crc32c.ts'
import { decode, encode, oneOf, struct, type TypeOf, uint } from '../../../base/schema.ts'
import { type Entry, entryTypes } from '../types.ts'

const receipt = struct({ type: oneOf(entryTypes), length: uint, crc: uint })
export type Receipt = TypeOf<typeof receipt>

/** `entry` as a witness holds it. */
export function receiptOf(entry: Entry): Entry {
  if (entry.type !== 'command') return entry
  const { type, payload } = entry
  const bytes = encode(receipt, { type, length: payload.length, crc: crc32c(payload) })
  return { ...entry, type: 'receipt', payload: bytes }
}

/** Throws SchemaError. */
export function decodeReceipt(payload: Uint8Array): Receipt {
  return decode(receipt, payload)
}
