/**
 * `holdfast server --restore --from`: loads a point into an empty machine, and runs its nodes until the chunks are refilled.
 *
 * Invariants: it changes no file of the archive. It replaces no cluster and no used disk. Repeating the command continues it.
 */

import { randomBytes } from 'node:crypto'
import { resolve as resolvePath } from 'node:path'
import { refillPoint } from '../../../archive/restore/refill-point.ts'
import { keepingPoint, newestPointSafeMs, renewRestoreNote } from '../../../archive/restore/restore-notes.ts'
import { serverOptionsIn } from '../../../archive/restore/server-options.ts'
import { sourceName } from '../../../archive/restore/source-job.ts'
import { choosePoint, passedPoints } from '../../../archive/store/choose-point.ts'
import { openArchive } from '../../../archive/store/open.ts'
import type { ListedPoint, PointList } from '../../../archive/types.ts'
import { assert } from '../../../base/assert.ts'
import { readArchiveAccess } from '../../../cli/archive/access.ts'
import { isPointTime, readPointTime } from '../../../cli/data/rewind/given-time.ts'
import { plural } from '../../../cli/format.ts'
import { WorkReporter } from '../../../cli/tasks/work.ts'
import { masterKeyVariable, readMasterKeys } from '../../../config/secrets.ts'
import { choiceOf, type ConfigValues, listOf, switchOf, textOf } from '../../../config/values.ts'
import { zlibCompressor } from '../../../drivers/archive/compressor.ts'
import { nodeCrypto } from '../../../drivers/system/crypto.ts'
import { masterKeyCheck } from '../../../model/access/key-ring.ts'
import { archiveJobName } from '../../../model/archive/spec.ts'
import type { ServerOptions } from '../../../model/archive/state.ts'
import { memberAddresses } from '../../../model/enrollment/machines.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { shortList } from '../../../model/short-list.ts'
import type { Store } from '../../../sdk/api/types.ts'
import { isOnlyMember } from '../../../server/member/meta-directory.ts'
import { openFiles } from '../../archiver/files.ts'
import { createNodeEnv } from '../../compose.ts'
import { followLinks } from '../../node/disks/disk-paths.ts'
import type { Start } from '../../service/command.ts'
import { checkUnusedDirectory } from '../checks/directories.ts'
import { lockDirectory } from '../checks/directory-lock.ts'
import { type CheckedStart, checkStart } from '../checks/start.ts'
import { certificateOf } from '../child-arguments.ts'
import { withOwnClient } from '../own-client.ts'
import { directoryOf, optional } from '../settings.ts'
import { becomeOwner } from '../../process/owner.ts'
import { startCommand } from '../steps/start-command.ts'
import { giveEmptyDisks } from '../systemd/ownership.ts'
import { loadPoint, type Source } from './load.ts'
import { optionsLeft, withOriginalOptions } from './options.ts'
import { choiceLines, damageLines, type Outcome, resultText } from './text.ts'

/** Runs the meta and storage nodes, without S3 and without jobs, until `signal` aborts. */
export type RunNodes = (checked: CheckedStart, onReady: () => void, signal: AbortSignal) => Promise<unknown>

function without(values: ConfigValues, name: string): ConfigValues {
  const { [name]: _dropped, ...byName } = values.byName
  return { ...values, byName }
}

/** Returns the point whose restore this command continues, if any. Throws unless the machine is empty otherwise. */
function checkMachine({ state, before, disks, layout }: CheckedStart): string | undefined {
  const { dir } = layout.settings
  const { restoredPoint, unfinished } = state.current
  if (before !== undefined && unfinished !== 'archive') {
    if (restoredPoint !== undefined && unfinished === undefined && isOnlyMember(before.assignment)) return restoredPoint
    const ways = `start it with "${startCommand(dir)}", or give another --data and other disks. "holdfast archive get POINT BUCKET --into NEW" restores into a running cluster`
    throw new StoreError('ALREADY_EXISTS', `${dir} already holds a cluster, which --from never replaces: ${ways}`)
  }
  const used = disks.find((disk) => disk.state === 'used')
  if (used !== undefined) {
    const ways =
      'give other disks. If only the metadata is lost, --restore without --from recovers newer data from this one'
    throw new StoreError('WRONG_CLUSTER', `--from needs empty disks, but ${used.path} holds data of a cluster: ${ways}`)
  }
  checkUnusedDirectory(state, layout.settings, 'archive')
  return undefined
}

function pointOf(list: PointList, wanted: string | undefined, begun: string | undefined, dir: string): ListedPoint {
  const point = choosePoint(list, wanted ?? begun)
  if (begun === undefined || point.id === begun) return point
  const ways = `leave out --point to continue that restore. Point ${point.id} needs an empty --data and empty disks`
  throw new StoreError('ALREADY_EXISTS', `${dir} already holds point ${begun}: ${ways}`)
}

async function refill(store: Store, source: Source): Promise<Omit<Outcome, 'clusterId'>> {
  const { env, refillsNow, warn, signal } = source
  const { jobs, alerts, defaults } = store.admin
  const paused = (await jobs.list({ signal })).jobs.filter((job) => job.paused)
  if (refillsNow && paused.some(({ kind, name }) => kind === 'archive' && name === sourceName))
    await jobs.change(archiveJobName(sourceName), { paused: false }, { signal })
  const onRetry = (cause: string): void => warn(`trying again: ${cause}`)
  return {
    missing: refillsNow ? await refillPoint(env, { ...source, store, onRetry }) : undefined,
    replicas: (await defaults.get({ signal })).currentReplicas,
    pausedJobs: paused.flatMap(({ kind, name }) => (kind === 'archive' ? [] : { kind, name })),
    suspendedAlerts: (await alerts.list({ signal })).targets.filter(({ state }) => state === 'suspended').length,
  }
}

/** `stop` aborts the signal of `source`. */
async function refillMachine(
  checked: CheckedStart,
  source: Source,
  runNodes: RunNodes,
  stop: () => void,
): Promise<Outcome> {
  const assignment = checked.before?.assignment
  assert(assignment?.member !== undefined, 'a restored machine is a member')
  const certificate = certificateOf(checked.layout.settings, 'meta', assignment.member.id)
  let running: Promise<unknown> | undefined
  try {
    await new Promise<unknown>((resolve) => {
      running = runNodes(checked, () => resolve(undefined), source.signal).finally(stop)
      running.then(resolve, resolve)
    })
    const outcome = await withOwnClient(source.env, memberAddresses(assignment), certificate, (store) =>
      refill(store, source),
    )
    return { clusterId: assignment.clusterId, ...outcome }
  } finally {
    stop()
    // If a node has failed, that is the cause.
    await running
  }
}

async function finish(
  start: Start,
  { state, layout }: CheckedStart,
  source: Source,
  outcome: Outcome,
  { passed, original }: { readonly passed: readonly string[]; readonly original: ServerOptions | undefined },
): Promise<void> {
  const left = original && optionsLeft(original.options, layout.settings.saved)
  const { id, state: pointState, image, storedMs, affected } = source.point
  const { timeMs, objects, bytes, excluded } = image
  const point = { id, state: pointState, timeMs, storedMs, objects, bytes, excluded }
  start.ready(
    { restored: true, refilled: source.refillsNow, point, passedPoints: passed, ...outcome, optionsLeft: left ?? null },
    resultText(layout, source, outcome, left),
  )
  const { missing } = outcome
  if (missing !== undefined) {
    const problem = `${plural(missing.chunks, 'chunk')} could not be restored (${missing.cause})`
    throw new StoreError(
      'DATA_LOST',
      `${problem}. All else is restored. After the start, "holdfast fsck" lists the objects`,
    )
  }
  if (source.refillsNow) await state.update({ restoredPoint: undefined })
  else if (pointState === 'partial') {
    const problem = `point ${id} is partial: it lacks data of ${plural(affected.count, 'object')}`
    throw new StoreError(
      'DATA_LOST',
      `${problem}. Go on with the steps above. After the refill, "holdfast fsck" lists the objects`,
    )
  }
  if (passed.length > 0) {
    const problem = `the changes after point ${id} are not restored, because ${plural(passed.length, 'later point')} cannot be read`
    throw new StoreError(
      'DATA_LOST',
      `${problem} (${shortList(passed)}). All else is restored, so go on with the steps above`,
    )
  }
}

/** Keeps the point from the original's pruning during `work`, and for a week if the data is copied later. */
async function withKeptPoint<T>(source: Source, work: () => Promise<T>): Promise<T> {
  const { env, archive, point, points, refillsNow, warn } = source
  let hasWarned = false
  const onFailure = (cause: string): void => {
    const advice = 'if the original still runs, run "holdfast archive pause" there until the restore ends'
    if (!hasWarned) warn(`cannot keep the point from pruning (${cause}): ${advice}`)
    hasWarned = true
  }
  const note = { files: archive.files, pointId: point.id, holder: randomBytes(8).toString('hex'), onFailure }
  if (!refillsNow) return renewRestoreNote(env, note).then(work)
  const isNewest = point === points.findLast(({ state }) => state !== 'draft')
  return keepingPoint(env, { ...note, afterMs: isNewest ? newestPointSafeMs : 0 }, work)
}

export async function restoreFromArchive(
  start: Start,
  environment: NodeJS.ProcessEnv,
  runNodes: RunNodes,
  stopping: AbortSignal,
): Promise<void> {
  const flag = (name: string): string | undefined => optional(start.values, name, textOf)
  const dir = directoryOf(start.values)
  const given = flag('point')
  const time = given !== undefined && isPointTime(given) ? readPointTime(given, Date.now(), environment) : undefined
  const wanted = time?.point ?? given
  const refillsNow = choiceOf(start.values, 'refill', ['now', 'later'])
  const storeFlags = { awsProfile: flag('aws-profile'), remoteCa: flag('remote-ca') }
  const access = readArchiveAccess(textOf(start.values, 'from'), storeFlags, environment)
  const masterKeys = readMasterKeys(flag('master-key-file'), environment)
  if (masterKeys.length === 0)
    throw new StoreError('USAGE', `--from needs the master key: give --master-key-file or ${masterKeyVariable}`)
  // The directory's owner may be unable to read the key file.
  const asked = without(start.values, 'master-key-file')
  await giveEmptyDisks(
    dir,
    (optional(asked, 'disk', listOf) ?? []).map((path) => resolvePath(path)),
  )
  becomeOwner(dir)
  await lockDirectory(await followLinks(dir))
  const checked = await checkStart(asked, environment)
  const begun = checkMachine(checked)
  const ended = new AbortController()
  const signal = AbortSignal.any([stopping, ended.signal])
  const reporter = new WorkReporter(process.stderr, switchOf(asked, 'json'))
  const warn = (line: string): void => {
    reporter.end()
    process.stderr.write(`holdfast: ${line}\n`)
  }
  const env = { ...(await createNodeEnv({ level: 'error' })), crypto: nodeCrypto, compressor: zlibCompressor }
  try {
    const archive = openArchive(env, { files: openFiles(access, signal), masterKeys })
    const list = await archive.points()
    if (time !== undefined) warn(time.reading)
    const point = pointOf(list, wanted, begun, dir)
    if (begun === undefined) choiceLines(list, point, wanted !== undefined).forEach(warn)
    else warn(`${dir} already holds point ${begun}, so this command only refills its missing data`)
    if (begun === undefined) (await damageLines(archive, list, point)).forEach(warn)
    const isKeyExported = masterKeys.some((key) => masterKeyCheck(nodeCrypto, key) === point.image.masterKeyCheck)
    const source = {
      ...list,
      env,
      access,
      archive,
      point,
      isKeyExported,
      refillsNow,
      onWork: reporter.count,
      warn,
      signal,
    }
    // The load meets any failure of the store again, and reports it.
    const original = await serverOptionsIn(archive, point).catch(() => undefined)
    const check = (values: ConfigValues): Promise<CheckedStart> => checkStart(values, environment)
    const values = begun === undefined ? await withOriginalOptions(asked, original?.options ?? {}, check, warn) : asked
    const restored = await withKeptPoint(source, async () => {
      if (begun === undefined) await loadPoint(values === asked ? checked : await check(values), source)
      const restart = await check({ ...values, byName: { ...values.byName, restore: 'off' } })
      const outcome = await refillMachine(restart, source, runNodes, () => ended.abort()).catch((cause: unknown) => {
        const { code, message } = asStoreError(cause, 'refill the chunks')
        const ways = `To continue, repeat this command, or run "${startCommand(dir)}", which refills while it serves`
        throw new StoreError(code, `${stopping.aborted ? 'the restore was stopped' : message}. ${ways}`, { cause })
      })
      return { restart, outcome }
    })
    reporter.end()
    await finish(start, restored.restart, source, restored.outcome, {
      passed: passedPoints(list, point, wanted),
      original,
    })
  } finally {
    reporter.end()
    ended.abort()
    await env.net.close()
  }
}
