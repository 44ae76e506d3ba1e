/**
 * Takes metadata backups at an interval and keeps them on the data disks of this machine.
 *
 * The machine's clock is never read. The interval runs on the monotonic clock, and after a start the leader says how old
 * this machine's backup is. A backup that the leader does not know has no claim on its data, so it is taken again.
 */

import { Backoff } from '../../base/backoff.ts'
import { asStoreError } from '../../model/errors.ts'
import { backupAgeLimits, checkBackupSchedule } from '../../model/objects/backup-schedule.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Admin } from '../../sdk/api/admin-types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { DiskDirectory } from '../directories.ts'
import type { DiskEnv } from './disk-io.ts'
import { BackupDisk, type StoredBackup } from './disk.ts'
import { MachineBackups } from './machine-backups.ts'

const retryFirstMs = 500
const retryMaxMs = 60_000
/** Until then a failure is routine: the cluster may be starting, and the disks may not have joined it yet. */
const quietMs = 60_000
/** Changes within this time share one backup. A join changes the machines, and soon afterwards the members. */
const settleMs = 3000

export interface KeeperOptions {
  /** Needs the actions `holdfast:Backup` and `holdfast:Monitor`. */
  readonly store: { readonly admin: Pick<Admin, 'status' | 'backup'> }
  readonly machine: string
  readonly disks: readonly DiskDirectory[]
  /** Default one hour, at most a day. */
  readonly intervalMs?: number | undefined
  /** Dispatch a `change` event when the machines or members have changed. A restore from an older backup would not know them. */
  readonly changes?: EventTarget | undefined
}

export type KeeperEnv = DiskEnv & Pick<Env, 'entropy' | 'log'>

/** Resolves when `signal` aborts. Rejects only for a malformed machine name or interval. */
export async function runKeeper(env: KeeperEnv, options: KeeperOptions, signal: AbortSignal): Promise<void> {
  const { machine, intervalMs = backupAgeLimits.intervalMsDefault } = options
  checkBackupSchedule({ machine, intervalMs })
  const disks = options.disks.map((directory) => new BackupDisk({ ...env, signal }, directory))
  const keeper = new Keeper({ ...env, ...options, intervalMs }, env.clock, disks, signal)
  const pause = (ms: number, until: AbortSignal): Promise<void> => sleep(env.clock, ms, until).catch(() => undefined)
  let wake = new AbortController()
  const interrupt = (): void => wake.abort()
  signal.addEventListener('abort', interrupt, { once: true })
  options.changes?.addEventListener('change', interrupt, { signal })
  while (!signal.aborted) {
    // A change during the round has aborted `wake`, so it gets a backup of its own.
    await pause(await keeper.round(), wake.signal)
    if (!wake.signal.aborted) continue
    await pause(settleMs, signal)
    wake = new AbortController()
    keeper.makeDue()
  }
}

type Settings = KeeperOptions & KeeperEnv & { readonly intervalMs: number }

class Keeper {
  readonly #settings: Settings
  readonly #clock: Clock
  readonly #disks: readonly BackupDisk[]
  readonly #signal: AbortSignal
  readonly #afterFailure: Backoff
  /** For a backup that is stored, but lacks its second copy or its claim. That may last, so it backs off further. */
  readonly #afterFlaw: Backoff
  #dueMs = Number.POSITIVE_INFINITY
  #troubledSinceMs: number | undefined

  constructor(settings: Settings, clock: Clock, disks: readonly BackupDisk[], signal: AbortSignal) {
    this.#settings = settings
    this.#clock = clock
    this.#disks = disks
    this.#signal = signal
    this.#afterFailure = new Backoff({ firstMs: retryFirstMs, maxMs: Math.min(retryMaxMs, settings.intervalMs) })
    this.#afterFlaw = new Backoff({ firstMs: retryFirstMs, maxMs: 2 * settings.intervalMs })
  }

  /** The next round that succeeds takes a new backup. Call it only between rounds. */
  makeDue(): void {
    this.#dueMs = this.#clock.monotonicMs()
  }

  /** Resolves to the time until the next round. Never rejects. */
  async round(): Promise<number> {
    const { log } = this.#settings
    try {
      const flaw = await this.#ensureBackup()
      this.#afterFailure.reset()
      const waitMs = Math.max(0, this.#dueMs - this.#clock.monotonicMs())
      if (flaw !== undefined) {
        if (this.#hasLasted()) log.warn('metadata backup incomplete', { reason: flaw })
        return Math.min(waitMs, this.#afterFlaw.next(this.#settings.entropy.unit()))
      }
      this.#afterFlaw.reset()
      this.#troubledSinceMs = undefined
      return waitMs
    } catch (error) {
      if (this.#signal.aborted) return 0
      const reason = asStoreError(error, 'back up the metadata').message
      if (this.#hasLasted()) log.warn('metadata backup failed', { reason })
      else log.info('metadata backup put off', { reason })
      return this.#afterFailure.next(this.#settings.entropy.unit())
    }
  }

  /** Resolves to what the backup still lacks, if anything. */
  async #ensureBackup(): Promise<string | undefined> {
    const { store, machine, intervalMs, log } = this.#settings
    const signal = this.#signal
    const { clusterId, lastBackup } = await store.admin.status({ signal })
    const backups = await MachineBackups.open(clusterId, this.#disks)
    const known = lastBackup?.machines.find((one) => one.machine === machine)
    const nowMs = this.#clock.monotonicMs()
    this.#dueMs = Math.min(this.#dueMs, nowMs + intervalMs - (known?.ageMs ?? 0))
    const copies = known !== undefined && nowMs < this.#dueMs ? await backups.intactCopies(known.index) : []
    let isClaimed = true
    let newest: StoredBackup | undefined = copies[0]
    if (newest === undefined) {
      newest = await backups.add(async (take) => {
        isClaimed = Boolean((await store.admin.backup(take, { schedule: { machine, intervalMs }, signal })).claim)
      })
      copies.push(newest)
      this.#dueMs = this.#clock.monotonicMs() + intervalMs
      log.info('metadata backup stored', { file: newest.file, index: newest.index, bytes: newest.bytes })
    }
    const isSpread = await backups.spread(copies, newest)
    await backups.prune(newest)
    if (!isClaimed) return 'the leader has not recorded it'
    return isSpread ? undefined : `it has no second copy: ${[...backups.faults.values()].join('; ')}`
  }

  /** Call it after each round that had trouble. */
  #hasLasted(): boolean {
    const nowMs = this.#clock.monotonicMs()
    this.#troubledSinceMs ??= nowMs
    return nowMs - this.#troubledSinceMs >= quietMs
  }
}
