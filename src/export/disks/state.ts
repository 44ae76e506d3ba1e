/** Loads the metadata from the backups and journals of data disks into a scratch store. The disks are only read. */

import type { Table } from '../../archive/types.ts'
import type { JournalBatch } from '../../core/backup/journal-format.ts'
import { formatDate } from '../../core/auth/dates.ts'
import { type BackupHead, BackupReader } from '../../core/meta/schema/backup-format.ts'
import { readApplied } from '../../core/meta/view.ts'
import { stateName } from '../../meta/state/machine.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { shortList } from '../../model/short-list.ts'
import type { Kv, KvFactory } from '../../ports/kv.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import type { BackupDisk } from '../../server/backups/disk.ts'
import { type FileBatch, readJournalFile } from '../../server/journal/file.ts'
import { StoredJournal } from '../../server/journal/stored.ts'
import { FurthestState, type NamedSource } from '../../server/restore/furthest-state.ts'
import {
  describeTrace,
  findTraces,
  firstOfEachKind,
  type HistoryTrace,
  laterThan,
} from '../../server/restore/later-changes.ts'
import { checkOneCluster, doing, faultOf, type Survey, surveyDisks } from '../../server/restore/survey.ts'
import type { Gap } from '../coverage.ts'
import { tableOf } from '../scratch.ts'
import type { ExportEnv } from '../types.ts'
import type { LaterChanges } from './unnamed.ts'

/** A running server may prune a backup between its verification and its load. */
const attemptsMax = 3

export const addDisksAdvice = 'add the other disks of the machines that ran a meta node, and repeat the command'

export interface StateOptions {
  /** The replay ends at the last checkpoint up to this time. */
  readonly atMs?: number | undefined
  /** The backup or journal whose history is wanted. */
  readonly named?: Exclude<NamedSource, { kind: 'directory' }> | undefined
}

export interface LoadedState {
  /** The caller closes it. */
  readonly kv: Kv
  readonly records: Table
  readonly clusterId: string
  readonly incarnation: number
  /** The last entry that was applied, and its time. */
  readonly index: number
  readonly timeMs: number
  readonly objects: number
  /** The backup at which the replay began. */
  readonly file: string
  /** One line for each disk or file that could not be used. */
  readonly warnings: readonly string[]
  /** The wanted changes that the disks prove, and the state lacks. */
  readonly gaps: readonly Gap[]
  readonly later: LaterChanges
  /** The paths of the disks with a journal of this cluster incarnation. */
  readonly journalDisks: readonly string[]
}

/** A journal without the batches after its `end`. */
class ShortenedJournal extends StoredJournal {
  override async *batches(index: number): AsyncGenerator<JournalBatch> {
    for await (const batch of super.batches(index)) {
      if (batch.end.index > this.end.index) return
      yield batch
    }
  }
}

function unlessDamaged(error: unknown): undefined {
  // It throws unless only this file is at fault.
  faultOf(error)
  return undefined
}

async function journalUntil(journal: StoredJournal, atMs: number): Promise<StoredJournal | undefined> {
  if (journal.end.timeMs <= atMs) return journal
  let last: FileBatch | undefined
  // Each file is scanned alone, because a replay may begin after damage in an earlier one.
  for (const file of journal.files.toReversed()) {
    try {
      for await (const batch of readJournalFile(journal.disk, file.name)) {
        if (batch.end.timeMs > atMs) break
        last = batch
      }
    } catch (error) {
      unlessDamaged(error)
    }
    if (last !== undefined) return new ShortenedJournal(journal.disk, journal.files, last, undefined)
  }
  return undefined
}

/** Undefined if the start of the file is damaged. The load then reports it. */
async function headOf({ hasher }: ExportEnv, bytes: AsyncIterable<Uint8Array>): Promise<BackupHead | undefined> {
  const reader = new BackupReader((from, into, at) => hasher.sumInto(from, into, at))
  try {
    for await (const some of bytes) for (const part of reader.push(some)) if (part.kind === 'head') return part.head
  } catch (error) {
    unlessDamaged(error)
  }
  return undefined
}

/** Throws WRONG_CLUSTER, also for disks without an identity, and INVALID_ARGUMENT for a time before every backup. */
async function surveyUntil(env: ExportEnv, survey: Survey, options: StateOptions): Promise<Survey> {
  const { atMs = Number.POSITIVE_INFINITY, named } = options
  const note = (clusterId: string | undefined, path: string): void => {
    if (clusterId !== undefined && !survey.clusters.has(clusterId)) survey.clusters.set(clusterId, path)
  }
  const createdMs = new Map<string, number>()
  const files = survey.backups.map(({ file, disk, name }) => ({ path: file, read: () => disk.io.read(name) }))
  for (const { path, read } of named?.kind === 'backup' ? [named] : files) {
    const head = await headOf(env, read())
    note(head?.clusterId, path)
    if (head !== undefined) createdMs.set(path, head.createdMs)
  }
  for (const { clusterId, file } of survey.journals) note(clusterId, file)
  checkOneCluster(survey.clusters)
  const oldestMs = Math.min(...createdMs.values())
  if (createdMs.size > 0 && atMs < oldestMs) {
    // Times are shown in whole seconds, and the shown one must be accepted.
    const advice = `give a time from ${formatDate(Math.ceil(oldestMs / 1000) * 1000)} on, or an older backup with --backup`
    throw new StoreError('INVALID_ARGUMENT', `${formatDate(atMs)} is before the oldest backup: ${advice}`)
  }
  const journals = await Promise.all(survey.journals.map((journal) => journalUntil(journal, atMs)))
  return {
    ...survey,
    backups: survey.backups.filter(({ file }) => (createdMs.get(file) ?? 0) <= atMs),
    journals: journals.filter((journal) => journal !== undefined),
  }
}

/** True if a journal continues the state with a batch from after `atMs`. No change up to that time is then missing. */
async function reaches(kv: Kv, journals: readonly StoredJournal[], atMs: number): Promise<boolean> {
  const { index, digest } = readApplied(kv)
  for (const journal of journals.filter(({ startIndex, end }) => startIndex <= index && end.timeMs > atMs)) {
    try {
      for await (const { start, end } of journal.scan(index)) {
        if (end.index === index) continue
        // A backup may lie inside a batch.
        const continues = start.index === index ? start.digest === digest : start.index < index
        if (continues && end.timeMs > atMs) return true
        break
      }
    } catch (error) {
      unlessDamaged(error)
    }
  }
  return false
}

function gapsOf(later: readonly HistoryTrace[], { named }: StateOptions): Gap[] {
  const source = named === undefined ? '' : 'leave out --backup if the disks have their own backups. Otherwise '
  const advice = source + addDisksAdvice
  return firstOfEachKind(later).map((trace) => ({
    kind: trace.kind,
    problem: describeTrace(trace),
    index: trace.index,
    advice,
  }))
}

/** A stop in good order counts only at the very end of the state, because the server may have started again. */
function laterChangesOf(
  journals: readonly StoredJournal[],
  traces: readonly HistoryTrace[],
  index: number,
): LaterChanges {
  if (!traces.some(({ kind }) => kind === 'mark')) return 'possible'
  return journals.some(({ isComplete, end }) => isComplete && end.index === index) ? 'none' : 'possible'
}

async function load(
  env: ExportEnv,
  scratch: KvFactory,
  disks: readonly BackupDisk[],
  options: StateOptions,
): Promise<LoadedState> {
  const { atMs, named } = options
  const whole = await surveyDisks(disks, true)
  const survey = await surveyUntil(env, whole, options)
  const traces = await findTraces(disks, whole)
  if (survey.backups.length === 0 && named?.kind !== 'backup') {
    const reasons = survey.skipped.length === 0 ? '' : ` (${shortList(survey.skipped)})`
    const advice = 'add the other disks of a machine that ran a meta node, or give --backup FILE'
    throw new StoreError('NOT_FOUND', `no disk has a backup of the metadata${reasons}: ${advice}`)
  }
  const search = new FurthestState({ kv: scratch }, env.hasher, {
    survey,
    directory: undefined,
    named,
    onWork: (count) => {
      throwIfAborted(env.signal)
      env.onWork?.({ ...count, work: 'export' })
    },
  })
  const { start, applied, file, problems, incarnation } = await search.build()
  const journals = survey.journals.filter(({ end }) => end.incarnation === incarnation)
  const unreached = journals
    .filter(({ end }) => end.index > applied.index)
    .map((journal) => `${journal.file} has changes up to ${formatDate(journal.end.timeMs)} that were not replayed`)
  const kv = await scratch.open(stateName)
  const own = whole.journals.filter(({ end }) => end.incarnation === incarnation)
  const isReached = atMs !== undefined && (await reaches(kv, own, atMs))
  const gaps = isReached ? [] : gapsOf(laterThan(kv, { incarnation, index: applied.index }, traces), options)
  return {
    kv,
    records: tableOf(kv),
    clusterId: start.clusterId,
    incarnation,
    index: applied.index,
    timeMs: Math.max(applied.timeMs, applied.index === start.index ? start.createdMs : 0),
    objects: applied.objects,
    file,
    gaps,
    journalDisks: own.map(({ disk }) => disk.path),
    later: isReached ? 'unwanted' : gaps.length > 0 ? 'possible' : laterChangesOf(own, traces, applied.index),
    warnings: [
      ...new Set([...search.skipped, ...problems, ...journals.flatMap(({ damage }) => damage ?? []), ...unreached]),
    ],
  }
}

/** Rejects with NOT_FOUND, CORRUPT, WRONG_CLUSTER, INCOMPATIBLE_VERSION or INVALID_ARGUMENT, or if `scratch` fails. */
export async function loadState(
  env: ExportEnv,
  scratch: KvFactory,
  disks: readonly BackupDisk[],
  options: StateOptions = {},
): Promise<LoadedState> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await load(env, scratch, disks, options)
    } catch (error) {
      if (!isStoreError(error)) throw error
      if (error.code === 'IO' && attempt < attemptsMax) continue
      throw new StoreError(error.code, error.message.replace(doing, 'load the metadata'), { cause: error.cause })
    }
  }
}
