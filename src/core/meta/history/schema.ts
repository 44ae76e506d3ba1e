/** The records and commands by which the state knows its own history (docs/RULES.md, history rules). From cluster version 5. */

import { utf8 } from '../../../base/bytes.ts'
import { list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { evidenceKinds } from '../../../model/history/evidence.ts'
import { hexId } from '../schema/records.ts'

export const historyKeys = {
  /** The id of the newest leadership. */
  newest: (): Uint8Array => utf8('Cn'),
  /** The last index of a leadership that has ended. */
  end: (leadership: string): Uint8Array => utf8(`Ce${leadership}`),
  /** The leases to skip before the next one is granted. */
  skip: (): Uint8Array => utf8('Cs'),
  hold: (): Uint8Array => utf8('Ch'),
  other: (history: string): Uint8Array => utf8(`Co${history}`),
} as const

const evidence = struct({
  kind: oneOf(evidenceKinds),
  machine: text,
  place: text,
  timeMs: uint,
  index: uint,
  dataDirectory: text,
})

/** The hold in which another history was reported, and how far it reached. That much is given up once the hold has ended. */
export const otherRecord = struct({ hold: uint, index: uint })

export const holdRecord = struct({
  /** Rises when an operator ends a hold that had evidence. */
  number: uint,
  evidence: list(evidence),
})
export type HoldRecord = TypeOf<typeof holdRecord>

export const historyCommands = {
  beginLeadership: { tag: 500, body: struct({ nowMs: uint, id: hexId }) },
  /** Holds deletes. `history` is the leadership of a mark, or another name for evidence without one. */
  noteOtherHistory: { tag: 501, body: struct({ nowMs: uint, history: text, evidence }) },
}
