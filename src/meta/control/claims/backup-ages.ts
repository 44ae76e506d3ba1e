/**
 * Records the last verified backup of each machine and of the operator, and reports when they are stale.
 *
 * Below cluster version 4 the record lives only in memory, and a new leader counts from its election.
 */

import { Semaphore } from '../../../base/async/semaphore.ts'
import {
  type LastBackupRecord,
  type LastBackupsRecord,
  lastBackupsRecord,
} from '../../../core/meta/schema/backup-claims.ts'
import { versionOf } from '../../../core/meta/schema/commands.ts'
import { keys } from '../../../core/meta/schema/keys.ts'
import { appliedRecord } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { backupAgeLimits, type BackupSchedule } from '../../../model/objects/backup-schedule.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { ageOf, corrected, dateNow } from './dates.ts'

const minuteMs = 60_000
const hourMs = 60 * minuteMs
const reviewMs = 10 * minuteMs
/** The time that a new member has for its first backup. */
const firstBackupMs = 5 * minuteMs
/** A machine that has stopped taking backups is forgotten after this time, once another backup is stored. */
const forgetMs = 7 * 24 * hourMs

function showAge(ms: number): string {
  if (ms >= 2 * hourMs) return `${Math.floor(ms / hourMs)} hours`
  return ms >= 2 * minuteMs ? `${Math.floor(ms / minuteMs)} minutes` : `${Math.floor(ms / 1000)} s`
}

export class BackupAges {
  readonly #context: LeaderContext
  readonly #turn = new Semaphore(1)
  #record: LastBackupsRecord | undefined
  #isReplicated: boolean
  /** When each member that joined in this term was first seen, in monotonic time. */
  #joinedMs: ReadonlyMap<string, number>

  constructor(context: LeaderContext) {
    this.#context = context
    const stored = context.points.records.get(keys.lastBackups(), lastBackupsRecord)
    this.#record = stored?.incarnation === context.incarnation ? stored : undefined
    this.#isReplicated = this.#record !== undefined
    this.#joinedMs = new Map(this.#members().map((id) => [id, Number.NEGATIVE_INFINITY]))
    this.#reviewLater()
  }

  /** Records a verified backup. Without a schedule it is the operator's. */
  record(index: number, { machine, intervalMs }: BackupSchedule = { machine: '', intervalMs: 0 }): Promise<void> {
    return this.#change((record) => {
      const before = record?.backups ?? []
      if (before.some((one) => one.machine === machine && one.index > index)) return record
      const date = dateNow(this.#context)
      const others = before.filter((one) => one.machine !== machine && ageOf(this.#context, one.date) < forgetMs)
      const backups = [{ machine, intervalMs, index, date }, ...others].slice(0, backupAgeLimits.machinesMax + 1)
      return { incarnation: this.#context.incarnation, since: date, backups }
    })
  }

  /** The interval of the machine's last backup, or 0. */
  intervalOf(machine: string): number {
    return this.#record?.backups.find((one) => one.machine === machine)?.intervalMs ?? 0
  }

  /** When the machine last reported this backup as current, in cluster time. 0 if it has a later one. */
  recordedMs(machine: string, index: number): number {
    return this.#record?.backups.find((one) => one.machine === machine && one.index === index)?.date.wallMs ?? 0
  }

  status(): holdfast.v1.LastBackup.$Properties | undefined {
    const [newest] = this.#record?.backups ?? []
    if (newest === undefined) return undefined
    const entryOf = ({ index, date }: LastBackupRecord) => ({
      index,
      createdMs: date.wallMs,
      ageMs: ageOf(this.#context, date),
    })
    const machines = this.#scheduled().map((one) => ({
      ...entryOf(one),
      machine: one.machine,
      stale: !this.#isRecent(one),
    }))
    return { ...entryOf(newest), machines, stale: this.#finding() !== undefined, replicated: this.#isReplicated }
  }

  notices(): HealthFinding[] {
    const summary = this.#finding()
    return summary === undefined ? [] : [{ code: 'BACKUP_STALE', severity: 'notice', summary }]
  }

  samples(): Sample[] {
    const [newest] = this.#record?.backups ?? []
    return [
      { name: 'holdfast_backup_stale', value: Number(this.#finding() !== undefined) },
      { name: 'holdfast_backup_last_timestamp_seconds', value: (newest?.date.wallMs ?? 0) / 1000 },
    ]
  }

  #finding(): string | undefined {
    const scheduled = this.#scheduled()
    const [newest] = scheduled
    const wanted = this.#settledMembers(newest?.intervalMs ?? firstBackupMs)
    if (newest === undefined) return this.#idleMachinesFinding() ?? this.#operatorFinding()
    const recent = scheduled.filter((one) => this.#isRecent(one)).map(({ machine }) => machine)
    if (recent.length === 0) {
      return `no machine has stored a metadata backup for ${showAge(ageOf(this.#context, newest.date))}: see the log of "holdfast server"`
    }
    if (recent.length >= wanted) return undefined
    return `only ${recent.length} of ${wanted} meta machines (${recent.sort().join(', ')}) stored a recent metadata backup: see the log of "holdfast server" on the others`
  }

  /** For members of `holdfast server` that have never stored a backup, so that their interval is not known. */
  #idleMachinesFinding(): string | undefined {
    const context = this.#context
    const members = this.#members()
    const dueMs = context.confirmedMs() - firstBackupMs
    const isOverdue = context.points
      .machines()
      .some(({ member }) => member !== undefined && members.includes(member.id) && member.sinceMs < dueMs)
    return isOverdue ? 'no machine has stored a metadata backup: see the log of "holdfast server"' : undefined
  }

  #operatorFinding(): string | undefined {
    const record = this.#record
    const ageMs = record === undefined ? 0 : ageOf(this.#context, record.since)
    if (ageMs <= backupAgeLimits.operatorMs || !this.#holdsData()) return undefined
    const finding =
      record?.backups.length === 0
        ? `no metadata backup was taken in the last ${showAge(ageMs)}`
        : `the last metadata backup is ${showAge(ageMs)} old`
    return `${finding}: run "holdfast backup FILE" at least daily`
  }

  /** Newest first. Where machines have joined, only those that still have a meta node count. */
  #scheduled(): LastBackupRecord[] {
    const joined = this.#context.points.machines()
    const counts = (machine: string): boolean =>
      joined.length === 0 || joined.some(({ name, member }) => name === machine && member !== undefined)
    return this.#record?.backups.filter(({ machine }) => machine !== '' && counts(machine)) ?? []
  }

  #isRecent({ date, intervalMs }: LastBackupRecord): boolean {
    return ageOf(this.#context, date) <= backupAgeLimits.missedIntervals * intervalMs
  }

  #members(): string[] {
    const { peers } = this.#context.replicator.status()
    return peers.flatMap(({ id, role }) => (role === 'leader' || role === 'follower' ? [id] : []))
  }

  /** The number of members that have had time for a backup. */
  #settledMembers(intervalMs: number): number {
    const nowMs = this.#context.nowMs()
    this.#joinedMs = new Map(this.#members().map((id) => [id, this.#joinedMs.get(id) ?? nowMs]))
    const graceMs = Math.min(firstBackupMs, backupAgeLimits.missedIntervals * intervalMs)
    return [...this.#joinedMs.values()].filter((joinedMs) => nowMs - joinedMs >= graceMs).length
  }

  #holdsData(): boolean {
    const applied = this.#context.points.records.get(keys.applied(), appliedRecord)
    return applied !== undefined && applied.objects + applied.chunks > 0
  }

  #reviewLater(): void {
    this.#context.after(reviewMs, () => {
      this.#reviewLater()
      this.#settledMembers(firstBackupMs)
      this.#context.run('review the age of backups', () => this.#change((record) => this.#reviewed(record)))
    })
  }

  /** Starts the count for a cluster without a backup, and corrects the dates from before cluster time was set back. */
  #reviewed(record: LastBackupsRecord | undefined): LastBackupsRecord | undefined {
    if (record === undefined) {
      return this.#holdsData()
        ? { incarnation: this.#context.incarnation, since: dateNow(this.#context), backups: [] }
        : undefined
    }
    const dates = [record.since, ...record.backups.map(({ date }) => date)]
    const isCorrect = dates.every((date) => corrected(this.#context, date).wallMs === date.wallMs)
    if (isCorrect && this.#isReplicated === this.#canReplicate()) return record
    const backups = record.backups.map((one) => ({ ...one, date: corrected(this.#context, one.date) }))
    return { ...record, since: corrected(this.#context, record.since), backups }
  }

  #canReplicate(): boolean {
    return this.#context.version >= versionOf('setLastBackups', false)
  }

  /** `next` returns its argument to change nothing. */
  async #change(next: (record: LastBackupsRecord | undefined) => LastBackupsRecord | undefined): Promise<void> {
    const release = await this.#turn.acquire()
    try {
      const record = next(this.#record)
      if (record === undefined || record === this.#record) return
      const isReplicated = this.#canReplicate()
      if (isReplicated) {
        const reply = await this.#context.propose({ kind: 'setLastBackups', record })
        if (!reply.ok) throw new StoreError(reply.code, `record a backup: ${reply.message}`)
      }
      this.#isReplicated = isReplicated
      this.#record = record
    } finally {
      release()
    }
  }
}
