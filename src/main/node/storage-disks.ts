/**
 * Opens the disks of a storage node in parallel, each with a share of the I/O threads.
 *
 * A disk that fails to open does not stop the others. It is reported to meta as failed, by id if its identity is
 * readable, else by directory. A slow disk (large or rebuilding index) joins later, and repair waits as for a node
 * restart. The start fails if no disk opens, or on an operator error: a directory that is locked, belongs to another
 * node or cluster, or has a newer format. Under `holdfast server`, the node starts even without a disk, and opens a known
 * disk when it appears.
 */

import { stat } from 'node:fs/promises'
import { join, resolve as resolvePath } from 'node:path'
import { withRunningTimeout } from '../../base/async/timeout.ts'
import type { ChurnSet } from '../../base/churn-map.ts'
import type { StorageConfig } from '../../config/types.ts'
import { withFaults } from '../../drivers/fs/faulty-extents.ts'
import { openExtentFiles } from '../../drivers/fs/extents.ts'
import { createFiles } from '../../drivers/fs/files.ts'
import { createFolder } from '../../drivers/fs/folder.ts'
import { fileError, systemCode } from '../../model/disks/file-errors.ts'
import { ioThreads } from '../../drivers/fs/thread-pool.ts'
import { areIndexesIsolated, createThreadedLevelFactory } from '../../drivers/leveldb/thread/factory.ts'
import { filesystemId, hostName, machineId } from '../../drivers/system/machine-id.ts'
import { headroomOf, reserveOf } from '../../model/disks/reserve.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import { backupFolderName } from '../../server/backups/names.ts'
import { backupRoomIn } from '../../server/backups/room.ts'
import { absenceOf, awaitDisk } from '../../server/start/await-disk.ts'
import { inspectDisk } from '../../server/start/inspect-disks.ts'
import type { DiskFault, Host, OpenedDisks } from '../../storage/disks.ts'
import { openReopeningDisk } from '../../storage/engine/recovery/reopening-disk.ts'
import { keptOfReserve } from '../../storage/engine/log/free-extents.ts'
import { readIdentity } from '../../storage/engine/recovery/identity-file.ts'
import { Hang } from '../../storage/engine/types.ts'
import { unavailableDisk } from '../../storage/unavailable-disk.ts'
import type { DiskEngine } from '../../storage/types.ts'
import type { DiskOptions } from '../../storage/engine/types.ts'
import type { NodeEnv } from '../compose.ts'
import { rejectForeignFiles, withOwner } from './disk-directory.ts'
import { diskPaths } from './disks/disk-paths.ts'
import { hasEnoughThreads, ioShare, threadsWanted } from './disks/io-threads.ts'

/** Nothing on the disks shows which one is the copy. */
const sameDisk =
  'are the same disk: give only the most recently used one, and keep the other until all chunks are healthy'

/** After this time, the node starts without the disks that are still opening. */
const slowOpenMs = 5000

export interface DisksEnv extends NodeEnv {
  /** One entry per outstanding disk I/O. */
  readonly underWay: ChurnSet<object>
}

interface StartEnv extends DisksEnv {
  /** Directories by device and inode, and by disk id, to detect duplicates. */
  readonly claims: Map<string, string>
  readonly host: Host & { readonly filesystems: Map<string, string> }
}

export interface OpenOptions {
  /** A file of faults to inject. */
  readonly drillFaults?: string | undefined
  /** The paths that have held data of this node. They are never formatted. */
  readonly known?: { readonly clusterId: string; readonly paths: readonly string[] } | undefined
  /** True if other nodes run in this process. */
  readonly sharesProcess?: boolean | undefined
  /** Ends the wait for known disks. */
  readonly signal?: AbortSignal
}

/** A fault whose reason changes while the node waits for the disk. */
interface Absent {
  readonly path: string
  reason: string
}

export interface FirstDisks extends OpenedDisks {
  /** Disks that are still opening. These promises never reject. */
  readonly late: readonly Promise<OpenedDisks>[]
  /** Those of `late` that are being opened, as opposed to awaited. */
  readonly slow: readonly Promise<OpenedDisks>[]
  readonly host: Host
}

/** The extent size, capped at compaction's share of the reserve, so that a full disk can still compact an extent. */
function extentBytesOf(configuredBytes: number, reserveBytes: number): number {
  // Whole chunks and their headers, so that the end of an extent is not wasted.
  const step = limits.chunkBytesDefault
  const steps = Math.floor((reserveBytes * (1 - keptOfReserve.move) - step / 8) / step)
  return Math.min(configuredBytes, steps * step + step / 8)
}

/** The sizes of a disk on a filesystem of `totalBytes`. */
export function diskSizesOf(
  config: Pick<StorageConfig, 'reserveBytes' | 'extentBytes' | 'hasLowPreallocation'>,
  totalBytes: number,
): Pick<DiskOptions, 'extentBytes' | 'extentStepBytes' | 'hasLowPreallocation' | 'reserveBytes' | 'headroomBytes'> {
  const reserveBytes = reserveOf(config.reserveBytes, totalBytes)
  return {
    extentBytes: extentBytesOf(config.extentBytes, reserveBytes),
    extentStepBytes: limits.chunkBytesDefault,
    hasLowPreallocation: config.hasLowPreallocation,
    reserveBytes,
    headroomBytes: headroomOf(reserveBytes, totalBytes),
  }
}

/** Rejects with DISK_FAILED if `work` takes longer than `limitMs`. */
function diskCall<T>(env: DisksEnv, limitMs: number, doing: string, work: Promise<T>): Promise<T> {
  const returned = (): void => void env.underWay.delete(work)
  env.underWay.add(work)
  work.then(returned, returned)
  return withRunningTimeout(env.clock, limitMs, work, () => {
    throw new StoreError('DISK_FAILED', `${doing}: no answer within ${limitMs} ms; check the device and its cable`)
  })
}

/**
 * Throws USAGE if the directory is an alias of another disk, through a link or a second mount. Two engines would
 * destroy the data, and LevelDB's lock excludes only other processes. Returns its device and inode.
 */
async function claimDirectory({ claims, host }: StartEnv, path: string): Promise<string> {
  const { dev, ino } = await stat(path, { bigint: true })
  claim(claims, `${dev}:${ino}`, path, 'are one directory: give each disk once')
  host.filesystems.set(path, filesystemId(host.id, dev))
  return `${dev}:${ino}`
}

function claim(claims: Map<string, string>, what: string, path: string, finding: string): void {
  const other = claims.get(what)
  if (other !== undefined && other !== path) throw new StoreError('USAGE', `disks: ${other} and ${path} ${finding}`)
  claims.set(what, path)
}

/** Throws USAGE if two disks have the same id, as after a copy. Meta would reject both. */
function claimId({ claims }: StartEnv, id: string, path: string): void {
  claim(claims, id, path, sameDisk)
}

async function openOne(
  env: StartEnv,
  config: StorageConfig,
  path: string,
  ioAtOnce: number,
  drillFaults: string | undefined,
): Promise<DiskEngine> {
  const { diskProbeMs, diskSuspectMs, diskFailMs, scrub, compaction } = config
  const look = async () => {
    await rejectForeignFiles(path)
    const real = await openExtentFiles(path)
    const inode = await claimDirectory(env, path)
    const extents = drillFaults === undefined ? real : withFaults(real, drillFaults)
    return { extents, inode, space: await extents.space() }
  }
  const { extents, inode, space } = await diskCall(env, diskFailMs, `open disk ${path}`, look())
  const kv = createThreadedLevelFactory(path, inode)
  const backups = createFolder(join(path, backupFolderName))
  const backupRoom = (): Promise<number> => diskCall(env, diskFailMs, `list ${path}`, backupRoomIn(backups))
  const engine = await openReopeningDisk(
    { ...env, metrics: env.metrics.with({ path }), files: createFiles(path), extents, kv, backupRoom },
    {
      path,
      nodeId: config.id,
      ...diskSizesOf(config, space.total),
      compaction,
      scrub,
      probeMs: diskProbeMs,
      health: { suspectMs: diskSuspectMs, failMs: diskFailMs },
      ioAtOnce,
    },
  )
  try {
    claimId(env, engine.id, path)
    // Open files would keep the operator from unmounting it.
    engine.onFailed(() => env.clock.after(0, () => void engine.close().catch(() => undefined)))
    return engine
  } catch (error) {
    await engine.close()
    throw error
  }
}

/** True for errors that affect only one disk. */
function isDiskFault(error: StoreError): boolean {
  return error.code === 'IO' || error.code === 'CORRUPT' || error.code === 'DISK_FAILED' || error.code === 'NO_SPACE'
}

function faultOf(error: unknown, path: string): StoreError {
  const doing = `open disk ${path}`
  return isStoreError(error) || systemCode(error) === undefined ? asStoreError(error, doing) : fileError(error, doing)
}

/** A failed engine for a disk that did not open. Undefined unless its identity is readable, unique and this node's. */
async function failedEngine(
  env: StartEnv,
  config: StorageConfig,
  path: string,
  { message: reason, cause }: StoreError,
): Promise<DiskEngine | undefined> {
  const sum = (bytes: Uint8Array, out: Uint8Array, at: number): void => env.hasher.sumInto(bytes, out, at)
  try {
    const identity = await diskCall(env, config.diskFailMs, `read ${path}`, readIdentity(createFiles(path), path, sum))
    if (identity === undefined || (identity.nodeId ?? config.id) !== config.id) return undefined
    const { diskId, clusterId, clusterIncarnation } = identity
    claimId(env, diskId, path)
    const hungIn = cause instanceof Hang ? cause.kind : undefined
    return unavailableDisk({ id: diskId, path, clusterId, clusterIncarnation, reason, hungIn })
  } catch {
    return undefined
  }
}

/** Reports a directory that did not open: as a failed disk if it can be identified, else as a fault. */
async function leftOut(env: StartEnv, config: StorageConfig, path: string, error: StoreError): Promise<OpenedDisks> {
  const fault = { path, reason: error.message }
  env.log.error('disk left out', fault)
  const lost = isDiskFault(error) ? await failedEngine(env, config, path, error) : undefined
  return lost === undefined ? { engines: [], faults: [fault] } : { engines: [lost], faults: [] }
}

/** Waits for a slow disk. The node already serves `clusterId`, so a disk of another cluster is left out. */
async function awaitSlowDisk(
  env: StartEnv,
  config: StorageConfig,
  path: string,
  opening: Promise<DiskEngine>,
  clusterId: string | undefined,
): Promise<OpenedDisks> {
  env.log.warn('a disk takes long to open, the node starts without it', { path })
  try {
    const engine = await opening
    if (engine.clusterId === undefined || engine.clusterId === clusterId) return { engines: [engine], faults: [] }
    await engine.close()
    throw new StoreError(
      'WRONG_CLUSTER',
      `disk ${path} belongs to a different cluster than the other disks of this node`,
    )
  } catch (error) {
    return leftOut(env, config, path, faultOf(error, path))
  }
}

/** An operator can end these faults while the node runs. Another attempt after any other could harm a dying disk. */
function isWorthRetrying({ code, message }: StoreError): boolean {
  return code === 'LOCKED' || /permission denied|not permitted|read-only/i.test(message)
}

/** Finds the known disks that are absent, and opens each when it is back. */
function knownDisks(
  env: StartEnv,
  config: StorageConfig,
  { known, signal = new AbortController().signal }: OpenOptions,
) {
  const disksEnv = { clock: env.clock, hasher: env.hasher, paths: diskPaths }
  const owner = { clusterId: known?.clusterId ?? '', nodeId: config.id }
  const inspect = async (path: string): Promise<Absent[]> => {
    const reason = absenceOf(await inspectDisk(disksEnv, path), owner)
    return reason === undefined ? [] : [{ path, reason }]
  }
  const openWhenBack = async (absent: Absent, open: (path: string) => Promise<DiskEngine>): Promise<OpenedDisks> => {
    env.log.error('disk left out', { ...absent })
    for (;;) {
      try {
        await awaitDisk(disksEnv, owner, absent, signal)
        return { engines: [await open(absent.path)], faults: [] }
      } catch (cause) {
        if (signal.aborted) return { engines: [], faults: [absent] }
        const error = faultOf(cause, absent.path)
        if (!isWorthRetrying(error)) return leftOut(env, config, absent.path, error)
        absent.reason = error.message
      }
    }
  }
  return {
    has: (path: string): boolean => known?.paths.includes(path) === true,
    findAbsent: async (): Promise<Absent[]> => (await Promise.all((known?.paths ?? []).map(inspect))).flat(),
    openWhenBack,
  }
}

/** Waits until all promises settle, or until `forMs` has passed and, if it `needsOne`, one is fulfilled. Pending ones yield undefined. */
export async function settleWithin<T>(
  clock: Clock,
  opening: readonly Promise<T>[],
  forMs: number,
  needsOne = true,
): Promise<(PromiseSettledResult<T> | undefined)[]> {
  const ends = opening.map((): PromiseSettledResult<T> | undefined => undefined)
  const all = Promise.allSettled(
    opening.map((one, i) =>
      one.then(
        (value) => void (ends[i] = { status: 'fulfilled', value }),
        (reason: unknown) => void (ends[i] = { status: 'rejected', reason }),
      ),
    ),
  )
  let over: () => void = () => undefined
  const timeout = new Promise<void>((resolve) => {
    over = resolve
  })
  const timer = clock.after(forMs, over)
  const served = Promise.any(opening).then(
    () => timeout,
    () => undefined,
  )
  await Promise.race([all, needsOne ? served : timeout])
  timer.cancel()
  return [...ends]
}

function shareOfThreads({ log }: DisksEnv, disks: number, sharesProcess: boolean): number {
  const threads = ioThreads()
  const share = ioShare(threads, disks, sharesProcess)
  if (disks > 1 && (!hasEnoughThreads(threads) || share * disks > threads)) {
    const advice = `start with UV_THREADPOOL_SIZE=${threadsWanted(disks, sharesProcess)}`
    log.warn('few I/O threads', { threads, disks, advice })
  }
  return share
}

/**
 * Opens every disk. Rejects with USAGE, LOCKED, WRONG_CLUSTER or
 * INCOMPATIBLE_VERSION, or with the first disk's error if none opens.
 */
export async function openDisks(
  world: DisksEnv,
  config: StorageConfig,
  options: OpenOptions = {},
): Promise<FirstDisks> {
  const host = { id: machineId(), name: hostName(), filesystems: new Map<string, string>() }
  const env = { ...world, claims: new Map<string, string>(), host }
  const all = config.disks.map((path) => resolvePath(path))
  if (new Set(all).size !== all.length) throw new StoreError('USAGE', 'disks: a directory is given twice')
  const share = shareOfThreads(env, all.length, options.sharesProcess === true)
  const open = (path: string): Promise<DiskEngine> =>
    openOne(env, config, path, share, options.drillFaults).catch(async (error: unknown) => {
      throw await withOwner(path, error)
    })
  const known = knownDisks(env, config, options)
  const absent = await known.findAbsent()
  const paths = all.filter((path) => !absent.some((one) => one.path === path))
  const opening = paths.map(open)
  // A known node registers even without a disk, so that the leader can tell a slow start from a loss.
  let ends = await settleWithin(env.clock, opening, slowOpenMs, !paths.every(known.has))
  const isNew = (end: (typeof ends)[number]): boolean =>
    end?.status === 'fulfilled' && end.value.clusterId === undefined
  // Meta refuses an empty disk while another one of the node is missing.
  if (ends.some(isNew)) ends = await Promise.allSettled(opening)
  const engines: DiskEngine[] = []
  const errors = new Map<string, StoreError>()
  for (const [i, end] of ends.entries()) {
    const path = paths[i] ?? ''
    if (end?.status === 'fulfilled') engines.push(end.value)
    else if (end !== undefined) errors.set(path, faultOf(end.reason, path))
  }
  for (const [path, error] of errors) {
    // A killed process keeps the lock of a hung disk until that disk answers.
    if (!known.has(path) || !(isDiskFault(error) || error.code === 'LOCKED') || !isWorthRetrying(error)) continue
    errors.delete(path)
    absent.push({ path, reason: error.message })
  }
  const [first] = engines.length === 0 && !all.some(known.has) ? errors.values() : []
  let stop = [...errors.values()].find((error) => !isDiskFault(error)) ?? first
  const faults: DiskFault[] = [...absent]
  for (const [path, error] of stop === undefined ? errors : []) {
    const left = await leftOut(env, config, path, error)
    engines.push(...left.engines)
    faults.push(...left.faults)
  }
  const clusters = new Set(engines.flatMap((engine) => engine.clusterId ?? []))
  if (clusters.size > 1) {
    const message = `disks of ${clusters.size} clusters in one node: all disks of a node must belong to one cluster`
    stop = new StoreError('WRONG_CLUSTER', message)
  }
  if (stop !== undefined) {
    await Promise.allSettled(engines.map((engine) => engine.close()))
    throw stop
  }
  if (!areIndexesIsolated() && (all.length > 1 || options.sharesProcess === true))
    env.log.warn('the indexes share one compaction thread')
  const [clusterId = options.known?.clusterId] = clusters
  const slow = ends.flatMap((end, i) =>
    end === undefined ? [awaitSlowDisk(env, config, paths[i] ?? '', opening[i] as Promise<DiskEngine>, clusterId)] : [],
  )
  const late = [...slow, ...absent.map((one) => known.openWhenBack(one, open))]
  return { engines, faults, late, slow, host }
}
