/**
 * The format of a journal file (docs/formats/backup.md): a head, and then committed Raft entries. A checkpoint after each
 * batch of entries describes the state that they give. The frames are those of a backup.
 */

import { utf8 } from '../../base/bytes.ts'
import { bytes, list, oneOf, type Schema, struct, type TypeOf, uint } from '../../base/schema.ts'
import { type Entry, entryTypes } from '../raft/types.ts'
import { hexId } from '../meta/schema/records.ts'

export const journalMagic: Uint8Array = utf8('HFJOURN1')
/** `stop` ends the file of a server that stopped in good order. */
export const journalKinds = { head: 0, entries: 1, checkpoint: 2, stop: 3 } as const

/** The state after the entry at `index`. It is also a `Mark`. */
export const checkpointRecord = struct({
  leadership: hexId,
  index: uint,
  term: uint,
  digest: uint,
  /** The committed cluster time. */
  timeMs: uint,
  /** The cluster incarnation and the cluster version. */
  incarnation: uint,
  version: uint,
  /** The encoded Raft configuration in force, and the index of its entry. */
  configIndex: uint,
  config: bytes,
})
export type JournalCheckpoint = TypeOf<typeof checkpointRecord>

export const journalHeadRecord = struct({ clusterId: hexId, start: checkpointRecord })

export const journalEntries: Schema<readonly Entry[]> = list(
  struct({ index: uint, term: uint, type: oneOf(entryTypes), payload: bytes }),
)

/** A reader holds one batch in memory, so a writer starts a new journal before it would exceed this. */
export const batchBytesMax: number = 64 * 1024 * 1024

/** Consecutive entries, and the states before and after them. */
export interface JournalBatch {
  readonly start: JournalCheckpoint
  readonly entries: readonly Entry[]
  readonly end: JournalCheckpoint
}
