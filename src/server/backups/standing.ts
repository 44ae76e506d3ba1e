/** Asks the leader whether its history contains the backups and journals of this machine (docs/RULES.md, history rule 1). */

import { counted } from '../../base/async/counted.ts'
import { compareBytes } from '../../base/bytes.ts'
import { currentMark, recordsOf } from '../../core/meta/history/read.ts'
import { historyKeys } from '../../core/meta/history/schema.ts'
import { type BackupHead, BackupReader } from '../../core/meta/schema/backup-format.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { keyName, readApplied, type StateReader } from '../../core/meta/view.ts'
import { recordsFrom } from '../../meta/state/image.ts'
import { asStoreError } from '../../model/errors.ts'
import type { HistoryReport, HistoryStanding, HistoryVerdict } from '../../model/history/evidence.ts'
import type { Mark } from '../../model/history/mark.ts'
import { findJournals, type StoredJournal } from '../journal/stored.ts'
import { findBackups } from '../metadata/rebuild-state.ts'
import type { BackupDisk, StoredBackup } from './disk.ts'

export interface Standings {
  /** Newest first. A backup has no standing if it is damaged, or if the leader is too old to say. */
  readonly backups: readonly (StoredBackup &
    Partial<Pick<BackupStart, 'node' | 'digest'>> & { readonly standing: HistoryStanding | undefined })[]
  readonly journals: readonly { readonly journal: StoredJournal; readonly standing: HistoryStanding | undefined }[]
  readonly deletesHeld: boolean
}

export interface StandingOptions {
  readonly clusterId: string
  readonly machine: string
  /** The data directory, for the command that `status` advises. */
  readonly dir: string | undefined
  report(report: HistoryReport): Promise<HistoryVerdict>
}

export interface BackupStart extends BackupHead {
  readonly digest: number
  readonly mark: Mark | undefined
  readonly committedMs: number
}

const [firstKey, lastKey] = [keys.applied(), historyKeys.newest()]

/** By disk and name. A backup never changes, and summaries that grow with the data come before these records. */
const knownStarts = new WeakMap<BackupDisk, Map<string, BackupStart>>()
const knownStartsMax = 64
/** A start within this many bytes is read anew each time, which also finds damage there. */
const nearBytes = 2 * 1024 * 1024

/** The records of the history come early in an image, so this reads only the start of the file. */
export async function readBackupStart(
  file: AsyncIterable<Uint8Array>,
  sumInto: BackupDisk['sumInto'],
): Promise<BackupStart | undefined> {
  const reader = new BackupReader(sumInto)
  const records = new Map<string, Uint8Array>()
  const state: StateReader = { getSync: (key) => records.get(keyName(key)) }
  let head: BackupHead | undefined
  for await (const bytes of file) {
    for (const part of reader.push(bytes)) {
      if (part.kind === 'head') head = part.head
      const isPast = part.kind === 'piece' ? collect(part.piece, records) : part.kind === 'end'
      if (!isPast || head === undefined) continue
      const { timeMs: committedMs, digest } = readApplied(state)
      return { ...head, mark: currentMark(recordsOf(state)), committedMs, digest }
    }
  }
  return undefined
}

export async function readStart({ disk, name, bytes: fileBytes }: StoredBackup): Promise<BackupStart | undefined> {
  const known = knownStarts.get(disk) ?? new Map<string, BackupStart>()
  const id = `${name} ${fileBytes}`
  if (known.has(id)) return known.get(id)
  let readBytes = 0
  const file = counted(disk.io.read(name), (bytes) => void (readBytes += bytes.length))
  const start = await readBackupStart(file, disk.sumInto)
  if (known.size >= knownStartsMax) known.clear()
  if (start !== undefined && readBytes > nearBytes) knownStarts.set(disk, known.set(id, start))
  return start
}

/** True if the piece goes beyond the records of the history. */
function collect(piece: Uint8Array, records: Map<string, Uint8Array>): boolean {
  for (const { key, value } of recordsFrom(piece, firstKey[0] as number)) {
    if (compareBytes(key, lastKey) > 0) return true
    records.set(keyName(key), value)
  }
  return false
}

/** A file that the leader's history lacks holds deletes from then on. Rejects if the leader does not answer. */
export async function askStandings(disks: readonly BackupDisk[], options: StandingOptions): Promise<Standings> {
  const { clusterId, machine, dir } = options
  let deletesHeld = false
  const ask = async (report: Omit<HistoryReport, 'machine'>): Promise<HistoryStanding | undefined> => {
    const verdict = await options.report({ ...report, machine, dataDirectory: dir }).catch((error: unknown) => {
      if (asStoreError(error, 'report a backup').code !== 'INCOMPATIBLE_VERSION') throw error
    })
    deletesHeld ||= verdict?.deletesHeld === true
    return verdict?.standing
  }
  const backups: Standings['backups'][number][] = []
  for (const backup of await findBackups(disks)) {
    const start = await readStart(backup).catch(() => undefined)
    if (start === undefined) backups.push({ ...backup, standing: undefined })
    if (start?.clusterId !== clusterId) continue
    const { createdMs: timeMs, incarnation, index, mark, committedMs } = start
    const path = backup.file
    const standing = await ask({ kind: 'backup', path, timeMs, incarnation, index, mark, committedMs })
    backups.push({ ...backup, standing, node: start.node, digest: start.digest })
  }
  const journals: Standings['journals'][number][] = []
  for (const journal of await findJournals(disks, clusterId)) {
    const { timeMs, incarnation, index, leadership } = journal.end
    const position = { timeMs, incarnation, index, mark: { leadership, index } }
    journals.push({ journal, standing: await ask({ kind: 'journal', path: journal.file, ...position }) })
  }
  return { backups, journals, deletesHeld }
}
