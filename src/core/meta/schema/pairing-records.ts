/**
 * The key, the record and the commands of a bucket's pairing (cluster version 3).
 *
 * | key | value |
 * | --- | --- |
 * | `Y`, bucket number u32 | the clock of a bucket that was ever paired, and its pairing |
 * | `F`, 254, bucket number u32 | the latest delivery report (cluster version 4) |
 */

import { allocateBytes, putU32 } from '../../../base/bytes.ts'
import { bool, list, oneOf, struct, text, trailing, type TypeOf, uint, union } from '../../../base/schema.ts'
import { bucketRoles } from '../../../model/replication/pairing.ts'
import { storedAttributes, versionImport } from './attributes.ts'
import { hexId } from './records.ts'

const role = oneOf(bucketRoles)
const terms = { id: hexId, side: uint, role, prefix: text, twoWay: bool, peer: text }

export const storedPairing = struct({
  ...terms,
  failovers: uint,
  completeToMs: uint,
  /** One or none. */
  promotion: list(struct({ atMs: uint, completeToMs: uint, cursor: text, forced: bool })),
  /** The highest generation of a job's lease that the bucket has seen. */
  generation: uint,
  /** The open import session, or none. Its epoch is the Raft index at which it was opened. */
  session: list(struct({ epoch: uint, incarnation: uint, isStranded: bool })),
})
export type StoredPairing = TypeOf<typeof storedPairing>

const clock = struct({
  /** The side of the latest pairing. */
  side: uint,
  /** The highest sequence that the bucket has issued or imported. 0: it was never paired. */
  last: uint,
  /** The Raft index of the entry that issued `last`. 0 if `last` was imported. */
  issuedAt: uint,
  /** The cluster incarnation in which `last` was issued. */
  incarnation: uint,
})

/** If absent, `neverPaired` applies. */
export const pairingRecord = trailing(clock, {
  pairing: storedPairing,
  /** As in `Pairing`. This and the rest exist since cluster version 4. */
  expiredTo: uint,
  /** The bucket has imported a foreign version id that has the form of its own ids. */
  hasAmbiguousIds: bool,
})
export type PairingRecord = TypeOf<typeof pairingRecord>
export const neverPaired: PairingRecord = { side: 0, last: 0, issuedAt: 0, incarnation: 0 }

/** Every put builds this key. */
export function pairingKey(bucket: number): Uint8Array {
  const key = allocateBytes(5)
  key[0] = 0x59
  putU32(key, 1, bucket)
  return key
}

const report = { cursor: text, parked: list(uint) }
export const deliveryRecord = struct({ ...report, atMs: uint })

export function deliveryKey(bucket: number): Uint8Array {
  const key = Uint8Array.of(0x46, 254, 0, 0, 0, 0)
  putU32(key, 2, bucket)
  return key
}

/** `id` names the pairing. An empty one, for `unpair`, means any. */
const pairingChange = union({
  pair: { tag: 1, body: struct(terms) },
  unpair: { tag: 2, body: struct({ id: text }) },
  promote: { tag: 3, body: struct({ id: hexId, forced: bool }) },
  setRole: { tag: 4, body: struct({ id: hexId, role, failovers: uint, generation: uint }) },
  open: { tag: 5, body: struct({ id: hexId, generation: uint, isStranded: bool }) },
  reportComplete: { tag: 6, body: struct({ epoch: uint, completeToMs: uint }) },
  /** Since cluster version 4. */
  reportDelivered: { tag: 7, body: struct({ id: hexId, generation: uint, ...report }) },
})
export type PairingChange = TypeOf<typeof pairingChange>

export const importKinds = ['marker', 'update', 'remove'] as const

/** A version with content is imported by `commitObjects` or `completeUpload`. */
export const pairingCommands = {
  changePairing: { tag: 132, body: struct({ nowMs: uint, bucket: text, change: pairingChange }) },
  importChange: {
    tag: 131,
    body: struct({
      nowMs: uint,
      commitId: hexId,
      bucket: text,
      key: text,
      of: oneOf(importKinds),
      imported: versionImport,
      attributes: storedAttributes,
    }),
  },
}
