/**
 * Finds a wrong record that breaks no assertion (docs/RULES.md, state check rules 3 to 5). The last good backup and the
 * journal must give the next backup. A member also compares its state with the others once, because the fault may be older
 * than its backups.
 *
 * Invariants: a check that cannot run reports that, and no wrong state. The running state is never changed: the meta node is restarted,
 * and its start rebuilds the state.
 */

import { brokenAssertionIn } from '../../base/assert.ts'
import type { Mutex } from '../../base/async/mutex.ts'
import { Backoff } from '../../base/backoff.ts'
import { utf8 } from '../../base/bytes.ts'
import { divergedFile } from '../../meta/common/repair-files.ts'
import { stateFaultIn } from '../../meta/state/failure-note.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'
import { systemCode } from '../../model/disks/file-errors.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import type { Admin } from '../../sdk/api/admin-types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { DiskEnv } from '../backups/disk-io.ts'
import { BackupDisk, type StoredBackup } from '../backups/disk.ts'
import type { BackupStart, Standings } from '../backups/standing.ts'
import type { DataDirectory, DiskDirectory } from '../directories.ts'
import { findJournals, type StoredJournal } from '../journal/stored.ts'
import { metaIdentity, metaName } from '../member/meta-directory.ts'
import { orDamage } from '../metadata/repair-state.ts'
import { describeDifferences, type Differences, mayReplace } from './compare.ts'
import { CheckObstacles } from './obstacles.ts'
import { compareWithPeer } from './peers.ts'
import { isReached, judgeByPeers, mayStop, planCheck } from './plan.ts'
import { changed, type CheckRecord, outvoted, readCheck, showProblem, wasOutvoted, writeCheck } from './record.ts'
import { piecesOf } from './replay.ts'
import { checkStoreName, ScratchState } from './scratch-state.ts'

/** A wrong state or an obstacle is reported this often, so that the task counts as failing. */
const reportMs = 10_000
const stopPollMs = 2000
const busyPollMs = 10_000
const advice = 'See docs/operating/metadata.md, Wrong records'
const obstacleAdvice = 'See docs/operating/backup.md, The check of each backup'
const restFactor = 10
const retry = { firstMs: 1000, maxMs: 3_600_000 }
const quietMsDefault = 600_000
/** The other member waits 30 s for its reader. */
const journalWait = { ms: 500, count: 40 }
/** A rebuild from a larger backup takes many minutes. If the cluster needs this member, that waits for the next start. */
const restartBytesMax = 1024 ** 3

export interface CheckOptions {
  readonly admin: Pick<Admin, 'status' | 'backup'>
  readonly clusterId: string
  readonly memberId: string
  readonly data: DataDirectory
  readonly disks: readonly DiskDirectory[]
  /** Stops the meta node, checks its directory and starts it. */
  readonly restartMember: () => Promise<void>
  /** Shared with the rehearsal of an export, so that the machine loads one copy of the metadata at a time. */
  readonly scratchTurn?: Mutex | undefined
  /** A shorter obstacle, such as a lack of space during a compaction, is not reported. */
  readonly quietMs?: number
  /** The newest backup is damaged, or holds a state that has been replaced. */
  readonly onNeedsBackup: () => void
  /** An older backup may now be pruned. */
  readonly onChecked: () => void
}

type CheckEnv = DiskEnv & Pick<Env, 'entropy' | 'log'>
type KnownBackup = Standings['backups'][number]

interface Outcome {
  readonly change: Partial<CheckRecord>
  /** What the restart of the meta node is to do. */
  readonly cure?: 'rebuild' | 'replace' | undefined
  /** Why the check gave no verdict. */
  readonly skipped?: string
}

export class StateChecker {
  readonly #env: CheckEnv
  readonly #options: CheckOptions
  readonly #signal: AbortSignal
  readonly #stores: NodeStores
  readonly #disks: readonly BackupDisk[]
  readonly #task: Task
  readonly #quietMs: number
  readonly #obstacles: CheckObstacles
  #problem: string | undefined
  #standings: Standings | undefined
  #wake = new AbortController()
  #inUse: readonly StoredBackup[] = []
  #restart: { readonly cure: Outcome['cure']; readonly bytes: number } | undefined
  /** A rebuild that has not helped is not repeated. */
  #rebuiltIndex: number | undefined
  #askedIndex = 0
  /** A second comparison has found the same as the one in the record. */
  #wasOutvotedAgain = false
  /** The damaged copies of the last good backup. */
  readonly #damaged = new Set<string>()

  constructor(env: CheckEnv, options: CheckOptions, signal: AbortSignal) {
    this.#env = env
    this.#options = options
    this.#signal = signal
    this.#stores = options.data.metaStores(metaName)
    this.#disks = options.disks.map((directory) => new BackupDisk({ ...env, signal }, directory))
    this.#task = taskOf(env, 'check the metadata')
    this.#quietMs = options.quietMs ?? quietMsDefault
    this.#obstacles = new CheckObstacles(env.clock, this.#quietMs)
  }

  /** The indexes of the backups that pruning must keep, and whether the state is known to be wrong. */
  async needs(standings: Standings): Promise<{ readonly indexes: readonly number[]; readonly isWrong: boolean }> {
    const record = await this.#record().catch(() => undefined)
    const base = record && planCheck(record, contained(standings.backups), journalsIn(standings)).base
    const indexes = [...this.#inUse, ...(base === undefined ? [] : [base])].map(({ index }) => index)
    return { indexes, isWrong: Boolean(record?.problem) }
  }

  /** Call it after each round of backups. An old cluster version has no journal, and so no check is expected. */
  offer(standings: Standings, hasJournal: boolean): void {
    const [newest] = standings.backups
    const isForeign = newest?.node !== undefined && newest.node !== this.#options.memberId
    if (hasJournal && newest !== undefined) this.#obstacles.sawBackup(newest.name, isForeign)
    this.#standings = standings
    this.wake()
  }

  wake(): void {
    this.#wake.abort()
  }

  /** Resolves at a stop. Never rejects. */
  async run(): Promise<void> {
    const { clock, entropy, log } = this.#env
    const backoff = new Backoff(retry)
    let dueMs = 0
    /** The newest backup at the start of an attempt that missed a file. */
    let missedAt: string | undefined
    this.#signal.addEventListener('abort', () => this.wake(), { once: true })
    // A timer reports, because a step may hang.
    const watch = (): void => {
      timer = clock.after(reportMs, watch)
      this.#reportTrouble()
    }
    let timer = clock.after(reportMs, watch)
    await this.#removeLeftover().catch(() => undefined)
    while (!this.#signal.aborted) {
      this.#wake = new AbortController()
      const startedMs = clock.monotonicMs()
      const newest = this.#standings?.backups[0]?.name
      // On a full disk, the next backup takes the files of a running check. A check that began late would lose them again.
      if (missedAt !== undefined && missedAt !== newest) {
        missedAt = undefined
        dueMs = 0
        backoff.reset()
      }
      let waitMs = Math.max(0, dueMs - startedMs)
      try {
        if (waitMs === 0) {
          waitMs = await this.#step()
          this.#obstacles.stepped(undefined)
        }
        if (waitMs === retry.maxMs) backoff.reset()
      } catch (error) {
        const { code, message, cause } = asStoreError(error, 'check the metadata')
        if (!this.#signal.aborted)
          log[code === 'NO_SPACE' ? 'warn' : 'info']('metadata check put off', { reason: message })
        this.#obstacles.stepped(message)
        missedAt = systemCode(cause) === 'ENOENT' ? newest : undefined
        // The report must end soon after its cause, but long attempts must not keep the machine busy.
        const longestMs = Math.max(this.#quietMs / 2, restFactor * (clock.monotonicMs() - startedMs))
        waitMs = Math.min(backoff.next(entropy.unit()), longestMs)
        dueMs = clock.monotonicMs() + waitMs
      }
      this.#problem = (await this.#record().catch(() => undefined))?.problem
      if (!this.#reportTrouble()) this.#task.succeeded()
      if (this.#signal.aborted) break
      await sleep(clock, this.#problem ? Math.min(waitMs, reportMs) : waitMs, this.#wake.signal).catch(() => undefined)
    }
    timer.cancel()
    this.#task.close()
  }

  /** False if there is none. */
  #reportTrouble(): boolean {
    const obstacle = this.#obstacles.lasting()
    if (this.#problem) this.#task.failed(new StoreError('CORRUPT', `${showProblem(this.#problem)}. ${advice}`))
    // With a code such as NO_SPACE, the task would count as waiting for a cause that has its own finding.
    else if (obstacle !== undefined) this.#task.failed(new Error(`${obstacle}. ${obstacleAdvice}`))
    return Boolean(this.#problem) || obstacle !== undefined
  }

  async #removeLeftover(): Promise<void> {
    if ((await this.#stores.kv.list?.())?.includes(checkStoreName)) await this.#stores.kv.destroy(checkStoreName)
  }

  /** Undefined unless the meta directory is that of the member. Nothing may be written into another one. */
  async #record(): Promise<CheckRecord | undefined> {
    const identity = await metaIdentity(this.#options.data)
    return identity?.node === this.#options.memberId ? readCheck(this.#stores.files, identity) : undefined
  }

  /** The journals of the leader's history, as they are now. */
  async #journals(): Promise<StoredJournal[]> {
    const ids = this.#standings === undefined ? [] : journalsIn(this.#standings).map(({ id }) => id)
    return (await findJournals(this.#disks, this.#options.clusterId)).filter(({ id }) => ids.includes(id))
  }

  /** Resolves to the time until the next step. */
  async #step(): Promise<number> {
    const record = await this.#record()
    if (record === undefined) return this.#idle("the meta directory is not this member's")
    if (this.#standings === undefined) return retry.maxMs
    if (this.#restart !== undefined) return this.#cure(record, this.#restart)
    const stored = contained(this.#standings.backups)
    for (const file of this.#damaged) if (!stored.some((one) => one.file === file)) this.#damaged.delete(file)
    const backups = stored.filter(({ file }) => !this.#damaged.has(file))
    const [newest] = backups
    const isReplaced = record.problem === '' && newest?.incarnation === record.clusterIncarnation
    if (isReplaced && newest.index <= record.wrongIndex && this.#askedIndex < record.wrongIndex) {
      this.#askedIndex = record.wrongIndex
      this.#options.onNeedsBackup()
    }
    const planned = planCheck(record, backups, journalsIn(this.#standings))
    if (planned.base === undefined) return this.#idle('no journal continues an intact backup of this member')
    if (planned.target === undefined) return this.#idle('they are damaged, or came from another member')
    const journals = await this.#journals()
    if (!isReached(planned.target, journals)) throw new StoreError('UNAVAILABLE', 'the journal is behind the backup')
    const { base, target } = planned
    const { scratchTurn } = this.#options
    // The backups may be pruned during a wait, so the check is planned again.
    if (scratchTurn?.isLocked === true) return this.#idle('the rehearsal of an export has not ended', busyPollMs)
    const check = (): Promise<void> => this.#checkAndRecord(record, base, target, journals)
    await (scratchTurn === undefined ? check() : scratchTurn.run(check))
    return 0
  }

  #idle(cause: string, waitMs: number = retry.maxMs): number {
    this.#obstacles.idle(cause)
    return waitMs
  }

  async #checkAndRecord(
    record: CheckRecord,
    base: KnownBackup,
    target: KnownBackup,
    journals: readonly StoredJournal[],
  ): Promise<void> {
    const { clock, log } = this.#env
    const onProgress = (): void => this.#obstacles.progressed()
    const options = { clock, stores: this.#stores, signal: this.#signal, onProgress }
    onProgress()
    this.#inUse = [base, target]
    const { change, cure, skipped } = await ScratchState.with(options, this.#own(base), (state) =>
      this.#check(state, record, { base, target, journals }),
    )
      .catch((error: unknown) => this.#afterFailure(error, record, base, target))
      .finally(() => (this.#inUse = []))
    this.#obstacles.ended(skipped)
    // A start of the meta node may have replaced the state meanwhile.
    if (JSON.stringify(await this.#record()) !== JSON.stringify(record)) return
    await writeCheck(this.#stores.files, changed(record, change))
    if (change.problem) log.error('the metadata is wrong', { reason: showProblem(change.problem) })
    if (cure !== undefined) this.#restart = { cure, bytes: target.bytes }
    if (change.goodIndex === target.index) log.info('metadata backup checked', { file: target.file })
    this.#options.onChecked()
  }

  /** A hung disk blocks one request of each user, so the check does not share the keeper's. */
  #own(backup: StoredBackup): StoredBackup {
    return { ...backup, disk: this.#disks.find(({ path }) => path === backup.disk.path) ?? backup.disk }
  }

  /** A damaged file says nothing about the state, and a later backup takes its place. */
  async #afterFailure(error: unknown, record: CheckRecord, base: StoredBackup, target: StoredBackup): Promise<Outcome> {
    const { code, message } = asStoreError(error, 'replay the journal')
    if (brokenAssertionIn(error) !== undefined && base.index === record.goodIndex) {
      const problem = `meta node ${record.node} has applied an entry that its last good backup rejects: ${message}`
      return { change: { wrongIndex: target.index, problem } }
    }
    if (code !== 'CORRUPT' && stateFaultIn(error) === undefined) throw error
    this.#env.log.warn('metadata backup not checked', { file: target.file, reason: message })
    const isDamaged = async (backup: StoredBackup): Promise<boolean> =>
      typeof (await orDamage(this.#own(backup).disk.verify(backup))) === 'string'
    if (await isDamaged(target)) return { change: { wrongIndex: target.index }, skipped: message }
    const hasOtherCopy = this.#standings?.backups.some(
      ({ name, file }) => name === base.name && file !== base.file && !this.#damaged.has(file),
    )
    if (hasOtherCopy !== true || !(await isDamaged(base)))
      return { change: { goodIndex: base.index + 1, isCompared: false }, skipped: message }
    this.#damaged.add(base.file)
    return { change: {}, skipped: message }
  }

  async #check(
    state: ScratchState,
    record: CheckRecord,
    { base, target, journals }: { base: KnownBackup; target: KnownBackup; journals: readonly StoredJournal[] },
  ): Promise<Outcome> {
    if (!(await state.advance(journals, { index: target.index, digest: target.digest ?? 0 })))
      throw new StoreError('CORRUPT', `no intact journal leads to ${target.file}`)
    const differences = await state.compare(piecesOf(this.#own(target), state.pause))
    const { meta, clusterVersion } = await this.#options.admin.status({ signal: this.#signal })
    const { memberId } = this.#options
    if (differences.count > 0) {
      const mayRebuild = mayReplace(differences, meta.length === 1, false) && this.#rebuiltIndex !== base.index
      const problem = `the state of meta node ${memberId} differs from its backup and journal in ${describeDifferences(differences)}`
      return {
        change: { goodIndex: base.index, wrongIndex: target.index, problem },
        cure: mayRebuild ? 'rebuild' : undefined,
      }
    }
    // Two backups of a wrong state agree with each other. The second comparison needs no unbroken journal.
    if (record.problem !== '' && !wasOutvoted(record) && base.index !== record.goodIndex)
      return { change: { wrongIndex: target.index } }
    const passed = { goodIndex: target.index, problem: '', wantsRebuild: false }
    const peers = meta.filter(({ id, role }) => id !== memberId && ['leader', 'follower'].includes(role))
    const full = meta.filter(({ role }) => role !== 'witness')
    const hasAll = peers.length === full.length - 1 && full.every(({ reachable }) => reachable)
    if (record.isCompared && base.index === record.goodIndex) return { change: passed }
    const found = hasAll ? await this.#compareWith(peers, state, base.disk) : undefined
    if (found === undefined) return { change: { ...passed, isCompared: false, problem: record.problem } }
    const verdict = judgeByPeers(found)
    if (verdict === 'confirmed') return { change: { ...passed, isCompared: true } }
    const details = found.map((one, at) => `${peers[at]?.id} in ${one.count}`).join(' and from ')
    const problem = `the state of meta node ${memberId} differs from that of ${details} of its records`
    const change = { ...passed, isCompared: false, problem }
    if (verdict === 'undecided') return { change }
    if (wasOutvoted(record) && this.#wasOutvotedAgain) return { change, cure: 'replace' }
    // The others may share a wrong record that their own next check removes. A replacement would copy it.
    // The second comparison can follow the first at once, so only the third is a whole interval of backups later.
    this.#wasOutvotedAgain = wasOutvoted(record)
    return { change: { ...change, ...outvoted(problem, clusterVersion) } }
  }

  /** Undefined if a member or the journal fails. The next check then tries again. */
  async #compareWith(
    peers: readonly { readonly id: string; readonly address: string }[],
    state: ScratchState,
    { sumInto }: BackupDisk,
  ): Promise<Differences[] | undefined> {
    const signal = this.#signal
    const advance = async (start: Pick<BackupStart, 'index' | 'digest'>): Promise<void> => {
      for (let left = journalWait.count; !(await state.advance(await this.#journals(), start)); left--) {
        if (left === 0) throw new StoreError('UNAVAILABLE', `the journal has not reached entry ${start.index}`)
        await sleep(this.#env.clock, journalWait.ms, signal)
      }
    }
    const found: Differences[] = []
    try {
      for (const peer of peers) {
        // The long part of the replay comes before the other member opens its image.
        await state.advance(await this.#journals(), { index: Number.MAX_SAFE_INTEGER, digest: 0 })
        const { admin } = this.#options
        found.push(await compareWithPeer({ admin, peer, state, sumInto, signal, advance }))
      }
      this.#obstacles.compared(undefined)
      return found
    } catch (error) {
      if (signal.aborted) throw error
      const reason = asStoreError(error, 'compare the members').message
      this.#env.log.info('metadata not compared', { reason })
      this.#obstacles.compared(reason)
      return undefined
    }
  }

  /** Waits until the cluster has all its other members. */
  async #cure(record: CheckRecord, { cure, bytes }: { cure: Outcome['cure']; bytes: number }): Promise<number> {
    const { admin, restartMember } = this.#options
    const { meta, codes } = await admin.status({ signal: this.#signal })
    const isNeeded =
      codes.some(({ code }) => code === 'META_ONE_COPY') ||
      !mayStop(meta, this.#options.memberId, this.#env.clock.wallMs())
    if (record.problem !== '' && isNeeded) return stopPollMs
    this.#restart = undefined
    if (record.problem === '') return 0
    const { files } = this.#stores
    if (cure === 'replace') await files.write(divergedFile, utf8(String(record.clusterIncarnation)))
    else {
      const isPutOff = meta.length < 3 && bytes > restartBytesMax
      const next = isPutOff ? '. The next start of this server rebuilds it, so restart it when you can' : ''
      this.#rebuiltIndex = record.goodIndex
      await writeCheck(files, { ...record, problem: record.problem + next, wantsRebuild: true })
      if (isPutOff) return 0
    }
    await restartMember()
    return 0
  }
}

function contained(backups: Standings['backups']): KnownBackup[] {
  return backups.filter(({ standing }) => standing === 'contained')
}

function journalsIn({ journals }: Standings): StoredJournal[] {
  return journals.flatMap(({ journal, standing }) => (standing === 'contained' ? [journal] : []))
}
