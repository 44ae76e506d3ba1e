/**
 * Tells whether data disks prove changes that a loaded state lacks (docs/RULES.md, export rule 9 and history rule 13).
 * A replay that ends without an error proves nothing: its journal may be old, cut off or absent.
 */

import { formatDate } from '../../core/auth/dates.ts'
import type { JournalCheckpoint } from '../../core/backup/journal-format.ts'
import { containsMark, isGivenUp, recordsOf } from '../../core/meta/history/read.ts'
import { readApplied, type StateReader } from '../../core/meta/view.ts'
import type { BackupDisk } from '../backups/disk.ts'
import { type BackupPosition, newestFirst } from '../backups/names.ts'
import { searchJournalFile } from '../journal/last-checkpoint.ts'
import { listJournalFiles, type StoredJournal } from '../journal/stored.ts'
import { faultOf, type Survey } from './survey.ts'

/** A crash loses this much of a journal, which is the stated loss of every restore. */
export const journalLagMs = 2000

/** A point that the history of the cluster has reached, and the file or disk that shows it. */
export interface HistoryTrace {
  /** `mark`: the leader gave it to the disk after a change of data. `damage`: a closed journal has lost its last batch. */
  readonly kind: 'journal' | 'backup' | 'mark' | 'damage'
  readonly path: string
  readonly index: number
  readonly incarnation?: number
  readonly leadership?: string
  readonly digest?: number
  readonly timeMs?: number
}

/** Throws unless only this file is at fault. The survey reports such a file. */
function unlessUnreadable(error: unknown): undefined {
  faultOf(error)
  return undefined
}

function traceOf(path: string, { index, incarnation, leadership, digest, timeMs }: JournalCheckpoint): HistoryTrace {
  return { kind: 'journal', path, index, incarnation, leadership, digest, timeMs }
}

/** `readable` is undefined for a journal without an intact head. */
async function tracesAfterDamage(
  disk: BackupDisk,
  names: readonly string[],
  readable: StoredJournal | undefined,
): Promise<HistoryTrace[]> {
  for (const name of names.toReversed()) {
    const { checkpoint, hasStop = false } = (await searchJournalFile(disk, name).catch(unlessUnreadable)) ?? {}
    const path = disk.pathOf(name)
    if (checkpoint !== undefined && checkpoint.index > (readable?.end.index ?? -1)) return [traceOf(path, checkpoint)]
    // A stop without a later checkpoint: the damage is in the last batch. Without the stop, a crash has torn the end.
    if (hasStop && readable !== undefined && name === names.at(-1))
      return [{ kind: 'damage', path, index: readable.end.index + 1, incarnation: readable.end.incarnation }]
    if (checkpoint !== undefined) break
  }
  return []
}

/** Call it before the state is loaded. The journal of a running server then has the time to reach these points. */
export async function findTraces(disks: readonly BackupDisk[], survey: Survey): Promise<HistoryTrace[]> {
  const traces: HistoryTrace[] = [
    ...survey.journals.map(({ file, end }) => traceOf(file, end)),
    ...survey.backups.map(({ file, index, incarnation }) => ({
      kind: 'backup' as const,
      path: file,
      index,
      incarnation,
    })),
  ]
  for (const disk of disks) {
    const mark = await disk.mark().catch(unlessUnreadable)
    if (mark !== undefined) traces.push({ kind: 'mark', path: disk.path, ...mark })
    const files = (await listJournalFiles(disk).catch(unlessUnreadable)) ?? []
    for (const id of new Set(files.map((file) => file.id))) {
      const readable = survey.journals.find((journal) => journal.disk === disk && journal.id === id)
      if (readable?.isComplete === true) continue
      const names = files.flatMap((file) => (file.id === id ? file.name : []))
      traces.push(...(await tracesAfterDamage(disk, names, readable)))
    }
  }
  return traces
}

/** The traces that the state lacks, the furthest first. A history that the operator has given up does not count. */
export function laterThan(kv: StateReader, state: BackupPosition, traces: readonly HistoryTrace[]): HistoryTrace[] {
  const records = recordsOf(kv)
  const applied = readApplied(kv)
  const isLater = ({ index, incarnation = state.incarnation, leadership, digest }: HistoryTrace): boolean => {
    if (leadership === undefined) return newestFirst({ incarnation, index }, state) < 0
    if (index === applied.index && digest === applied.digest) return false
    return !containsMark(records, { leadership, index }) && !isGivenUp(records, { leadership, index })
  }
  return traces.filter(isLater).sort((a, b) => b.index - a.index)
}

/** Every disk has a mark, and may have several backups. One of each says enough. */
export function firstOfEachKind(traces: readonly HistoryTrace[]): HistoryTrace[] {
  return traces.filter((trace) => trace === traces.find(({ kind }) => kind === trace.kind))
}

export function describeTrace({ kind, path, index, timeMs }: HistoryTrace): string {
  if (kind === 'damage') return `the last changes in ${path} are damaged`
  const end = timeMs === undefined ? `entry ${index}` : `${formatDate(timeMs)} (entry ${index})`
  return `${path} ${kind === 'mark' ? 'shows that the cluster made' : 'has'} changes up to ${end}`
}
