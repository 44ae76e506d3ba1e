/** Runs the job of an archive: connects each scheduled task to the store. */

import { isPostdated } from '../../core/meta/time/hold.ts'
import { damagedPointsOf } from '../../core/archive/damage.ts'
import { folders, isDataFile } from '../../core/archive/names.ts'
import { isDiscarding } from '../../core/archive/schedule.ts'
import { scrubRate } from '../../core/archive/scrub-pace.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import {
  archiveCommand,
  type ArchiveAccess,
  archiveAccessOf,
  type ArchiveSpec,
  archiveSpecOf,
  parsedObject,
} from '../../model/archive/spec.ts'
import { archiveNotes, type RehearsalReport } from '../../model/archive/state.ts'
import { rehearsalAllowance } from '../../model/archive/traffic.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { jobLimits } from '../../model/replication/jobs.ts'
import { absence } from '../../replication/archive/directory/marker.ts'
import { checkOwner, claimArchive, writerOf } from '../../replication/archive/owner.ts'
import type { JobRun, JobRunner } from '../../replication/jobs/types.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import { prune } from '../prune/prune.ts'
import { refillLost, RefillMemory } from '../refill/refill.ts'
import { keepingPoint, newestPointSafeMs } from '../restore/restore-notes.ts'
import { makePoint } from '../run/make-point.ts'
import { findDamage } from '../store/damaged-points.ts'
import { wrongKey } from '../store/keys.ts'
import { openArchive } from '../store/open.ts'
import { verifyNext } from '../store/verify-next.ts'
import type { Archive, ListedPoint, PointList } from '../types.ts'
import { updateLocation } from './location.ts'
import { describePoint, readNotes, replaceNotes, saveNotes } from './notes.ts'
import type { ArchiverPorts } from './ports.ts'
import { absenceOfJob } from './presence.ts'
import { onlyAddsRequests } from './requests.ts'
import { Scheduler, type TaskBodies, type TaskContext } from './scheduler.ts'
import { saveServerOptions } from './server-options.ts'

const nothingRead = { readBytes: 0, shareRead: 0, tookMs: 0, fullRestoreMs: null, damagedFiles: [] }
/** Each is downloaded again every day, to notice a repair at the store. */
const damagedPacksMax = 16

function restorable({ points, unreadable }: PointList): ListedPoint[] {
  const check = points.length === 0 ? unreadable.findLast(({ keyCheck }) => keyCheck)?.keyCheck : undefined
  if (check) throw wrongKey(`the archiver lacks the master key with the check value ${check}, which the points need`)
  return points.filter(({ state }) => state !== 'draft')
}

class ArchiveTasks implements TaskBodies {
  readonly #ports: ArchiverPorts
  readonly #run: JobRun
  readonly #spec: ArchiveSpec
  readonly #access: ArchiveAccess
  readonly #refills = new RefillMemory()
  /** The id of the point that a rehearsal reads now. */
  #rehearsing: string | undefined

  constructor(ports: ArchiverPorts, run: JobRun) {
    this.#ports = ports
    this.#run = run
    this.#spec = archiveSpecOf(run.job)
    this.#access = archiveAccessOf(run.job, run.secret)
  }

  list(context: TaskContext): Promise<void> {
    return this.#using(context, 'read', (archive) => this.#list(archive, context))
  }

  point(context: TaskContext): Promise<void> {
    const run = this.#run
    const { excluded, lockMs, rate, basePoint } = this.#spec
    return this.#using(context, 'write', async (archive, confirmOwner) => {
      const clusterId = await this.#clusterId(context)
      const earlierScanMs = context.state().scanMs
      const damaged = await readNotes(run, archiveNotes.damagedFiles)
      await saveServerOptions(this.#ports, run, context)
      const { sequence } = await makePoint(this.#ports.env, {
        store: run.store,
        archive,
        scratch: this.#ports.scratch(run.job, 'work'),
        excluded,
        lockMs,
        rate,
        damaged: new Set(damaged.map(({ key }) => key)),
        isBase: ({ id, image }) => image.clusterId === clusterId || id === basePoint,
        confirmLease: async () => void (await confirmOwner().then(() => run.save({}))),
        onProgress: ({ phase, doneBytes, totalBytes, scanMs }) => {
          if (scanMs > 0) context.update({ scanMs, earlierScanMs })
          context.onProgress({ subject: phase, unit: 'bytes', done: doneBytes, total: totalBytes || null })
        },
        signal: context.signal,
      })
      await saveNotes(run, archiveNotes.damagedFiles, 'removeNotes', damaged)
      await this.#list(archive, context)
      if ((context.state().newest?.sequence ?? -1) >= sequence) return
      throw new StoreError('UNAVAILABLE', 'the store does not return the point that it has accepted')
    })
  }

  prune(context: TaskContext): Promise<void> {
    const { signal } = context
    const { admin } = this.#run.store
    const protectedIds = new Set<string>()
    // A rehearsal or an `archive get` can start while pruning runs.
    const confirmJob = async (): Promise<void> => {
      const gets = (await admin.jobs.list({ signal })).jobs.filter(({ kind }) => kind === 'archive-get')
      const read = gets.map(({ state }) => (parsedObject(state) as { point?: string } | undefined)?.point)
      for (const id of [...read, this.#rehearsing, context.state().proven?.point]) if (id) protectedIds.add(id)
      await this.#run.save({})
    }
    return this.#using(context, 'write', async (archive, confirmOwner) => {
      const confirmLease = (): Promise<void> => confirmOwner().then(confirmJob)
      await this.#list(archive, context)
      if (await this.#needsBase(context)) protectedIds.add(this.#spec.basePoint ?? '')
      const unfinished = context.state().firstPointMs === undefined ? 'first' : 'next'
      const discards = isDiscarding(this.#spec, context.state()) ? unfinished : undefined
      context.update({ hasPruned: true })
      await this.#run.save({ state: JSON.stringify(context.state()) })
      await confirmLease()
      await archive.files.removeTemporary?.()
      const { confirmedMs } = await admin.clockStatus({ signal })
      const options = {
        archive,
        keep: this.#spec.keep,
        protectedIds,
        damagedPoints: context.state().damagedPoints,
        confirmedMs,
        discards,
        confirmLease,
        signal,
      } as const
      const { missingFiles, stopped } = await prune(this.#ports.env, { ...options, graceMs: this.#ports.pruneGraceMs })
      await this.#noteDamage(context, missingFiles)
      await this.#list(archive, context)
      await this.#markPoints(archive, context)
      // A rule can be added at any time. The check comes last, so that it stops no pruning.
      await archive.files.checkLifecycle()
      if (stopped !== undefined) throw new StoreError('CONDITION_FAILED', stopped)
    })
  }

  async rehearsal(context: TaskContext): Promise<void> {
    const { signal, onProgress } = context
    const cursor = context.state().rehearsalCursor ?? ''
    let point: ListedPoint | undefined
    const without = (outcome: 'failed' | 'skipped', cause: string): RehearsalReport => ({
      ...nothingRead,
      outcome,
      cause,
      point: point?.id ?? '',
      cursor,
    })
    onProgress({ subject: '', unit: 'bytes', done: 0, total: null })
    const report = await this.#using(context, 'read', async (archive) => {
      await this.#checkOwner(archive, context)
      point = restorable(await archive.points()).at(-1)
      if (point === undefined)
        return without('failed', `the store has no readable point: run ${archiveCommand('run', this.#run.job.name)}`)
      this.#rehearsing = point.id
      const onCursor = (next: string): void => context.update({ rehearsalCursor: next })
      const { timeMs } = await this.#run.store.admin.clockStatus({ signal })
      const readBytesMax = rehearsalAllowance(this.#spec, timeMs - (context.state().rehearsalStartMs ?? Number.NaN))
      context.update({ rehearsalStartMs: timeMs })
      const request = {
        access: this.#access,
        rate: this.#spec.rate,
        readBytesMax,
        point,
        cursor,
        onCursor,
        onProgress,
        signal,
      }
      const { env, rehearse } = this.#ports
      if (rehearse === undefined) return without('skipped', 'this archiver cannot rehearse')
      // The operator has one key, not all those of this machine. The listing finds the earlier ones.
      const only = archive.masterKeys().filter((key) => masterKeyCheck(env.crypto, key) === point?.image.masterKeyCheck)
      return this.#using(
        context,
        'read',
        (own) => own.points().then(() => rehearse({ ...request, archive: own })),
        only,
      )
    }).catch((error: unknown) => without('failed', asStoreError(error, 'rehearse').message))
    throwIfAborted(signal)
    // A disk that was unplugged has not failed its rehearsal.
    const away =
      report.outcome === 'passed' ? undefined : await absenceOfJob(this.#ports.directories, this.#run.job, signal, true)
    if (away !== undefined) throw absence(away)
    const { damagedFiles, cursor: rehearsalCursor, ...result } = report
    await this.#noteDamage(context, damagedFiles)
    // The next pruning repeats this, and reports a store that fails.
    await this.#using(context, 'read', (archive) => this.#markPoints(archive, context)).catch(() => undefined)
    throwIfAborted(signal)
    const rehearsal = {
      ...result,
      cause: result.cause.slice(0, jobLimits.noteBytesMax),
      timeMs: (await this.#run.store.admin.clockStatus({ signal })).timeMs,
      damagedFiles: damagedFiles.length,
      pointBytes: point?.image.bytes ?? 0,
      damagedPoints: context.state().damagedPoints?.count,
    }
    context.update({ rehearsal, rehearsalCursor, ...(result.outcome === 'passed' && { proven: rehearsal }) })
    this.#rehearsing = undefined
    if (result.outcome === 'passed') return
    const what = result.outcome === 'failed' ? 'failed' : 'was skipped'
    throw new StoreError('CONDITION_FAILED', `the rehearsal ${what}: ${rehearsal.cause}`)
  }

  async scrub(context: TaskContext): Promise<void> {
    const { state, update, onProgress, signal } = context
    const now = async (): Promise<number> => (await this.#run.store.admin.clockStatus({ signal })).timeMs
    const [before, nowMs] = [state().scrub, await now()]
    const isOpen = before !== undefined && before.endedMs === undefined
    const startedMs = isOpen && !isPostdated(before.startedMs, nowMs) ? before.startedMs : nowMs
    const cursor = isOpen ? before.cursor : ''
    const onCursor = (name: string): void => update({ scrub: { startedMs, cursor: name } })
    onCursor(cursor)
    const { env } = this.#ports
    // Not `#using`, which would report a file that pruning has just removed.
    const files = this.#ports.openFiles(this.#access, signal)
    const archive = openArchive(env, { files, masterKeys: await this.#ports.masterKeys() })
    await this.#checkOwner(archive, context)
    let isDamaged = false
    const request = { archive, cursor, onCursor, rate: scrubRate(this.#spec, state()), onProgress, signal }
    const hasEnded = await verifyNext(env.clock, request, (name) => {
      isDamaged = true
      return this.#noteDamage(context, [name])
    })
    if (isDamaged) await this.#markPoints(archive, context)
    if (!hasEnded) return
    const ended = { startedMs, endedMs: await now() }
    update({ scrub: { ...ended, cursor: '' }, scrubbed: ended })
  }

  async refill(context: TaskContext): Promise<void> {
    const { restoredPoint } = this.#spec
    const refill = (archive: Archive): Promise<unknown> =>
      refillLost(this.#ports.env, {
        store: this.#run.store,
        archive,
        points: async () => {
          const points = restorable(await archive.points()).reverse()
          return points.sort((a, b) => Number(b.id === restoredPoint) - Number(a.id === restoredPoint))
        },
        isSource: restoredPoint !== undefined,
        memory: this.#refills,
        onProgress: context.onProgress,
        signal: context.signal,
      })
    await this.#using(context, 'read', async (archive) => {
      if (restoredPoint === undefined || !(await this.#awaitsRefill(context))) return refill(archive)
      const { env } = this.#ports
      const { timeMs } = await this.#run.store.admin.clockStatus({ signal: context.signal })
      const note = {
        files: archive.files,
        pointId: restoredPoint,
        holder: await this.#clusterId(context),
        // The command that began the restore has kept the point so far.
        afterMs: Math.min(newestPointSafeMs, this.#run.job.createdMs + newestPointSafeMs - timeMs),
        onFailure: (reason: string) => env.log.info('the restore cannot keep its point from pruning', { reason }),
      }
      return keepingPoint(env, note, () => refill(archive))
    })
  }

  async #clusterId({ signal }: TaskContext): Promise<string> {
    return (await this.#run.store.admin.status({ signal })).clusterId
  }

  async #awaitsRefill({ signal }: TaskContext): Promise<boolean> {
    return (await this.#run.store.chunks.refill.list({ from: 0, scans: false, signal })).awaitedBytes > 0
  }

  /** The restored point stays until the cluster has all its data, and a complete point of its own. */
  async #needsBase(context: TaskContext): Promise<boolean> {
    if (this.#spec.basePoint === undefined) return false
    return context.state().newestComplete?.clusterId !== (await this.#clusterId(context)) || this.#awaitsRefill(context)
  }

  /** After a takeover, the points say nothing about this cluster, and the new owner's pruning would look like a loss. */
  async #checkOwner({ files }: Archive, context: TaskContext): Promise<void> {
    if (!this.#spec.readOnly) await checkOwner(files, await writerOf(this.#run.store, context.signal))
  }

  /** Only the tasks that write use the cache, because they run one at a time. */
  async #using<T>(
    context: TaskContext,
    mode: 'read' | 'write',
    use: (archive: Archive, confirmOwner: () => Promise<void>) => Promise<T>,
    keys?: readonly Uint8Array[],
  ): Promise<T> {
    const ports = this.#ports
    const { signal } = context
    const files = ports.openFiles(this.#access, signal)
    const confirmOwner =
      mode === 'write' ? await claimArchive(files, await writerOf(this.#run.store, signal)) : () => Promise.resolve()
    const cache = mode === 'write' ? ports.scratch(this.#run.job, 'cache') : undefined
    const damaged = new Set<string>()
    const onDamage = (name: string): void => void (damaged.size < jobLimits.notesMax && damaged.add(name))
    try {
      return await use(
        openArchive(ports.env, { files, masterKeys: keys ?? (await ports.masterKeys()), cache, onDamage }),
        confirmOwner,
      )
    } finally {
      await this.#noteDamage(context, [...damaged])
    }
  }

  async #noteDamage({ state, update, signal }: TaskContext, names: readonly string[]): Promise<void> {
    const packs = names.filter((name) => isDataFile(name) && name.startsWith(folders.packs))
    if (packs.length > 0)
      update({ damagedPacks: [...new Set([...(state().damagedPacks ?? []), ...packs])].slice(-damagedPacksMax) })
    const entries = this.#spec.readOnly ? [] : names.filter(isDataFile).map((key) => ({ key }))
    await saveNotes(this.#run, archiveNotes.damagedFiles, 'addNotes', entries)
    if (entries.length > 0) update({ damagedMs: (await this.#run.store.admin.clockStatus({ signal })).timeMs })
  }

  /** A rehearsal proves only the newest point, and a new point replaces a lost file only for itself. */
  async #markPoints(archive: Archive, { state, update }: TaskContext): Promise<void> {
    const points = restorable(await archive.points())
    const before = state().damagedPacks ?? []
    const damage = await findDamage(archive, points, before)
    update({
      damagedPoints: damagedPointsOf(points, damage.points),
      // Another task may have added a pack meanwhile.
      damagedPacks: (state().damagedPacks ?? []).filter(
        (name) => !before.includes(name) || damage.suspects.includes(name),
      ),
    })
  }

  /** The status shows only what the store lists, so it also notices points that have vanished. */
  async #list(archive: Archive, context: TaskContext): Promise<void> {
    const { state, update, signal } = context
    const run = this.#run
    const list = await archive.points()
    await this.#checkOwner(archive, context)
    if (!this.#spec.readOnly) await updateLocation(this.#ports, run.store, this.#spec.place, context)
    const points = restorable(list).map(describePoint)
    const { timeMs } = await run.store.admin.clockStatus({ signal })
    const stored = new Set([...points, ...list.unreadable.filter(({ keyCheck }) => keyCheck)].map(({ id }) => id))
    const known = await readNotes(run, archiveNotes.points)
    const gone = known.filter(({ key }) => !stored.has(key)).length
    const { hasPruned, proven } = state()
    // Pruning never removes every point.
    if (gone > 0 && !this.#spec.readOnly && (!hasPruned || gone === known.length)) update({ vanishedMs: timeMs })
    if (proven !== undefined && !stored.has(proven.point)) update({ proven: undefined })
    await replaceNotes(
      run,
      archiveNotes.points,
      points.map((point) => ({ key: point.id, data: JSON.stringify(point) })),
    )
    const affected = restorable(list).at(-1)?.affected.names ?? []
    await replaceNotes(
      run,
      archiveNotes.affectedObjects,
      affected.map(({ key, ...rest }, index) => ({ key, versionId: String(index), data: JSON.stringify(rest) })),
    )
    const { firstPointMs = timeMs } = state()
    update({
      newest: points.at(-1),
      newestComplete: points.findLast((point) => point.state === 'complete'),
      keyChangedMs: points.slice(1).findLast((point, before) => point.masterKeyCheck !== points[before]?.masterKeyCheck)
        ?.timeMs,
      hasPruned: false,
      unreadablePoints: list.unreadable.length,
      ...(points.length > 0 && { firstPointMs: isPostdated(firstPointMs, timeMs) ? timeMs : firstPointMs }),
    })
  }
}

export function archiveRunner(ports: ArchiverPorts): JobRunner {
  /** By name, the archives whose directory this machine has missed since its last run. */
  const missed = new Set<string>()
  const look = async (job: JobRun['job'], signal: AbortSignal, isDoubted: boolean): Promise<string | undefined> => {
    const cause = await absenceOfJob(ports.directories, job, signal, isDoubted)
    if (cause !== undefined) missed.add(job.name)
    return cause
  }
  const obstacle: JobRunner['obstacle'] = ({ job, signal }) => look(job, signal, missed.has(job.name))
  const runner = async (run: JobRun): Promise<void> =>
    new Scheduler(run, new ArchiveTasks(ports, run), {
      wasAbsent: missed.delete(run.job.name),
      absence: (signal, isDoubted) => look(run.job, signal, isDoubted),
    }).run()
  return Object.assign(runner, { follows: onlyAddsRequests, obstacle })
}
