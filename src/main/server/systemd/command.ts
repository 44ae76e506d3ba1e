/**
 * `holdfast server --systemd`: prepares the machine as root, and leaves the server running under its unit.
 *
 * Invariants: root writes no file of the server. A ready server restarts only if the command changes its options,
 * and the cluster can spare it.
 */

import { existsSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { toHex } from '../../../base/bytes.ts'
import type { Surroundings } from '../../../cli/context.ts'
import { askSecret } from '../../../cli/flag-file.ts'
import { showName } from '../../../cli/format.ts'
import { serverVariables, tokenVariable } from '../../../config/options/server.ts'
import { ioError } from '../../../config/private-file.ts'
import { masterKeyVariable, readMasterKeys } from '../../../config/secrets.ts'
import { type ConfigValues, switchOf } from '../../../config/values.ts'
import { formatToken, parseToken } from '../../../model/enrollment/token.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { currentDisks } from '../../../server/disks/disk-list.ts'
import type { SavedState } from '../../../server/start/saved-state.ts'
import { checkWitnessStart } from '../../../server/member/witness.ts'
import { noDiskReason } from '../../../storage/disks.ts'
import { installedDirectory, isServerProcess } from '../../discovery/candidates.ts'
import { readToken } from '../../enrollment/token-file.ts'
import { clusterDirDefault } from '../../local/cluster-file.ts'
import { httpOf, isReady } from '../../local/node-http.ts'
import { followLinks } from '../../node/disks/disk-paths.ts'
import type { Start } from '../../service/command.ts'
import { lastClusterFile } from '../checks/saved-settings.ts'
import { checkSameCluster } from '../checks/start.ts'
import { checkRestoreFlags, directoryOf, type ServerSettings, serverSettings } from '../settings.ts'
import { variablesLeftInShell } from '../setup/minio-variables.ts'
import { openSavedState } from '../state-files.ts'
import { withDiskReport } from './disk-report.ts'
import { emptyDirectoryError } from './empty-directory.ts'
import { nextSteps } from './next-steps.ts'
import { entriesOf, giveTo, planOwnership } from './ownership.ts'
import { checkSandbox, link, needsLink } from './paths.ts'
import { checkRunningServer } from './restart-check.ts'
import type { SetupRequest } from './setup-socket.ts'
import { type Ready, startUnit } from './start-unit.ts'
import { checkSystem, isUnitEnabled, runProgram, serverUnit, serviceOwner, unitPid } from './system.ts'
import { allowLink, fitHelpers, helperUnits, installUnits } from './units.ts'

interface Setup {
  readonly start: Start
  readonly settings: ServerSettings
  readonly state: SavedState
  /** The data directory as the unit names it. */
  readonly installed: string
}

function hasJoined({ exists, current }: SavedState): boolean {
  return exists && current.unfinished === undefined
}

/** A restart needs no token, so a repeated command neither asks for one nor needs its file. */
async function tokenOf({ start, settings, state }: Setup, surroundings: Surroundings): Promise<string | undefined> {
  const { join, tokenFile } = settings
  const isNeeded = !hasJoined(state) || state.current.refusal !== undefined
  if (join === undefined) return undefined
  if (tokenFile === '-' || (isNeeded && tokenFile === undefined && !start.environment[tokenVariable])) {
    const entered = (await askSecret(surroundings, 'Join token (not shown): ')).trim()
    if (entered !== '') return formatToken(parseToken(entered, 'the token'))
    const advice = 'run "holdfast token create" on the cluster, and paste or pipe it into this command'
    throw new StoreError('USAGE', `a join needs a token: ${advice}`)
  }
  try {
    return readToken(tokenFile, start.environment)
  } catch (error) {
    if (isNeeded) throw error
    return undefined
  }
}

/** Root reads the secrets, because the user of the unit may not reach their files. */
async function requestOf(setup: Setup, surroundings: Surroundings): Promise<SetupRequest> {
  const { start, settings, state } = setup
  const { byName, places } = start.values
  // The default disk is in the data directory, and must have the path that later starts give it.
  const own = ['json', 'verbose', 'yes', 'token-file', 'master-key-file', ...('disk' in places ? [] : ['data'])]
  const options = Object.entries({ ...byName, ...settings.saved, data: settings.dir })
  let masterKeys: Uint8Array[] = []
  try {
    masterKeys = readMasterKeys(settings.masterKeyFile, start.environment)
  } catch (error) {
    if (!hasJoined(state) || settings.start === undefined) throw error
  }
  return {
    dir: await followLinks(settings.dir),
    options: Object.fromEntries(options.filter(([name]) => name in places && !own.includes(name))),
    variables: {
      ...Object.fromEntries(serverVariables.map((name) => [name, start.environment[name]])),
      [masterKeyVariable]: masterKeys.map((key) => toHex(key)).join('\n') || undefined,
      [tokenVariable]: await tokenOf(setup, surroundings),
    },
  }
}

/** Resolves to the uid of the unit's user. */
async function prepare({ start, settings, state, installed }: Setup, isWitness: boolean): Promise<number> {
  const { dir, disks } = settings
  const last = lastClusterFile(dir)
  if (last !== undefined && last.machine === undefined && !state.exists)
    throw new StoreError('USAGE', `${dir} holds a cluster of "holdfast up": give another --data`)
  if (isServerProcess(last?.pid ?? 0) && (await unitPid()) === 0)
    throw new StoreError('LOCKED', `"holdfast server" runs in ${dir} as process ${last?.pid}: stop it first`)
  const isLinked = await needsLink(installed, dir)
  if (settings.start === undefined && entriesOf(dir).length === 0)
    throw await emptyDirectoryError(dir, installed, disks)
  const nearby = await followLinks(clusterDirDefault)
  if (existsSync(nearby) && nearby !== (await followLinks(dir)))
    start.warn(`commands in this directory use the cluster in ${nearby}, and not this server: move that away`)
  const owner = await serviceOwner()
  const claims = await planOwnership({ ...settings, namesDisks: 'disk' in start.values.places }, state, owner.uid)
  checkSandbox(
    [dir, ...disks],
    claims.map(({ path }) => path),
  )
  await giveTo(owner, claims)
  const target = await followLinks(dir)
  if (target !== installed) allowLink('/', target)
  if (isLinked) link(installed, target)
  for (const warning of installUnits('/')) start.warn(warning)
  fitHelpers('/', installed, isWitness)
  await runProgram('systemctl', 'daemon-reload')
  // An earlier start may have left them running. A masked or missing unit is no reason to fail.
  if (isWitness) await runProgram('systemctl', 'stop', ...helperUnits()).catch(() => undefined)
  // Unlike `enable`, this also replaces a link to a unit that has moved.
  await runProgram('systemctl', 'reenable', serverUnit)
  return owner.uid
}

/** Undefined if the server must start again. */
async function keepRunning({ settings, state }: Setup, { variables }: SetupRequest): Promise<Ready | undefined> {
  const { dir, saved, disks, acceptsEmpty } = settings
  const cluster = lastClusterFile(dir)
  const options = { ...saved, ...('disk' in saved && { disk: currentDisks(state, '', disks, false) }) }
  if (acceptsEmpty || !isDeepStrictEqual(options, state.current.options)) return undefined
  if (cluster === undefined || !isServerProcess(cluster.pid ?? 0)) return undefined
  const answers = await Promise.all(cluster.storage.map(({ address }) => isReady(httpOf(address), noDiskReason)))
  const serves = cluster.s3 !== undefined || cluster.witness !== undefined
  if (!answers.includes(true) && (!serves || joinsElsewhere(settings))) return undefined
  await checkSameCluster({ ...settings, tokenFile: undefined }, variables)
  // This starts the units that the server's wants.
  await runProgram('systemctl', 'start', serverUnit)
  const text = `machine ${cluster.machine} already runs with these options, and was not restarted`
  return { json: { ready: true, ...cluster }, text }
}

function joinsElsewhere({ dir, join }: ServerSettings): boolean {
  return join !== undefined && lastClusterFile(dir)?.meta.some(({ address }) => address === join) === false
}

/** A new unit without a cluster would fail every two seconds. An older one may only wait for a mount. */
async function afterFailure(dir: string, wasEnabled: boolean, say: (line: string) => void): Promise<void> {
  if (wasEnabled || hasJoined(await openSavedState(dir)))
    say(`${serverUnit} stays enabled, and restarts with its saved options`)
  else await runProgram('systemctl', 'disable', '--now', serverUnit)
}

function checkFlags(values: ConfigValues): void {
  checkRestoreFlags(values)
  if (!switchOf(values, 'restore')) return
  throw new StoreError('USAGE', '--restore exits when it is done: run it alone, and then "holdfast server --systemd"')
}

export async function runUnderSystemd(start: Start, surroundings: Surroundings): Promise<void> {
  const say = (line: string): void => void surroundings.stderr.write(`holdfast: ${showName(line)}\n`)
  checkFlags(start.values)
  await checkSystem()
  for (const warning of [...start.values.warnings, ...variablesLeftInShell(start.environment)]) start.warn(warning)
  const installed = installedDirectory('/etc')
  const dir = 'data' in start.values.places ? directoryOf(start.values) : installed
  const values = { ...start.values, byName: { ...start.values.byName, data: dir } }
  const state = await openSavedState(dir)
  const settings = serverSettings(values, state.current.options, Boolean(start.environment[tokenVariable]))
  const setup = { start, settings, state, installed }
  const request = await requestOf(setup, surroundings)
  const token = request.variables[tokenVariable]
  const isWitness = hasJoined(state)
    ? lastClusterFile(dir)?.witness !== undefined
    : Boolean(token && parseToken(token).isWitness)
  // No disk may change its owner for a start that is refused.
  if (isWitness) checkWitnessStart(dir, settings, undefined)
  const wasEnabled = isUnitEnabled()
  const uid = await prepare(setup, isWitness).catch((error: unknown) => {
    throw isStoreError(error) ? error : ioError('prepare', 'this machine', error)
  })
  for (const [name, value] of Object.entries(state.current.options))
    if (!(name in settings.saved)) start.warn(`this command resets --${name}, which was ${String(value)}`)
  const running = await keepRunning(setup, request)
  const unchecked = running !== undefined || switchOf(values, 'yes') ? undefined : await checkRunningServer(dir)
  if (unchecked !== undefined) start.warn(unchecked)
  const ready =
    running ??
    (await startUnit(request, uid, { say, stopped: start.stopped }).catch(async (error: unknown) => {
      if (!isStoreError(error) || error.code !== 'LOCKED')
        await afterFailure(dir, wasEnabled, say).catch(() => undefined)
      throw error
    }))
  const cluster = lastClusterFile(dir)
  if (hasJoined(state) && token === undefined && joinsElsewhere(settings)) {
    const members = cluster?.meta.map(({ address }) => address).join(', ')
    start.warn(`--join has joined nothing: this machine already belongs to the cluster of ${members}`)
  }
  const { json, text } = await withDiskReport(ready, dir, cluster)
  start.ready(json, `${text}\n${nextSteps(settings, cluster, surroundings.stdout.isTTY === true)}`)
}
