/**
 * The notes of jobs. Each job has one set for each kind of note. Clearing the notes or removing the job only drops the
 * set, whatever its size, and the leader then removes its notes in batches.
 *
 * Invariant: a set's `count` and `bytes` are those of its stored notes.
 */

import { jobLimits, type JobNote, type NoteName } from '../../../model/replication/jobs.ts'
import { refuse, totalLeft } from '../refuse.ts'
import type { Transaction } from '../view.ts'
import { readJobTable } from './read.ts'
import {
  jobKeys,
  jobNoteRecord,
  type JobProgress,
  type JobTable,
  jobTableRecord,
  type NotePlace,
  type NoteTotals,
} from './schema.ts'

const droppedSetsMax = 1024

export function emptyNoteSet(set: number): NoteTotals {
  return { set, count: 0, bytes: 0, dropped: 0 }
}

/** The table with these sets among the dropped ones. */
export function withDroppedSets(table: JobTable, sets: readonly NoteTotals[]): JobTable {
  const droppedNoteSets = [...table.droppedNoteSets, ...sets.filter(({ count }) => count > 0).map(({ set }) => set)]
  if (droppedNoteSets.length > droppedSetsMax) {
    refuse('OVERLOADED', 'the notes of earlier jobs are still being removed: try again in a moment')
  }
  return { ...table, droppedNoteSets }
}

/** Applies the removals, then the additions. Returns the new totals. */
export function changeNotes(
  tx: Transaction,
  before: JobProgress['notes'],
  removed: readonly NoteName[],
  added: readonly JobNote[],
): JobProgress['notes'] {
  const notes = { ...before }
  for (const name of removed) notes[name.kind] = removeNote(tx, notes[name.kind], name)
  for (const note of added) notes[note.kind] = addNote(tx, removeNote(tx, notes[note.kind], note), note)
  return notes
}

function removeNote(tx: Transaction, totals: NoteTotals, place: NotePlace): NoteTotals {
  const key = jobKeys.note(totals.set, place)
  const note = tx.get(key, jobNoteRecord)
  if (note === undefined) return totals
  tx.del(key)
  // The sum of the sizes saturates, so it may be smaller than one of them.
  return { ...totals, count: totalLeft(tx, totals.count - 1, 'notes'), bytes: Math.max(0, totals.bytes - note.bytes) }
}

function addNote(tx: Transaction, totals: NoteTotals, note: JobNote): NoteTotals {
  if (totals.count >= jobLimits.notesMax) return { ...totals, dropped: totals.dropped + 1 }
  tx.put(jobKeys.note(totals.set, note), jobNoteRecord, note)
  return { ...totals, count: totals.count + 1, bytes: Math.min(totals.bytes + note.bytes, Number.MAX_SAFE_INTEGER) }
}

export function sweepNotes(tx: Transaction, set: number, notes: readonly NotePlace[], isLast: boolean): void {
  const table = readJobTable(tx)
  if (!table.droppedNoteSets.includes(set)) return
  for (const note of notes) tx.del(jobKeys.note(set, note))
  if (!isLast) return
  const droppedNoteSets = table.droppedNoteSets.filter((other) => other !== set)
  tx.put(jobKeys.table(), jobTableRecord, { ...table, droppedNoteSets })
}
