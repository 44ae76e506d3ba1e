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
import type { Standings } from '../backups/standing.ts'
import { Journals, type JournalsOptions } from './journals.ts'
import type { JournalWriter } from './writer.ts'

/** A replay of this much takes seconds, so it is not worth a backup however small the state is. */
const replayBytesMin = 16 * 1024 * 1024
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

  async untilBegun(): Promise<void> {
    await sleep(this.#env.clock, beginMs, this.#begun.signal).catch(() => undefined)
  }

  beforeBackup(): void {
    for (const writer of this.#writers) writer.startNextFile()
  }

  afterBackup({ index, bytes }: StoredBackup, version: number): void {
    this.#backup = { index, bytes, version }
    this.#hasAsked = false
    this.#progressed()
  }

  /** Goes on with the backup of an earlier process, if the journals are intact from there on. */
  async resume(backup: StoredBackup, { journals }: Standings): Promise<void> {
    if (this.#backup !== undefined) return
    let version: number | undefined
    try {
      for (const { journal, standing } of journals) {
        if (standing !== 'contained' || !this.paths.includes(journal.disk.path)) continue
        for await (const { start } of journal.scan(backup.index - 1)) version ??= start.version
      }
    } catch {
      return
    }
    if (version !== undefined) this.afterBackup(backup, version)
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
