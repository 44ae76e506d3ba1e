/**
 * `holdfast server`: checks a start, makes the machine part of a cluster if it is not, and runs it.
 *
 * Invariants: only `--init` creates a cluster, and only on empty directories. A refused start changes nothing.
 */

import { existsSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import { environmentName } from '../../config/environment.ts'
import { loadConfig } from '../../config/load.ts'
import { metaOptions, storageOptions } from '../../config/options.ts'
import { serverVariables, rootAccessKeyVariable, serverOptions } from '../../config/options/server.ts'
import { masterKeyVariable, readMasterKey } from '../../config/secrets.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { hostName } from '../../drivers/system/machine-id.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { Enrollment } from '../enrollment/enrollment.ts'
import type { JoinRequest } from '../enrollment/join.ts'
import { readToken } from '../enrollment/token-file.ts'
import { readClusterFile, serverStateName } from '../local/cluster-file.ts'
import { readAdminKey, securityFiles } from '../local/security-files.ts'
import { makeDirectory } from '../process/directories.ts'
import type { Start } from '../service/command.ts'
import { Supervisor } from '../supervisor/supervisor.ts'
import { addressesOf, choosePlace, keepPlace } from './addresses.ts'
import { type Layout, metaDirectory } from './child-arguments.ts'
import { assignDisks, checkEmpty, checkUsable, type Disk, followLinks, inspectDisks, ownersOf } from './directories.ts'
import { lockDirectory } from './directory-lock.ts'
import { createCluster, initNames, removeInit, type Setup, tokenPath } from './first-member.ts'
import { Machine } from './machine.ts'
import { lostLine, MetaMember, metaIdentityIn } from './meta-member.ts'
import { checkPorts, checkReachable } from './port-checks.ts'
import { type Presets, readPresets } from './presets.ts'
import { readyText } from './ready-text.ts'
import { SavedState } from './saved-state.ts'
import { directoryOf, type ServerSettings, serverSettings } from './settings.ts'

/** The children of a killed supervisor need up to this long to end. */
const orphansMs = 13_000

/** Takes the secrets and this command's own options out of the environment, which its children inherit. */
function takeEnvironment(): NodeJS.ProcessEnv {
  const environment = { ...process.env }
  const options = serverOptions.map(({ name }) => environmentName(name))
  for (const name of [...options, ...serverVariables, masterKeyVariable]) delete process.env[name]
  return environment
}

/** A faulty variable or file would otherwise stop a child at every start. Returns warnings. */
async function checkChildSettings({ certificate, s3Config }: ServerSettings): Promise<readonly string[]> {
  const optional = [...metaOptions, ...storageOptions].filter(({ required }) => required !== true)
  const { warnings } = loadConfig(optional, { flags: {}, environment: process.env })
  if (s3Config !== undefined) {
    const { s3Service } = await import('../service/clients.ts')
    loadConfig(s3Service.options, { flags: {}, environment: {}, file: s3Config })
  }
  if (certificate !== undefined) {
    const { watchWebCertificate } = await import('../../drivers/tls/web-certificate.ts')
    ;(await watchWebCertificate(certificate, () => undefined)).close()
  }
  return warnings
}

/** Throws USAGE if a flag contradicts what the cluster has recorded of this machine. */
function checkUnchanged(settings: ServerSettings, assignment: Assignment): void {
  const given = [
    ['machine', settings.name, assignment.name],
    ['zone', settings.zone, assignment.zone],
  ] as const
  for (const [flag, asked, recorded] of given) {
    if (asked === undefined || asked === recorded) continue
    const advice = `give that, or run "holdfast machine remove ${assignment.name}" and join again with empty directories`
    throw new StoreError('USAGE', `${settings.dir} has joined with --${flag} ${recorded}, not ${asked}: ${advice}`)
  }
}

/** How long the ports may stay taken. Throws USAGE for a directory of `holdfast up`. */
function portWaitMs(dir: string, state: SavedState): number {
  const file = readClusterFile(dir)
  if (file !== undefined && file.machine === undefined) {
    throw new StoreError('USAGE', `${dir} holds a cluster of "holdfast up": start it with that, or give another --data`)
  }
  const wasKilled = (file?.pid ?? 0) !== 0 || state.current.unfinished !== undefined
  return wasKilled ? orphansMs : 0
}

class ServerStart {
  readonly #layout: Layout
  readonly #state: SavedState
  readonly #supervisor: Supervisor
  readonly #member: MetaMember
  readonly #signal: AbortSignal

  constructor(layout: Layout, state: SavedState, supervisor: Supervisor, member: MetaMember, signal: AbortSignal) {
    this.#layout = layout
    this.#state = state
    this.#supervisor = supervisor
    this.#member = member
    this.#signal = signal
  }

  /** `before`: the assignment that the data directory holds, if any. */
  setup(disks: readonly Disk[], before: Assignment | undefined): Setup {
    const { settings, addresses } = this.#layout
    const { host, port, webNames: s3Names } = addresses
    const name = settings.name ?? before?.name ?? hostName().slice(0, 63)
    const request: JoinRequest = { name, host, port, zone: settings.zone, s3Names, ...ownersOf(disks) }
    return { layout: this.#layout, member: this.#member, request, signal: this.#signal }
  }

  async init(disks: readonly Disk[], given: Parameters<typeof createCluster>[1]): Promise<Enrollment> {
    const { settings } = this.#layout
    const { dir } = settings
    const used = disks.find(({ state }) => state === 'used')
    if (used !== undefined) {
      const ways = 'use --join or --restore for that cluster, or give empty disks'
      throw new StoreError(
        'WRONG_CLUSTER',
        `--init needs empty disks, but ${used.path} holds data of a cluster: ${ways}`,
      )
    }
    const setup = this.setup(disks, undefined)
    // Nothing was stored in a cluster whose start was interrupted, so it is made again.
    const isRepeated = this.#state.current.unfinished === 'init'
    checkEmpty(
      settings,
      (name) => name.startsWith(`${serverStateName}.part-`) || (isRepeated && initNames.includes(name)),
    )
    const existed = existsSync(dir)
    try {
      await removeInit(dir, initNames.slice(0, -1))
      await this.#state.update({ unfinished: 'init' })
      makeDirectory(join(dir, 'logs'))
      return await createCluster(setup, given)
    } catch (error) {
      await this.#supervisor.stopAll()
      await removeInit(dir)
      if (!existed && existsSync(dir)) rmdirSync(dir)
      throw error
    }
  }

  async join(
    address: string,
    token: string,
    disks: readonly Disk[],
    before: Assignment | undefined,
  ): Promise<Enrollment> {
    const { settings, addresses } = this.#layout
    const { request, signal } = this.setup(disks, before)
    // A meta directory without an enrollment is that of a separate process, which this machine takes over.
    const meta = before === undefined ? await metaIdentityIn(settings.dir) : undefined
    const own = { ...request, metaId: meta?.node, clusterId: request.clusterId ?? (meta?.clusterId || undefined) }
    return Enrollment.join(settings.dir, { address, token, request: own, listenHost: addresses.nodeListen, signal })
  }
}

function noClusterError({ dir }: ServerSettings, state: SavedState): StoreError {
  const { unfinished } = state.current
  const ways = 'give --init to create a cluster, or --join HOST to join one. Check that the directory is mounted'
  return new StoreError(
    'USAGE',
    unfinished === undefined
      ? `${dir} belongs to no cluster: ${ways}`
      : `the --${unfinished} in ${dir} was interrupted: run it again`,
  )
}

function presetWarnings({ rootKey, warnings }: Presets, dir: string): readonly string[] {
  const { accessKeyId, secretAccessKey } = (rootKey && readAdminKey(securityFiles(dir).adminKey)) ?? {}
  if (accessKeyId === rootKey?.accessKeyId && secretAccessKey === rootKey?.secretAccessKey) return warnings
  const advice = 'change keys with "holdfast key add" and "holdfast key revoke"'
  return [
    `${rootAccessKeyVariable} and its secret are ignored, because they apply only when a cluster is created: ${advice}`,
  ]
}

/** Runs a machine until `stopped`. */
export async function runServer({ values, stopped, ready, warn }: Start): Promise<void> {
  const stopping = new AbortController()
  void stopped.then(() => stopping.abort())
  const environment = takeEnvironment()
  const dir = directoryOf(values)
  await lockDirectory(followLinks(dir))
  const state = new SavedState(dir)
  const settings = serverSettings(values, state.current.options)
  const presets = readPresets(environment)
  const warnings = [...values.warnings, ...(await checkChildSettings(settings))]
  checkUsable('the data directory', dir)
  checkUsable('the meta directory', metaDirectory(dir))
  const waitMs = portWaitMs(dir, state)
  let before = await Enrollment.open(dir)
  const joinAddress = before === undefined || state.current.isUnknown === true ? settings.join : undefined
  const action = settings.start === 'restore' ? 'restore' : joinAddress ? 'join' : before ? 'restart' : settings.start
  if (action === undefined || (state.current.unfinished === 'restore' && action !== 'restore')) {
    throw noClusterError(settings, state)
  }
  const token = joinAddress === undefined ? '' : readToken(settings.tokenFile, environment)
  const masterKey =
    action === 'init' || action === 'restore' ? readMasterKey(settings.masterKeyFile, environment) : undefined
  if (before !== undefined) checkUnchanged(settings, before.assignment)
  const place = before === undefined ? await choosePlace(settings) : keepPlace(settings, before.assignment)
  const layout = { settings, addresses: addressesOf(settings, place) }
  const disks = await inspectDisks(settings)
  // The meta node that a machine takes over may have to answer the join, so it can still be running.
  const takesOver = action === 'join' && existsSync(metaDirectory(dir))
  await checkPorts(layout.addresses, { meta: !takesOver, waitMs })
  const isMoving = before !== undefined && before.assignment.host !== place.host
  if (isMoving || action === 'init' || action === 'restore') await checkReachable(layout.addresses)
  if (isMoving) before = await Enrollment.open(dir, place)

  const say = (line: string): void => void process.stderr.write(`holdfast: ${line}\n`)
  const supervisor = new Supervisor({ dir, single: settings.single, say })
  const member = new MetaMember(layout, supervisor, say)
  const start = new ServerStart(layout, state, supervisor, member, stopping.signal)
  try {
    if (action === 'restore') {
      const { restoreCluster } = await import('./restore.ts')
      const { json, text } = await restoreCluster(start.setup(disks, before?.assignment), masterKey, state, warn)
      return ready(json, text)
    }
    const enrollment =
      joinAddress === undefined
        ? (before ?? (await start.init(disks, { rootKey: presets.rootKey, masterKey })))
        : await start.join(joinAddress, token, disks, before?.assignment)
    const { assignment } = enrollment
    const nodes = assignDisks(disks, assignment, state.current.disks, settings.acceptsEmpty)
    const { member: own, members } = assignment
    if (
      own !== undefined &&
      members.every(({ id }) => id === own.id) &&
      !existsSync(join(metaDirectory(dir), 'raft-identity'))
    ) {
      throw new StoreError('DATA_LOST', lostLine(dir, own.id))
    }
    await state.update({ options: settings.saved, unfinished: undefined, isUnknown: undefined })
    makeDirectory(join(dir, 'logs'))
    for (const warning of [...warnings, ...presetWarnings(presets, dir)]) warn(warning)
    const env = { clock: createNodeClock(), log: createJsonLog({ level: 'warn', fields: { by: 'server' } }) }
    const tokenFile = action === 'init' && existsSync(tokenPath(dir)) ? tokenPath(dir) : undefined
    const machine = new Machine(
      { env, layout, state, supervisor, member, say },
      {
        enrollment,
        disks: nodes,
        presets,
        onReady: (cluster, replicas) =>
          ready({ ready: true, ...cluster }, readyText(layout, { cluster, replicas, tokenFile })),
      },
    )
    await machine.run(stopping.signal).catch(async (error: unknown) => {
      if (isStoreError(error) && error.code === 'NOT_FOUND') await state.update({ isUnknown: true })
      throw error
    })
  } catch (error) {
    if (!stopping.signal.aborted) throw error
  } finally {
    await supervisor.stopAll()
  }
}
