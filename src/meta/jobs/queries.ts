/** Scans the notes of jobs and the pairings of buckets. */

import { concatBytes, getU32 } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { jobKeys, jobNoteRecord, type NotePlace, notePlaceOf } from '../../core/meta/jobs/schema.ts'
import { prefixEnd } from '../../core/meta/schema/keys.ts'
import { pairingKey, pairingRecord, type StoredPairing } from '../../core/meta/schema/pairing-records.ts'
import type { JobNote } from '../../model/replication/jobs.ts'
import type { KvEntry, KvRange } from '../../ports/kv.ts'

type StoredNote = Omit<JobNote, 'kind'>

export interface JobQueries {
  /** The notes of a set that follow `after`, in byte order of their keys. */
  jobNotes(set: number, after: NotePlace | undefined, limit: number): Promise<StoredNote[]>
  /** All paired buckets, by number. */
  pairings(): Promise<{ bucket: number; pairing: StoredPairing }[]>
}

export function createJobQueries(current: () => { iterate(range: KvRange): AsyncIterable<KvEntry> }): JobQueries {
  return {
    jobNotes: async (set, after, limit) => {
      const gte = after ? concatBytes([jobKeys.note(set, after), new Uint8Array(1)]) : jobKeys.noteSet(set)
      const notes: StoredNote[] = []
      for await (const { key, value } of current().iterate({ gte, lt: jobKeys.noteSet(set + 1), limit })) {
        notes.push({ ...notePlaceOf(key), ...decode(jobNoteRecord, value) })
      }
      return notes
    },
    pairings: async () => {
      const pairings: { bucket: number; pairing: StoredPairing }[] = []
      for await (const { key, value } of current().iterate({ gte: pairingKey(0), lt: prefixEnd('Y') })) {
        const { pairing } = decode(pairingRecord, value)
        if (pairing !== undefined) pairings.push({ bucket: getU32(key, 1), pairing })
      }
      return pairings
    },
  }
}
