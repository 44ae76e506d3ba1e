/**
 * Ties a machine's journals to its newest backup (docs/RULES.md, history rules 7, 8, 11 and 12): says when they need a new
 * one, and tells the leader how far a restore from this machine would get.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { Admin } from '../../sdk/api/admin-types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { DiskEnv } from '../backups/disk-io.ts'
import type { StoredBackup } from '../backups/disk.ts'
import { replayBytesMin } from '../backups/room.ts'
import type { Standings } from '../backups/standing.ts'
import { Journals, type JournalsOptions } from './journals.ts'
import type { JournalFile, StoredJournal } from './stored.ts'
import type { JournalWriter } from './writer.ts'

/** A journal that begins later gets a backup of its own. */
const beginMs = 1000
/** Both disks sync at about the same time, and share one report. */
const reportDelayMs = 100
const reportRetryMs = 500

interface Options extends Omit<JournalsOptions, 'onProgress'> {
  readonly admin: Pick<Admin, 'reportJournal'>
  readonly machine: string
  /** `needsBackup` has become true. */
  onNeed(): void
  /** `isContinued` may have become true. */
  onProgress(): void
}

type JournalsEnv = DiskEnv & Pick<Env, 'entropy' | 'log'>

export class BackupJournals {
  readonly #env: JournalsEnv
  readonly #options: Options
  readonly #signal: AbortSignal
  readonly #journals: Journals
  readonly #begun = new AbortController()
  #backup: { readonly index: number; readonly bytes: number; readonly version: number } | undefined
  #hasAsked = false
  /** How far each journal was verified since the backup, and the files that it had then. */
  readonly #verified = new Map<string, { readonly index: number; readonly files: readonly JournalFile[] }>()
  #reportedIndex = 0
  #isReporting = false

  constructor(env: JournalsEnv, options: Options, signal: AbortSignal) {
    this.#env = env
    this.#options = options
    this.#signal = signal
    this.#journals = new Journals(env, { ...options, onProgress: () => this.#progressed() }, signal)
    onAbort(signal, () => this.#begun.abort())
  }

  run(): Promise<void> {
    return this.#journals.run()
  }

  /** The disks with a journal. Each can restore alone if it also has the backup. */
  get paths(): readonly string[] {
    return [...this.#journals.writers.keys()]
  }

  isOpen(id: string): boolean {
    return this.#journals.isOpen(id)
  }

  /** True after a gap, after a change of the cluster version, and when a replay would cost more than loading a backup. */
  get needsBackup(): boolean {
    const { bytes = 0, version = 0 } = this.#backup ?? {}
    return this.#writers.some(
      (writer) =>
        !this.#continues(writer) ||
        writer.end.version > version ||
        writer.recentBytes > Math.max(bytes, replayBytesMin),
    )
  }

  /** True while a journal continues the backup, so that a restore would get the newest changes. */
  get isContinued(): boolean {
    return this.#writers.some((writer) => this.#continues(writer))
  }

  async untilBegun(): Promise<void> {
    await sleep(this.#env.clock, beginMs, this.#begun.signal).catch(() => undefined)
  }

  beforeBackup(): void {
    for (const writer of this.#writers) writer.startNextFile()
  }

  afterBackup({ index, bytes }: StoredBackup, version: number): void {
    this.#backup = { index, bytes, version }
    this.#verified.clear()
    this.#hasAsked = false
    this.#progressed()
  }

  /** Goes on with the backup of an earlier process, if the journals are intact from there on. `isLarge` leaves that to `verify`. */
  async resume(backup: StoredBackup, standings: Standings, isLarge: boolean): Promise<void> {
    if (this.#backup !== undefined) return
    let version: number | undefined
    try {
      for (const journal of this.#inUse(standings)) {
        for await (const { start } of journal.scan(backup.index - 1)) {
          version ??= start.version
          if (isLarge) break
        }
      }
    } catch {
      return
    }
    if (version !== undefined) this.afterBackup(backup, version)
  }

  /** True if the journals lead from the backup to their ends, and are quicker to replay than a new one. Reads what is new. */
  async verify(backup: StoredBackup, standings: Standings): Promise<boolean> {
    const journals = this.#inUse(standings)
    for (const journal of journals) {
      const files = journal.files.filter((_, at) => (journal.files[at + 1]?.startIndex ?? Infinity) >= backup.index)
      const sizes = new Map(files.map(({ name, bytes }) => [name, bytes]))
      if (files.reduce((sum, { bytes }) => sum + bytes, 0) > Math.max(backup.bytes, replayBytesMin)) return false
      const known = this.#verified.get(journal.disk.path)
      const isKnown = known?.files.every(({ name, bytes }) => (sizes.get(name) ?? -1) >= bytes) === true
      let index = isKnown ? known.index : backup.index
      try {
        for await (const { end } of journal.scan(index - 1)) index = end.index
      } catch {
        return false
      }
      if (journal.damage !== undefined) return false
      this.#verified.set(journal.disk.path, { index, files })
    }
    return journals.length > 0
  }

  #inUse({ journals }: Standings): StoredJournal[] {
    const { writers } = this.#journals
    return journals.flatMap(({ journal, standing }) =>
      standing === 'contained' && writers.get(journal.disk.path)?.id === journal.id ? [journal] : [],
    )
  }

  get #writers(): JournalWriter[] {
    return [...this.#journals.writers.values()]
  }

  #continues({ startIndex }: JournalWriter): boolean {
    return startIndex <= (this.#backup?.index ?? -1)
  }

  #progressed(): void {
    if (this.#writers.length === this.#journals.wanted) this.#begun.abort()
    // A backup that fails has its own backoff, so it is asked for once.
    const { needsBackup } = this
    if (needsBackup && !this.#hasAsked) this.#options.onNeed()
    this.#hasAsked = needsBackup
    this.#options.onProgress()
    // Only a stop makes it reject.
    if (!this.#isReporting) this.#report().catch(() => undefined)
  }

  async #report(): Promise<void> {
    const { admin, machine } = this.#options
    const signal = this.#signal
    this.#isReporting = true
    const task = taskOf(this.#env, 'report the end of the journal', { coveredBy: ['JOURNAL_LAGGING', 'DELETES_HELD'] })
    await sleep(this.#env.clock, reportDelayMs, signal)
    while (!signal.aborted) {
      const ends = this.#writers.filter((writer) => this.#continues(writer)).map(({ synced }) => synced)
      const [furthest] = ends.sort((a, b) => b.index - a.index)
      if (furthest === undefined || furthest.index <= this.#reportedIndex) break
      const { index, timeMs, digest } = furthest
      try {
        await task.run(() => admin.reportJournal({ machine, index, timeMs, digest }, { signal }))
        this.#reportedIndex = index
      } catch {
        await sleep(this.#env.clock, reportRetryMs, signal)
      }
    }
    this.#isReporting = false
  }
}
