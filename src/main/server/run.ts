/** `holdfast server`: checks a start, makes the machine part of a cluster if it is not, and runs it. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Enrollment } from '../../server/enrollment/enrollment.ts'
import { assignDisks } from '../../server/start/assign-disks.ts'
import { recallState } from '../../server/start/state-on-disks.ts'
import { reviveSignal } from '../local/cluster-file.ts'
import { makeDirectory } from '../process/directories.ts'
import type { Start } from '../service/command.ts'
import { Supervisor } from '../supervisor/supervisor.ts'
import { type CheckedStart, checkStart } from './checks/start.ts'
import { composeMachine, type MachineContext, type MachineStart } from './machine-parts.ts'
import { checkOnlyMember, MetaMember } from './meta-member.ts'
import { presetWarnings } from './presets.ts'
import { readyText } from './ready-text.ts'
import { initCluster, tokenPath } from './setup/init.ts'
import { joinCluster, setupOf } from './setup/join.ts'

async function enroll(checked: CheckedStart, member: MetaMember, signal: AbortSignal): Promise<Enrollment> {
  if (checked.action === 'restart' && checked.before !== undefined) return checked.before
  return (checked.action === 'init' ? initCluster : joinCluster)(checked, setupOf(checked, member, signal))
}

async function serve(checked: CheckedStart, context: MachineContext, start: Start, signal: AbortSignal): Promise<void> {
  const { layout, state, presets, startFile, disksEnv } = checked
  const { dir, saved } = layout.settings
  const enrollment = await enroll(checked, context.member, signal)
  if (checked.action === 'join') {
    state.assume({ options: saved })
    await recallState(disksEnv, state, enrollment.assignment, { dir, paths: layout.settings.disks })
  }
  const plan = assignDisks(checked.disks, enrollment.assignment, state.current.disks, layout.settings)
  // With --join, the machine may find members that it does not know of.
  if (layout.settings.join === undefined) checkOnlyMember(dir, enrollment.assignment)
  // The options of a restart are saved only when they have worked.
  const isNew = checked.action !== 'restart' || state.current.unfinished !== undefined
  if (isNew) await state.update({ options: saved, unfinished: undefined, refusal: undefined })
  const { name } = enrollment.assignment
  if ((layout.settings.name ?? name) !== name)
    start.warn(`this machine keeps the name ${name}, under which its disks are known`)
  makeDirectory(join(dir, 'logs'))
  for (const warning of [...checked.warnings, ...plan.warnings, ...presetWarnings(presets, dir)]) start.warn(warning)
  const tokenFile = checked.action === 'init' && existsSync(tokenPath(dir)) ? tokenPath(dir) : undefined
  const onReady: MachineStart['onReady'] = (cluster, replicas) =>
    start.ready({ ready: true, ...cluster }, readyText(layout, { cluster, replicas, tokenFile }))
  try {
    await composeMachine({
      ...context,
      enrollment,
      disks: plan.nodes,
      fresh: plan.fresh,
      disksEnv,
      presets,
      startFile,
      onReady,
    }).run(signal)
  } catch (error) {
    const { code, details } = asStoreError(error, 'run the server')
    if (code === 'NOT_FOUND') await state.update({ refusal: 'unknown' })
    if (details.reason === 'key-revoked') await state.update({ refusal: 'revoked' })
    throw error
  }
}

/** Resolves when the machine has stopped, or when a restore has finished. */
export async function runServer(start: Start): Promise<void> {
  // Scripts that were written for `holdfast up` send this to the pid in cluster.json.
  process.on(reviveSignal, () => undefined)
  const stopping = new AbortController()
  const stop = (): void => stopping.abort()
  start.stopped.then(stop, stop)
  const checked = await checkStart(start.values)
  const { layout, state } = checked
  const say = (line: string): void => void process.stderr.write(`holdfast: ${line}\n`)
  const supervisor = new Supervisor({ dir: layout.settings.dir, single: layout.settings.single, say })
  const member = new MetaMember(layout, supervisor, say)
  try {
    if (checked.action === 'restore') {
      const { restoreCluster } = await import('./setup/restore.ts')
      const setup = setupOf(checked, member, stopping.signal)
      const { json, text } = await restoreCluster(checked, setup, (line) => start.warn(line))
      return start.ready(json, text)
    }
    const env = { clock: createNodeClock(), log: createJsonLog({ level: 'warn', fields: { by: 'server' } }) }
    await serve(checked, { env, layout, state, supervisor, member, say }, start, stopping.signal)
  } catch (error) {
    if (!stopping.signal.aborted || checked.action === 'restore') throw error
  } finally {
    await supervisor.stopAll()
  }
}
