/**
 * The keys, records and commands of jobs (cluster version 3). A job is four records, so that a renewal of its lease or
 * a new cursor does not rewrite its settings.
 */

import { concatBytes, putU64, utf8 } from '../../../base/bytes.ts'
import { bool, bytes, list, oneOf, struct, text, trailing, type TypeOf, uint } from '../../../base/schema.ts'
import { flowDirections, flowPhases, jobKinds, noteKinds } from '../../../model/replication/jobs.ts'

function numbered(start: string, number: number): Uint8Array {
  const key = concatBytes([utf8(start), new Uint8Array(8)])
  putU64(key, start.length, number)
  return key
}

export const jobKeys = {
  table: (): Uint8Array => utf8('J'),
  settings: (job: number): Uint8Array => numbered('Jd', job),
  progress: (job: number): Uint8Array => numbered('Jp', job),
  state: (job: number): Uint8Array => numbered('Js', job),
  lease: (job: number): Uint8Array => numbered('Jl', job),
  /** Sorts before every note of the set. */
  noteSet: (set: number): Uint8Array => numbered('z', set),
  /** No key has a NUL, so notes sort as their keys do. */
  note: (set: number, { key, versionId }: NotePlace): Uint8Array =>
    concatBytes([numbered('z', set), utf8(`${key}\0${versionId}`)]),
} as const

const notePlace = { key: text, versionId: text }
export interface NotePlace {
  readonly key: string
  readonly versionId: string
}

/** A key may start with U+FEFF, which the default decoder would drop. */
const keyDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export function notePlaceOf(stored: Uint8Array): NotePlace {
  const [key = '', versionId = ''] = keyDecoder.decode(stored.subarray(9)).split('\0')
  return { key, versionId }
}

const jobName = { of: oneOf(jobKinds), name: text }

export const jobTableRecord = struct({
  /** The Raft index of the last change by an operator. */
  revision: uint,
  /** In the order of their creation. A job's number is the Raft index of its creation. */
  jobs: list(struct({ ...jobName, number: uint })),
  nextNoteSet: uint,
  /** Sets of notes that no job refers to. The leader removes their notes in batches. */
  droppedNoteSets: list(uint),
})
export type JobTable = TypeOf<typeof jobTableRecord>

/** `sealed`: the nonce, the cipher text and the tag. Both fields are empty for no secret. */
const jobSecret = struct({ sealed: bytes, masterKeyCheck: text })
export type JobSecret = TypeOf<typeof jobSecret>

export const jobSettingsRecord = struct({
  ...jobName,
  bucket: text,
  target: text,
  createdMs: uint,
  spec: text,
  paused: bool,
  revision: uint,
  secret: jobSecret,
})
export type JobSettings = TypeOf<typeof jobSettingsRecord>

const flow = struct({
  direction: oneOf(flowDirections),
  phase: oneOf(flowPhases),
  cursor: text,
  completeToMs: uint,
  copyObjects: uint,
  copyBytes: uint,
  feedChanges: uint,
  feedBytes: uint,
  error: text,
})

const noteTotals = struct({ set: uint, count: uint, bytes: uint, dropped: uint })
export type NoteTotals = TypeOf<typeof noteTotals>

export const jobProgressRecord = struct({
  flows: list(flow),
  notes: struct({ parked: noteTotals, conflict: noteTotals, stranded: noteTotals }),
})
export type JobProgress = TypeOf<typeof jobProgressRecord>

export const jobStateRecord = struct({ state: text })

export const jobLeaseRecord = struct({
  /** Empty before the first grant and after a release. */
  holder: text,
  /** The Raft index of the grant. */
  generation: uint,
  /** The cluster's incarnation at the grant. A recovery ends the lease, because a later grant may be lost. */
  incarnation: uint,
  /** The time of the last grant, save or release. Before the first grant, that of the job's creation. */
  renewedMs: uint,
})
export type JobLeaseRecord = TypeOf<typeof jobLeaseRecord>

const noteFields = { bytes: uint, timeMs: uint, reason: text, data: text }
export const jobNoteRecord = struct(noteFields)

const now = { nowMs: uint }
const noteName = { kind: oneOf(noteKinds), ...notePlace }

/** A list that is not named in the plural is an optional value. */
export const jobCommands = {
  createJob: {
    tag: 150,
    body: struct({
      ...now,
      ...jobName,
      bucket: text,
      target: text,
      spec: text,
      state: text,
      flows: list(flow),
      secret: jobSecret,
    }),
  },
  changeJob: {
    tag: 151,
    // `target` exists since cluster version 7.
    body: trailing(
      struct({
        ...now,
        ...jobName,
        ifRevision: list(uint),
        spec: list(text),
        paused: list(bool),
        secret: list(jobSecret),
        clear: list(oneOf(noteKinds)),
      }),
      { target: text },
    ),
  },
  removeJob: { tag: 152, body: struct({ ...now, ...jobName }) },
  acquireJob: { tag: 153, body: struct({ ...now, ...jobName, holder: text }) },
  saveJob: {
    tag: 154,
    body: struct({
      ...now,
      number: uint,
      generation: uint,
      state: list(text),
      flowList: list(list(flow)),
      addNotes: list(struct({ ...noteName, ...noteFields })),
      removeNotes: list(struct(noteName)),
    }),
  },
  releaseJob: { tag: 155, body: struct({ ...now, number: uint, generation: uint }) },
  /** Removes notes of a dropped set. `isLast`: the set has no others. */
  sweepJobNotes: { tag: 156, body: struct({ ...now, set: uint, notes: list(struct(notePlace)), isLast: bool }) },
}
