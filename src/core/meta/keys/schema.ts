/** The records and commands of the key ring and of a rotation of the master key. They exist from cluster version 4. */

import { utf8 } from '../../../base/bytes.ts'
import { bool, bytes, hex, list, struct, text, type TypeOf, uint } from '../../../base/schema.ts'

/** A nonce, a master key encrypted under its successor, and the tag. No key is ever encrypted under an older one. */
const wrapped = hex(60)

/** A field of the access record, from the first rotation on. Keys are named by their check values. */
export const ringRecord = struct({
  /** At most one: the key that the members are receiving. `wrapped` is the current key. */
  next: list(struct({ check: text, wrapped })),
  /** Earlier master keys that still decrypt, newest first. */
  older: list(struct({ check: text, wrapped })),
  /** Some records may still be encrypted under an older key. */
  isRewrapping: bool,
  /** When the current key took over. */
  switchedMs: uint,
  /** Keys that have left the ring, newest first. */
  retired: list(text),
})
export type RingRecord = TypeOf<typeof ringRecord>
export const emptyRing: RingRecord = { next: [], older: [], isRewrapping: false, switchedMs: 0, retired: [] }

export const rewrapKey: Uint8Array = utf8('6s')
/** The state key at which the scan continues, and the records that were rewrapped since the switch. */
export const rewrapRecord = struct({ cursor: bytes, rewrapped: uint })

/** The record at the state key `at` gets the sealed bytes `after`, if it still has `before`. */
const rewrap = struct({ at: bytes, before: bytes, after: bytes })
export type Rewrap = TypeOf<typeof rewrap>

/** `check` names the new key. Every command can be repeated. */
const named = { nowMs: uint, check: text }

export const ringCommands = {
  beginRotation: { tag: 440, body: struct({ ...named, from: text, wrapped }) },
  cancelRotation: { tag: 441, body: struct(named) },
  switchMasterKey: { tag: 442, body: struct(named) },
  /** An empty cursor leaves the stored one. */
  rewrapRecords: { tag: 443, body: struct({ ...named, rewraps: list(rewrap), cursor: bytes }) },
  /** The leader's scan has proved that no record uses an older key. */
  finishRewrap: { tag: 444, body: struct(named) },
  retireMasterKeys: { tag: 445, body: struct(named) },
}
