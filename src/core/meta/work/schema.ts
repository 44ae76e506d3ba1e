/** The records that let a new leader continue long work, and their commands. They exist from cluster version 5. */

import { utf8 } from '../../../base/bytes.ts'
import { bool, bytes, list, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { optional } from '../schema/bucket-settings.ts'

export const workVersion = 5

export const workKeys = {
  lifecycle: (bucket: string): Uint8Array => utf8(`&l${bucket}`),
  rewrap: (): Uint8Array => utf8('&r'),
  totals: (): Uint8Array => utf8('&t'),
}

/** `part`: current versions, older versions or uploads. `prefix`: the position among the prefixes of the rules. */
const lifecycleCursor = struct({ part: uint, prefix: uint, from: bytes })
export type LifecycleCursor = TypeOf<typeof lifecycleCursor>

/** The latest pass of a bucket's lifecycle rules. */
export const lifecyclePassRecord = struct({
  rulesIndex: uint,
  /** The midnight before the pass began, in confirmed time. */
  midnightMs: uint,
  /** Absent once the pass has ended. */
  cursor: optional(lifecycleCursor),
  records: uint,
  /** Versions that are due and wait for replication. */
  owed: uint,
  /** The bucket's role in its pairing, or empty. It decides whether the rules run. */
  role: text,
})
export type LifecyclePass = TypeOf<typeof lifecyclePassRecord>

/** The latest pass of the rotation to the key `check`. Its cursor is in keys/schema.ts. */
export const rewrapPassRecord = struct({
  check: text,
  number: uint,
  records: uint,
  /** A version under an older key was written during the pass, so it may have moved behind the cursor. */
  mayHaveMissed: bool,
})

/** The whole amount of each drain and first copy. Their other records only say what is left. */
export const workTotalsRecord = list(struct({ id: text, total: uint }))

export const workCommands = {
  /** Ignored unless the bucket still has the rules of the pass. */
  saveLifecyclePass: { tag: 750, body: struct({ nowMs: uint, bucket: text, pass: lifecyclePassRecord }) },
  /** A higher number than the stored one begins a pass, and resets the cursor. */
  saveRewrapPass: { tag: 751, body: struct({ nowMs: uint, check: text, number: uint, records: uint }) },
  saveWorkTotals: { tag: 752, body: struct({ nowMs: uint, totals: workTotalsRecord }) },
}
