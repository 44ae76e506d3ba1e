/**
 * Takes metadata backups and keeps them, with their journals, on the data disks of this machine.
 *
 * A large backup is taken daily. In the other intervals the new part of its journal is verified (docs/RULES.md, scale rule 9).
 *
 * The machine's clock is never read. The interval runs on the monotonic clock, and after a start the leader says how old
 * this machine's backup is. A backup that the leader does not know has no claim on its data, so it is taken again.
 */

import { Backoff } from '../../base/backoff.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { historyVersion } from '../../model/history/mark.ts'
import { backupAgeLimits, checkBackupSchedule } from '../../model/objects/backup-schedule.ts'
import type { Env } from '../../ports/env.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import type { Admin, BackupSummary, ClusterStatus } from '../../sdk/api/admin-types.ts'
import { sleep, within } from '../../sdk/call/scope.ts'
import { type CheckOptions, StateChecker } from '../check/state-checker.ts'
import type { DataDirectory, DiskDirectory } from '../directories.ts'
import { BackupJournals } from '../journal/backup-journals.ts'
import type { MemberLink } from '../journal/feed.ts'
import { metaName } from '../member/meta-directory.ts'
import { reportRollback } from '../metadata/rollback-note.ts'
import { asksOwnMember, chooseStep, largeCopies } from './choice.ts'
import type { DiskEnv } from './disk-io.ts'
import { BackupDisk, type StoredBackup } from './disk.ts'
import { type Kept, MachineBackups } from './machine-backups.ts'
import { paced } from './pace.ts'
import { askStandings, type Standings } from './standing.ts'

const retryFirstMs = 500
const retryMaxMs = 60_000
/** Until then a failure is routine: the cluster may be starting, and the disks may not have joined it yet. */
const quietMs = 60_000
/** Changes within this time share one backup. A join changes the machines, and soon afterwards the members. */
const settleMs = 3000
/** A disk that is too slow for its journal keeps asking for backups. They then take at most a fifth of the time. */
const restFactor = 4
const lastBackupMs = 2500
/** A journal that is behind gets this long to catch up, as after a reboot, before a full backup is taken. */
const catchUpMs = 20 * 60_000
/** A backup of this size is about a second of work. */
const largeDefault = { bytes: 16 * 1024 * 1024, intervalMs: backupAgeLimits.intervalMsMax }

export interface KeeperOptions {
  /** Needs the actions `holdfast:Backup` and `holdfast:Monitor`. */
  readonly store: {
    readonly admin: Pick<Admin, 'status' | 'backup' | 'renewBackup' | 'reportJournal'> & {
      deletes: Pick<Admin['deletes'], 'report'>
    }
  }
  readonly machine: string
  readonly disks: readonly DiskDirectory[]
  /** Without it, `status` can name no complete command that moves the cluster to one of these backups. */
  readonly data?: DataDirectory | undefined
  /** The machine's own meta node. Without it, no journal is kept. */
  readonly member?: (MemberLink & { readonly clusterId: string }) | undefined
  /** Without it, or without `data` and `member`, the backups are not checked against each other. */
  readonly check?: Pick<CheckOptions, 'memberId' | 'restartMember' | 'scratchTurn'> | undefined
  /** Default one hour, at most a day. */
  readonly intervalMs?: number | undefined
  /** A backup above this size is taken only at this longer interval, and is not read again after a start. */
  readonly large?: { readonly bytes: number; readonly intervalMs: number } | undefined
  /** Dispatch a `change` event when the machines or members have changed. A restore from an older backup would not know them. */
  readonly changes?: EventTarget | undefined
  /** Called when the machine has a backup, and from cluster version 5 a journal that continues it. It may be called again. */
  readonly onReady?: (() => void) | undefined
}

export type KeeperEnv = DiskEnv & Pick<Env, 'entropy' | 'log'>

/** Resolves when `signal` has aborted and the journals are synced. Rejects only for a malformed machine name or interval. */
export async function runKeeper(env: KeeperEnv, options: KeeperOptions, signal: AbortSignal): Promise<void> {
  const { machine, intervalMs = backupAgeLimits.intervalMsDefault } = options
  checkBackupSchedule({ machine, intervalMs })
  const keeper = new Keeper(env, { ...options, intervalMs }, signal)
  await keeper.run()
  if (!keeper.needsLastBackup) return
  await within(env.clock, { timeoutMs: lastBackupMs }, 'take a last backup', (limit) =>
    new Keeper(env, { ...options, intervalMs, member: undefined }, limit).backUpNow(),
  ).catch(() => undefined)
}

type Settings = KeeperOptions & { readonly intervalMs: number }

class Keeper {
  /** Set at the stop of an only member without a journal. Only a backup can then save its last changes, or reveal a rollback. */
  needsLastBackup = false
  readonly #env: KeeperEnv
  readonly #settings: Settings
  readonly #disks: readonly BackupDisk[]
  readonly #journals: BackupJournals | undefined
  readonly #checker: StateChecker | undefined
  readonly #signal: AbortSignal
  readonly #afterFailure: Backoff
  /** For a backup that is stored, but lacks its second copy or its claim. That may last, so it backs off further. */
  readonly #afterFlaw: Backoff
  #wake = new AbortController()
  #isChanged = false
  #dueMs = Number.POSITIVE_INFINITY
  #restsUntilMs = 0
  #troubledSinceMs: number | undefined
  /** The copies of the newest backup that this process has verified. */
  #copies: readonly StoredBackup[] = []
  #isHeld = false
  #hasStoppedTask = false
  #isOnlyMember = false
  #wantsJournal = false
  #hasBackup = false
  #firstInHold: StoredBackup | undefined
  /** No journal can stand in for the next backup. */
  #needsFull = false
  #behindSinceMs: number | undefined
  #task: Task | undefined
  /** Set while a backup is taken. */
  #onProgress: (() => void) | undefined

  constructor(env: KeeperEnv, settings: Settings, signal: AbortSignal) {
    const { store, machine, member, disks, data, check, intervalMs } = settings
    this.#env = env
    this.#settings = settings
    const onProgress = (): void => {
      this.#task?.progressed()
      this.#onProgress?.()
    }
    this.#disks = disks.map((directory) => new BackupDisk({ ...env, signal, onProgress }, directory))
    this.#signal = signal
    this.#afterFailure = new Backoff({ firstMs: retryFirstMs, maxMs: Math.min(retryMaxMs, intervalMs) })
    this.#afterFlaw = new Backoff({ firstMs: retryFirstMs, maxMs: 2 * intervalMs })
    const options = {
      admin: store.admin,
      machine,
      disks,
      onNeed: () => this.#wake.abort(),
      onProgress: () => this.#tellReady(),
    }
    this.#journals = member && new BackupJournals(env, { ...options, member, clusterId: member.clusterId }, signal)
    if (member === undefined || data === undefined || check === undefined) return
    const events = { onNeedsBackup: () => this.#takeSoon(), onChecked: () => this.#wake.abort() }
    const places = { admin: store.admin, clusterId: member.clusterId, data, disks }
    this.#checker = new StateChecker(env, { ...check, ...places, ...events }, signal)
  }

  #takeSoon(): void {
    this.#isChanged = true
    this.#wake.abort()
  }

  async run(): Promise<void> {
    const { clock } = this.#env
    const signal = this.#signal
    const pause = (ms: number, until: AbortSignal): Promise<void> => sleep(clock, ms, until).catch(() => undefined)
    const stop = (): void => {
      this.needsLastBackup = this.#isOnlyMember && !(this.#wantsJournal && this.#isComplete)
      this.#takeSoon()
    }
    signal.addEventListener('abort', stop, { once: true })
    this.#settings.changes?.addEventListener('change', () => this.#takeSoon(), { signal })
    const task = taskOf(this.#env, 'back up the metadata', {
      coveredBy: ['BACKUP_STALE', 'DISK_FAILED', 'DELETES_HELD'],
    })
    const journaling = this.#journals && Promise.all([this.#journals.run(), this.#watchStatus(), this.#checker?.run()])
    while (!signal.aborted) {
      // A change during the round has aborted `wake`, so it gets a backup of its own.
      await pause(await this.#round(task), this.#wake.signal)
      if (!this.#wake.signal.aborted) continue
      const settles = this.#isChanged && this.#journals?.needsBackup !== true
      await pause(Math.max(settles ? settleMs : 0, this.#restsUntilMs - clock.monotonicMs()), signal)
      if (this.#isChanged) this.#dueMs = clock.monotonicMs()
      this.#needsFull ||= this.#isChanged
      this.#wake = new AbortController()
      this.#isChanged = false
    }
    task.close()
    await journaling
  }

  async backUpNow(): Promise<void> {
    this.#dueMs = Number.NEGATIVE_INFINITY
    await this.#round(taskOf(this.#env, 'back up the metadata at a stop'))
  }

  get #isComplete(): boolean {
    return !this.#wantsJournal || (this.#journals?.isContinued ?? true)
  }

  #tellReady(): void {
    if (this.#hasBackup && this.#isComplete) this.#settings.onReady?.()
  }

  /**
   * The others may be rolled back while this machine runs. `status` can advise its journal only after a round. A task may
   * have stopped on a wrong record, which the check of a new backup finds.
   */
  async #watchStatus(): Promise<void> {
    const signal = this.#signal
    while (!signal.aborted) {
      await sleep(this.#env.clock, retryMaxMs, signal).catch(() => undefined)
      if (signal.aborted) return
      const status = await this.#settings.store.admin.status({ signal }).catch(() => undefined)
      const has = (wanted: string): boolean => status?.codes.some(({ code }) => code === wanted) === true
      if (!this.#isHeld && has('DELETES_HELD')) this.#wake.abort()
      if (!this.#hasStoppedTask && has('TASK_STOPPED')) this.#takeSoon()
      this.#hasStoppedTask ||= has('TASK_STOPPED')
      // A start of the meta node may have rebuilt the state.
      this.#checker?.wake()
    }
  }

  /** Resolves to the time until the next round. Never rejects. */
  async #round(task: Task): Promise<number> {
    const { clock, entropy, log } = this.#env
    this.#task = task
    try {
      const flaw = await task.run(async () => {
        const found = await this.#ensureBackup()
        if (found !== undefined) task.failed(new StoreError('UNAVAILABLE', `the backup is incomplete: ${found}`))
        return found
      })
      this.#afterFailure.reset()
      this.#hasBackup = true
      this.#tellReady()
      // Pruning resumes when the hold has ended.
      const waitMs = Math.min(Math.max(0, this.#dueMs - clock.monotonicMs()), this.#isHeld ? retryMaxMs : Infinity)
      if (flaw !== undefined) {
        if (this.#hasLasted()) log.warn('metadata backup incomplete', { reason: flaw })
        return Math.min(waitMs, this.#afterFlaw.next(entropy.unit()))
      }
      this.#afterFlaw.reset()
      this.#troubledSinceMs = undefined
      return waitMs
    } catch (error) {
      if (this.#signal.aborted) return 0
      const reason = asStoreError(error, 'back up the metadata').message
      if (this.#hasLasted()) log.warn('metadata backup failed', { reason })
      else log.info('metadata backup put off', { reason })
      return this.#afterFailure.next(entropy.unit())
    }
  }

  /** Resolves to what the backup still lacks, if anything. */
  async #ensureBackup(): Promise<string | undefined> {
    const { store, machine, intervalMs, large = largeDefault } = this.#settings
    const status = await store.admin.status({ signal: this.#signal })
    this.#isOnlyMember = status.meta.length === 1
    this.#wantsJournal = status.clusterVersion >= historyVersion
    // A journal must begin before the backup that it continues.
    if (this.#wantsJournal) await this.#journals?.untilBegun()
    const backups = await MachineBackups.open(status.clusterId, this.#disks, this.#journals)
    const standings = await this.#askStandings(status, backups)
    const known = status.lastBackup?.machines.find((one) => one.machine === machine)
    const nowMs = this.#env.clock.monotonicMs()
    this.#dueMs = Math.min(this.#dueMs, nowMs + intervalMs - (known?.ageMs ?? 0))
    const recorded = standings.backups.filter(
      ({ index, standing = 'contained' }) => index === known?.index && standing === 'contained',
    )
    const isDue = nowMs >= this.#dueMs
    const unread = this.#wantsJournal && this.#journals ? largeCopies(recorded, this.#copies, large.bytes) : []
    this.#copies = unread.length > 0 ? unread : await backups.intactCopies(isDue ? [] : recorded, this.#copies)
    const [current] = this.#copies
    if (current !== undefined) await this.#journals?.resume(current, standings, unread.length > 0)
    const journal = this.#journals === undefined ? 'none' : this.#journals.needsBackup ? 'broken' : 'continues'
    const step = chooseStep({ hasBackup: current !== undefined, isDue, needsFull: this.#needsFull, journal })
    const renewal = current !== undefined && step === 'renew' ? await this.#renew(current, standings) : undefined
    const isCurrent = current !== undefined && (step === 'keep' || renewal === 'current')
    if (!isCurrent) await backups.makeRoom(standings, await this.#kept(standings, true))
    const previous = renewal === 'old' ? current : undefined
    const { newest, isClaimed } = isCurrent
      ? { newest: current, isClaimed: true }
      : await this.#take(backups, previous, asksOwnMember(standings, previous !== undefined, large.bytes))
    const isSpread = await backups.spread(this.#copies, newest)
    // The copy that was not read since it was stored may be the cause.
    if (!isSpread && isCurrent && backups.hasMetDamage) [this.#needsFull, this.#dueMs] = [true, nowMs]
    // A backup can take long, and a hold may have begun meanwhile.
    const latest = isCurrent ? standings : await this.#askStandings(status, backups)
    await backups.prune(latest, newest, await this.#kept(latest, false))
    this.#checker?.offer(latest, this.#wantsJournal)
    if (!isClaimed) return 'the leader has not recorded it'
    return isSpread ? undefined : `it has no second copy: ${[...backups.faults.values()].join('; ')}`
  }

  /** On a full disk, a backup that still waits for its check yields to the next one, unless the state is known to be wrong. */
  async #kept(standings: Standings, isDiskFull: boolean): Promise<Kept> {
    const { indexes = [], isWrong = false } = (await this.#checker?.needs(standings)) ?? {}
    return { firstInHold: this.#firstInHold, checkedIndexes: isDiskFull && !isWrong ? [] : indexes }
  }

  /** Lets the journal stand in for a new backup. `old`: it does so, but the daily backup is due. */
  async #renew(backup: StoredBackup, standings: Standings): Promise<'current' | 'old' | undefined> {
    const { clock, log } = this.#env
    const { intervalMs, large = largeDefault } = this.#settings
    if (this.#journals === undefined) return undefined
    const hasJournal = this.#journals.paths.length > 0
    if (hasJournal && !(await this.#journals.verify(backup, standings))) return undefined
    const claim = hasJournal ? await this.#renewClaim(backup) : 'behind'
    if (claim === 'behind') {
      this.#behindSinceMs ??= clock.monotonicMs()
      if (clock.monotonicMs() - this.#behindSinceMs >= Math.min(intervalMs, catchUpMs)) return undefined
      throw new StoreError('UNAVAILABLE', 'the journal has not caught up yet')
    }
    this.#behindSinceMs = undefined
    if (!claim) return undefined
    if (claim.keptUntilMs - claim.createdMs > large.intervalMs) return 'old'
    this.#dueMs = clock.monotonicMs() + intervalMs
    log.info('metadata journal verified', { file: backup.file })
    return 'current'
  }

  #renewClaim({ index }: StoredBackup): Promise<BackupSummary['claim'] | 'behind'> {
    const { store, machine, intervalMs } = this.#settings
    return store.admin.renewBackup({ machine, intervalMs, index }, { signal: this.#signal }).catch((error: unknown) => {
      if (asStoreError(error, 'renew a backup').code !== 'CONDITION_FAILED') throw error
      return 'behind' as const
    })
  }

  /** While a journal continues the `previous` backup there is no hurry, so the machine's own member sends the new one slowly. */
  async #take(
    backups: MachineBackups,
    previous: StoredBackup | undefined,
    isFromOwnMember: boolean,
  ): Promise<{ readonly newest: StoredBackup; readonly isClaimed: boolean }> {
    const { store, machine, intervalMs, member } = this.#settings
    const { clock, log } = this.#env
    const signal = this.#signal
    const startMs = clock.monotonicMs()
    let [isClaimed, version, renewedMs] = [false, 0, startMs]
    const isUrgent = (): boolean => this.#isChanged || this.#journals?.needsBackup === true
    const renewPrevious = (): void => {
      if (previous === undefined || clock.monotonicMs() - renewedMs < intervalMs) return
      renewedMs = clock.monotonicMs()
      if (this.#journals?.needsBackup === false) this.#renewClaim(previous).catch(() => undefined)
    }
    const newest = await backups.add(async (write) => {
      this.#journals?.beforeBackup()
      const take: Parameters<Admin['backup']>[0] = (bytes, progressed) => {
        this.#onProgress = () => {
          progressed?.()
          renewPrevious()
        }
        const written = write(
          previous === undefined ? bytes : paced(bytes, { clock, signal, isUrgent, expectedBytes: previous.bytes }),
        )
        return written.finally(() => {
          this.#onProgress = undefined
        })
      }
      const summary = await store.admin.backup(take, {
        schedule: { machine, intervalMs },
        from: isFromOwnMember ? member?.address : undefined,
        signal,
      })
      isClaimed = Boolean(summary.claim)
      version = summary.version
    })
    const endMs = clock.monotonicMs()
    this.#dueMs = endMs + intervalMs
    if (previous === undefined) this.#restsUntilMs = endMs + Math.min(restFactor * (endMs - startMs), intervalMs)
    this.#copies = [newest]
    this.#needsFull = !isClaimed
    if (this.#isHeld) this.#firstInHold ??= newest
    this.#journals?.afterBackup(newest, version)
    log.info('metadata backup stored', { file: newest.file, index: newest.index, bytes: newest.bytes })
    return { newest, isClaimed }
  }

  async #askStandings({ clusterId, codes, meta }: ClusterStatus, { disks }: MachineBackups): Promise<Standings> {
    const { store, machine, data, member } = this.#settings
    const limits = { signal: this.#signal }
    if (data !== undefined) {
      // The leader has every change that any member still has, so only its own rollback can have lost one.
      const isLeader = meta.some(({ role, address }) => role === 'leader' && address === member?.address)
      await reportRollback(data.metaStores(metaName).files, async (note) => {
        if (isLeader || meta.length === 1)
          await store.admin.deletes.report({ ...note, kind: 'rollback', machine }, limits)
      })
    }
    const found = await askStandings(disks, {
      clusterId,
      machine,
      dir: data?.path,
      report: (report) => store.admin.deletes.report(report, limits),
    })
    // A leader of release 0.4 judges no file, but shows its hold.
    this.#isHeld = found.deletesHeld || codes.some(({ code }) => code === 'DELETES_HELD')
    if (!this.#isHeld) this.#firstInHold = undefined
    return { ...found, deletesHeld: this.#isHeld }
  }

  /** Call it after each round that had trouble. */
  #hasLasted(): boolean {
    const nowMs = this.#env.clock.monotonicMs()
    this.#troubledSinceMs ??= nowMs
    return nowMs - this.#troubledSinceMs >= quietMs
  }
}
