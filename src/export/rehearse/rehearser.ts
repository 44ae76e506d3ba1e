/** A member's part in the rehearsal of an export: it asks for its turn, runs the trial, and reports (docs/operating/rescue.md). */

import { sampleBytesMax, withinBudget } from '../../archive/rehearse/budget.ts'
import type { Mutex } from '../../base/async/mutex.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { rescueLimits, type RescueReport, type RescueTurn, rescueVersion } from '../../model/rescue/rescue.ts'
import type { Env } from '../../ports/env.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Admin } from '../../sdk/api/admin-types.ts'
import { sleep, throwIfAborted, withSignal } from '../../sdk/call/scope.ts'
import type { DiskEnv } from '../../server/backups/disk-io.ts'
import { BackupDisk } from '../../server/backups/disk.ts'
import type { DiskDirectory } from '../../server/directories.ts'
import { isFault, type Witness } from './confirm.ts'
import type { TrialFindings, TrialSite } from './types.ts'

const versionPollMs = 30_000
/** The loaded state and the places of the chunks take about three times the backup, with a compaction. */
const backupFactor = 3
const baseBytes = 16 * 2 ** 20

type RehearserEnv = DiskEnv & Pick<Env, 'log'> & { readonly crypto: Crypto }

export interface RehearserOptions {
  readonly store: Witness & { readonly admin: Pick<Admin, 'status' | 'rescue'> }
  readonly machine: string
  readonly clusterId: string
  readonly disks: readonly DiskDirectory[]
  /** Shared with the check of the state, so that the machine loads one copy of the metadata at a time. */
  readonly scratchTurn: Mutex
  readonly site: TrialSite
  /** Starts a new backup, because the present one may be the cause. */
  readonly onFailed: () => void
}

interface UsableDisk {
  readonly disk: BackupDisk
  readonly roomBytes: number
  readonly backupBytes: number
}

export class Rehearser {
  readonly #env: RehearserEnv
  readonly #options: RehearserOptions
  readonly #signal: AbortSignal
  readonly #disks: readonly BackupDisk[]

  constructor(env: RehearserEnv, options: RehearserOptions, signal: AbortSignal) {
    this.#env = env
    this.#options = options
    this.#signal = signal
    this.#disks = options.disks.map((directory) => new BackupDisk({ ...env, signal }, directory))
  }

  /** Resolves at a stop. Never rejects. The leader notices a member that cannot ask, so failed calls are only repeated. */
  async run(): Promise<void> {
    const { store, machine, site } = this.#options
    const signal = this.#signal
    let hasVersion = false
    for (let waitMs: number = rescueLimits.pollMs; await this.#rest(waitMs);) {
      waitMs = rescueLimits.pollMs
      try {
        if (!hasVersion) {
          hasVersion = (await store.admin.status({ signal })).clusterVersion >= rescueVersion
          if (hasVersion) await withSignal(site.clear((await this.#usable()).map(({ disk }) => disk.path)), signal)
          else waitMs = versionPollMs
        }
        const turn = hasVersion ? await store.admin.rescue.poll(machine, { signal }) : null
        if (turn !== null) await this.#take(turn)
      } catch (error) {
        if (!signal.aborted)
          this.#env.log.debug('rehearsal put off', { reason: asStoreError(error, 'rehearse').message })
      }
    }
  }

  /** False at a stop. */
  #rest(ms: number): Promise<boolean> {
    return sleep(this.#env.clock, ms, this.#signal).then(
      () => true,
      () => false,
    )
  }

  /** Tells the leader at each interval that the trial runs, and then its result until that is recorded. */
  async #take(turn: RescueTurn): Promise<void> {
    const signal = this.#signal
    let report: RescueReport | undefined
    const ended = this.#rehearse().then((result) => void (report = result))
    for (let isRecorded = false; !isRecorded;) {
      const rest = this.#rest(rescueLimits.pollMs)
      await (report === undefined ? Promise.race([ended, rest]) : rest)
      throwIfAborted(signal)
      const sent = report
      isRecorded = await this.#options.store.admin.rescue.report(turn, sent, { signal }).then(
        () => sent !== undefined,
        () => false,
      )
    }
  }

  /** Never rejects. */
  async #rehearse(): Promise<RescueReport> {
    const { scratchTurn, onFailed } = this.#options
    const signal = this.#signal
    const report = await scratchTurn
      .run(() => this.#trial(), signal)
      .then((findings) => this.#judge(findings))
      .catch((error: unknown): RescueReport => {
        const { code, message } = asStoreError(error, 'rehearse')
        return { outcome: code === 'NO_SPACE' ? 'skipped' : 'failed', cause: message, proof: null }
      })
    if (signal.aborted) return report
    const { outcome, cause, proof } = report
    this.#env.log[outcome === 'passed' ? 'info' : 'warn']('export rehearsal ended', { outcome, cause, ...proof })
    if (outcome === 'failed') onFailed()
    return report
  }

  /** A failed disk has its own finding. */
  async #usable(): Promise<UsableDisk[]> {
    const look = async (disk: BackupDisk): Promise<UsableDisk> => {
      await disk.checkCluster(this.#options.clusterId)
      return { disk, roomBytes: (await disk.room()).roomBytes, backupBytes: (await disk.list())[0]?.bytes ?? 0 }
    }
    return (await Promise.all(this.#disks.map((disk) => look(disk).catch(() => [])))).flat()
  }

  async #trial(): Promise<TrialFindings> {
    const usable = await this.#usable()
    const scratch = usable.toSorted((a, b) => b.roomBytes - a.roomBytes)[0]?.disk
    if (scratch === undefined) throw new StoreError('IO', 'none of its disks answers')
    const roomBytes = async (): Promise<number> => (await scratch.room()).roomBytes
    const place = { clock: this.#env.clock, signal: this.#signal, disk: scratch.path, roomBytes }
    const neededBytes = baseBytes + backupFactor * Math.max(...usable.map(({ backupBytes }) => backupBytes))
    const order = { disks: usable.map(({ disk }) => disk.path), scratchDisk: scratch.path, sampleBytes: sampleBytesMax }
    // A process that waits for a hung disk cannot be killed, and must not hold up the check of the state.
    return withinBudget(place, neededBytes, (budget) =>
      withSignal(
        this.#options.site.run(order, () => budget.progressed(), budget.signal),
        budget.signal,
      ),
    )
  }

  async #judge({ proof, suspects }: TrialFindings): Promise<RescueReport> {
    for (const suspect of suspects) {
      const name = quote(`${suspect.bucket}/${suspect.key}`)
      const verdict = await isFault(this.#env.crypto, this.#options.store, suspect, this.#signal).catch(
        (error: unknown) => asStoreError(error, 'ask the cluster'),
      )
      if (verdict === true) return { outcome: 'failed', cause: `${name}: ${suspect.problem}`, proof: null }
      if (verdict !== false)
        return {
          outcome: 'skipped',
          cause: `${name} could not be compared with the cluster: ${verdict.message}`,
          proof: null,
        }
    }
    return { outcome: 'passed', cause: '', proof }
  }
}
