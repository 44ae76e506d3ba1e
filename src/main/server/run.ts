/** `holdfast server`: checks a start, makes the machine part of a cluster if it is not, and runs it. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { tokenVariable } from '../../config/options/server.ts'
import { switchOf } from '../../config/values.ts'
import { openPoster } from '../../drivers/http/http-poster.ts'
import { sendMail } from '../../drivers/mail/smtp.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { asStoreError } from '../../model/errors.ts'
import { Alerter } from '../../server/alerts/alerter.ts'
import { withEmptyNodes } from '../../server/disks/disk-list.ts'
import type { Enrollment } from '../../server/enrollment/enrollment.ts'
import { isOnlyMember } from '../../server/member/meta-directory.ts'
import { assignDisks } from '../../server/start/assign-disks.ts'
import { awaitFirstDisk } from '../../server/start/await-disk.ts'
import { assignedCount } from '../../server/start/process-counts.ts'
import { recallState } from '../../server/start/state-on-disks.ts'
import { TaskRegistry } from '../../telemetry/task-registry.ts'
import { enrollmentEnv } from '../enrollment/compose.ts'
import { reviveSignal } from '../local/cluster-file.ts'
import { followLinks } from '../node/disks/disk-paths.ts'
import { makeDirectory } from '../process/directories.ts'
import { becomeOwner } from '../process/owner.ts'
import type { Start } from '../service/command.ts'
import { Supervisor } from '../supervisor/supervisor.ts'
import type { RunNodes } from './archive-restore/command.ts'
import { keepBallast, makeRoomToStart } from './checks/ballast.ts'
import { isRootInUnit } from './checks/directories.ts'
import { lockDirectory } from './checks/directory-lock.ts'
import { chooseSocketDirectory } from './checks/socket-directory.ts'
import { type CheckedStart, checkStart, takeEnvironment } from './checks/start.ts'
import { sizeThreadPool } from './checks/thread-pool.ts'
import { composeMachine, type MachineContext, type MachineStart } from './machine-parts.ts'
import { checkOnlyMember, MetaMember } from './meta-member.ts'
import { presetWarnings } from './presets.ts'
import { readyText } from './ready-text.ts'
import { checkRestoreFlags, directoryOf } from './settings.ts'
import { withDefaultDirectory } from './setup/default-directory.ts'
import { composeFollower } from './setup/follower.ts'
import { initCluster, tokenPath } from './setup/init.ts'
import { joinCluster, setupOf } from './setup/join.ts'
import { RestoreRequest } from './setup/restore-pause.ts'
import { askSetup, type SetupLink } from './systemd/setup-socket.ts'
import { startAsAsked } from './systemd/unit-start.ts'

async function enroll(checked: CheckedStart, member: MetaMember, signal: AbortSignal): Promise<Enrollment> {
  if (checked.action === 'restart' && checked.before !== undefined) return checked.before
  return (checked.action === 'init' ? initCluster : joinCluster)(checked, setupOf(checked, member, signal))
}

/** Resolves to true if the machine must start again, to follow a restore or to record its address. */
async function serve(
  checked: CheckedStart,
  context: MachineContext,
  start: Start,
  signal: AbortSignal,
): Promise<boolean> {
  const { layout, state, presets, startFile, disksEnv } = checked
  const { dir, saved } = layout.settings
  const { alerter, say } = context
  const enrollment = await enroll(checked, context.member, signal)
  alerter.follow(enrollment, context.env)
  if (checked.action === 'join') {
    state.assume({ options: saved })
    await recallState(disksEnv, state, enrollment.assignment, { dir, paths: layout.settings.disks })
  }
  const plan = assignDisks(checked.disks, enrollment.assignment, state.current.disks, layout.settings)
  // With --join, the machine may find members that it does not know of.
  if (layout.settings.join === undefined) checkOnlyMember(dir, enrollment.assignment)
  if (isOnlyMember(enrollment.assignment) && !layout.settings.acceptsEmpty) {
    const known = checked.disks.filter(({ path }) => path in state.current.disks)
    await awaitFirstDisk(disksEnv, known, say, signal)
  }
  // The options of a restart are saved only when they have worked.
  const isNew = checked.action !== 'restart' || state.current.unfinished !== undefined || !state.hasFile
  if (isNew) await state.update({ options: saved, unfinished: undefined, refusal: undefined })
  const { name, storageIds } = enrollment.assignment
  if ((layout.settings.name ?? name) !== name)
    start.warn(`this machine keeps the name ${name}, under which its disks are known`)
  makeDirectory(join(dir, 'logs'))
  for (const warning of [...checked.warnings, ...plan.warnings, ...presetWarnings(presets, dir, state)])
    start.warn(warning)
  const tokenFile = checked.action === 'init' && existsSync(tokenPath(dir)) ? tokenPath(dir) : undefined
  const { gateway, storage } = checked.counts
  const counts = { gateway, storage: assignedCount(storage, storageIds.length, checked.getsNodes) }
  const isSetup = switchOf(start.values, 'systemd')
  const onReady: MachineStart['onReady'] = (cluster, replicas) =>
    start.ready({ ready: true, ...cluster }, readyText(layout, { cluster, replicas, tokenFile, counts, isSetup }))
  const stopBallast = context.hasServices ? keepBallast(context.env, dir, () => context.member.process) : undefined
  try {
    const machine = composeMachine({
      ...context,
      enrollment,
      disks: withEmptyNodes(plan.nodes, storageIds),
      storageIds,
      workers: gateway,
      fresh: plan.fresh,
      disksEnv,
      presets,
      startFile,
      onReady,
    })
    return await composeFollower(checked, context, enrollment, signal).run(machine, signal)
  } catch (error) {
    if (enrollment.mustMove) return true
    const { code, details } = asStoreError(error, 'run the server')
    if (code === 'NOT_FOUND') await state.update({ refusal: 'unknown' })
    if (details.reason === 'key-revoked') await state.update({ refusal: 'revoked' })
    throw error
  } finally {
    stopBallast?.()
  }
}

/** Set if `holdfast server --systemd` has started this process. */
let setup: SetupLink | undefined

function print(line: string): void {
  setup?.report({ kind: 'line', text: line })
  process.stderr.write(`holdfast: ${line}\n`)
}

/** Resolves to true if the machine must start again. */
async function runOnce(checked: CheckedStart, start: Start, alerter: Alerter, stopping: AbortSignal): Promise<boolean> {
  const say = (line: string): void => {
    alerter.lastLine = line
    print(line)
  }
  const { layout, state } = checked
  const clock = createNodeClock()
  const env = { clock, log: createJsonLog({ level: 'warn', fields: { by: 'server' } }), tasks: new TaskRegistry(clock) }
  const supervisor = new Supervisor({ dir: layout.settings.dir, single: layout.settings.single, say, tasks: env.tasks })
  const member = new MetaMember(layout, supervisor, say)
  const request = new RestoreRequest(layout.settings.dir)
  const signal = AbortSignal.any([stopping, request.signal])
  try {
    const hasServices = !switchOf(start.values, 'restore')
    const follows = await serve(
      checked,
      { env, layout, state, supervisor, member, alerter, say, hasServices },
      start,
      signal,
    )
    if (!signal.aborted) return follows
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    request.close()
    await supervisor.stopAll()
  }
  if (stopping.aborted) return false
  say('the nodes have stopped for a restore, and start again when it ends')
  await request.wait(stopping)
  return !stopping.aborted
}

function alerterOf({ values }: Start): Alerter {
  return new Alerter({ ...enrollmentEnv(directoryOf(values)), openPoster, sendMail })
}

async function restore(start: Start, environment: NodeJS.ProcessEnv, stopping: AbortSignal): Promise<void> {
  if (start.values.byName['from'] === undefined)
    return (await import('./setup/restore.ts')).restoreCluster(start, environment, stopping)
  const runNodes: RunNodes = async (checked, ready, signal) => {
    const alerter = alerterOf(start)
    try {
      return await runOnce(checked, { ...start, ready }, alerter, signal)
    } finally {
      await alerter.stop()
    }
  }
  return (await import('./archive-restore/command.ts')).restoreFromArchive(start, environment, runNodes, stopping)
}

async function run(start: Start): Promise<void> {
  // Scripts that were written for `holdfast up` send this to the pid in cluster.json.
  process.on(reviveSignal, () => undefined)
  const stopping = new AbortController()
  const stop = (): void => stopping.abort()
  start.stopped.then(stop, stop)
  const { values } = start
  const environment = { ...takeEnvironment(), ...setup?.request.variables }
  await sizeThreadPool(values, Boolean(environment[tokenVariable]))
  checkRestoreFlags(values)
  if (switchOf(values, 'restore')) return restore(start, environment, stopping.signal)
  const dir = await followLinks(directoryOf(values))
  if (isRootInUnit(dir)) {
    start.warn(`this server runs as the user holdfast, who owns ${dir}: add --systemd to leave it running`)
    becomeOwner(`${dir}/server.json`)
  }
  await lockDirectory(dir)
  await makeRoomToStart(dir)
  chooseSocketDirectory(dir)
  const alerter = alerterOf(start)
  // The members must hear of a planned stop while they still run.
  start.stopped.then(() => alerter.stop()).catch(() => undefined)
  // Scripts expect one document.
  let wasReady = false
  const ready: Start['ready'] = (json, text) => {
    alerter.ready()
    if (wasReady) print('this machine is ready again')
    else start.ready(json, text)
    wasReady = true
  }
  try {
    for (
      let given = values;
      await runOnce(await checkStart(given, environment), { ...start, ready }, alerter, stopping.signal);
    ) {
      // By now, an empty directory is an unmounted disk again.
      if (wasReady) given = { ...values, byName: { ...values.byName, 'empty-disk': 'refuse' } }
    }
  } catch (error) {
    await alerter.fail(
      asStoreError(error, 'run the server'),
      (process.stderr.isTTY === true || setup !== undefined) && !wasReady,
      stopping.signal,
    )
    throw error
  }
  await alerter.stop()
}

/** Resolves when the machine has stopped, or when a restore has finished. */
export async function runServer(given: Start): Promise<void> {
  const start = { ...given, values: await withDefaultDirectory(given.values, (line) => given.warn(line)) }
  if (!switchOf(start.values, 'restore')) setup = await askSetup(directoryOf(start.values))
  try {
    await run(setup === undefined ? start : startAsAsked(start, setup))
  } catch (error) {
    const { code, message } = asStoreError(error, 'run the server')
    setup?.report({ kind: 'failed', code, message })
    throw error
  }
}
