/** Keeps the archive's lists in the notes of its job, where commands without a master key can read them. */

import type { ArchivePoint } from '../../model/archive/state.ts'
import { jobLimits, type JobNote, type NoteKind } from '../../model/replication/jobs.ts'
import type { JobRun } from '../../replication/jobs/types.ts'
import type { ListedPoint } from '../types.ts'

type Entry = Pick<JobNote, 'key'> & Partial<Pick<JobNote, 'versionId' | 'data'>>

export function describePoint(point: ListedPoint): ArchivePoint {
  const { id, sequence, state, missingChunks, sentBytes, tookMs, lockedUntilMs, storedMs } = point
  const { timeMs, clusterId, masterKeyCheck, objects, bytes } = point.image
  const content = { clusterId, masterKeyCheck, objects, bytes, missingChunks, affectedObjects: point.affected.count }
  return { id, sequence, state, timeMs, storedMs, lockedUntilMs, ...content, sentBytes, tookMs }
}

export async function readNotes({ store, job, signal }: JobRun, kind: NoteKind): Promise<JobNote[]> {
  const notes: JobNote[] = []
  for await (const note of store.admin.jobs.notes(job, kind, { signal })) notes.push(note)
  return notes
}

export async function saveNotes(
  run: JobRun,
  kind: NoteKind,
  change: 'addNotes' | 'removeNotes',
  entries: readonly Entry[],
): Promise<void> {
  const notes = entries
    .slice(-jobLimits.notesMax)
    .map((entry) => ({ kind, versionId: '', bytes: 0, timeMs: 0, reason: '', data: '', ...entry }))
  while (notes.length > 0) await run.save({ [change]: notes.splice(0, jobLimits.notesPerSaveMax) })
}

/** Saves only the difference. Of too many entries, the last ones stay. */
export async function replaceNotes(run: JobRun, kind: NoteKind, entries: readonly Entry[]): Promise<void> {
  const textOf = ({ key, versionId = '', data = '' }: Entry): string => `${key}\0${versionId}\0${data}`
  const without = (all: readonly Entry[], others: readonly Entry[]): Entry[] => {
    const known = new Set(others.map(textOf))
    return all.filter((entry) => !known.has(textOf(entry)))
  }
  const [before, after] = [await readNotes(run, kind), entries.slice(-jobLimits.notesMax)]
  await saveNotes(run, kind, 'removeNotes', without(before, after))
  await saveNotes(run, kind, 'addNotes', without(after, before))
}
