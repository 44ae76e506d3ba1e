/**
 * Decides what a start of `holdfast server` does, and checks all that can be checked before anything runs.
 *
 * Invariant: it writes nothing, except that a member renews certificates that are due.
 */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { environmentName } from '../../../config/environment.ts'
import { loadConfig } from '../../../config/load.ts'
import { metaOptions, storageOptions } from '../../../config/options.ts'
import { serverOptions, serverVariables } from '../../../config/options/server.ts'
import { masterKeyVariable, readMasterKeys, readMetricsToken } from '../../../config/secrets.ts'
import type { ConfigValues } from '../../../config/values.ts'
import { hashOfCertificate } from '../../../drivers/tls/issue.ts'
import { parseCertificates, readPem } from '../../../drivers/tls/pem.ts'
import type { Assignment } from '../../../model/enrollment/machines.ts'
import { parseToken } from '../../../model/enrollment/token.ts'
import { StoreError } from '../../../model/errors.ts'
import { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { readToken } from '../../enrollment/token-file.ts'
import { type ClusterFile, readClusterFile, serverStateName } from '../../local/cluster-file.ts'
import { securityEntry } from '../../local/secure.ts'
import { addressesOf, choosePlace, keepPlace } from '../addresses.ts'
import { readStartFile, type StartFile } from '../apply-file.ts'
import { type Layout, metaDirectory } from '../child-arguments.ts'
import { type Presets, readPresets } from '../presets.ts'
import { SavedState } from '../saved-state.ts'
import { directoryOf, type ServerSettings, serverSettings } from '../settings.ts'
import { checkUsable, type Disk, followLinks, inspectDisks } from './directories.ts'
import { lockDirectory } from './directory-lock.ts'
import { checkPorts, checkReachable } from './ports.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'

export interface CheckedStart {
  readonly action: 'init' | 'join' | 'restore' | 'restart'
  readonly layout: Layout
  readonly state: SavedState
  /** Undefined if the data directory has never joined a cluster. */
  readonly before: Enrollment | undefined
  readonly disks: readonly Disk[]
  readonly presets: Presets
  readonly startFile: StartFile | undefined
  /** For `join`. */
  readonly token: string | undefined
  /** The given key, for `init` and `restore`. */
  readonly masterKeys: readonly Uint8Array[]
  readonly warnings: readonly string[]
}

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
async function checkChildSettings({
  certificate,
  s3Config,
  metricsTokenFile,
}: ServerSettings): Promise<readonly string[]> {
  const optional = [...metaOptions, ...storageOptions].filter(({ required }) => required !== true)
  const { warnings } = loadConfig(optional, { flags: {}, environment: process.env })
  if (metricsTokenFile !== undefined) readMetricsToken(metricsTokenFile)
  if (s3Config !== undefined) {
    const { s3Service } = await import('../../service/clients.ts')
    loadConfig(s3Service.options, { flags: {}, environment: {}, file: s3Config })
  }
  if (certificate !== undefined) {
    const { watchWebCertificate } = await import('../../../drivers/tls/web-certificate.ts')
    ;(await watchWebCertificate(certificate, () => undefined)).close()
  }
  return warnings
}

/** Throws USAGE if a flag contradicts both the cluster's record of this machine and the command with which it joined. */
function checkUnchanged(settings: ServerSettings, assignment: Assignment, { current }: SavedState): void {
  const given = [
    ['machine', settings.name, assignment.name],
    ['zone', settings.zone, assignment.zone],
  ] as const
  for (const [flag, asked, recorded] of given) {
    if (asked === undefined || asked === recorded || asked === current.options[flag]) continue
    const advice = `give that, or run "holdfast machine remove ${assignment.name}" and join again with empty directories`
    throw new StoreError('USAGE', `${settings.dir} has joined with --${flag} ${recorded}, not ${asked}: ${advice}`)
  }
}

/** How long the ports may stay taken. Throws USAGE for a directory of `holdfast up`. */
function portWaitMs(dir: string, state: SavedState): number {
  let file: ClusterFile | undefined
  try {
    file = readClusterFile(dir)
  } catch {
    // The file is not synced, so a power failure can damage it. It is written again.
    return orphansMs
  }
  if (file !== undefined && file.machine === undefined) {
    throw new StoreError('USAGE', `${dir} holds a cluster of "holdfast up": start it with that, or give another --data`)
  }
  const wasKilled = (file?.pid ?? 0) !== 0 || state.current.unfinished !== undefined
  return wasKilled ? orphansMs : 0
}

/** A restart needs no token. One that is still there must not be of another cluster, or the user would believe in a join. */
async function checkSameCluster(
  { dir, join, tokenFile }: ServerSettings,
  environment: NodeJS.ProcessEnv,
): Promise<void> {
  if (join === undefined) return
  const trusted = parseCertificates(await readPem('CA', securityEntry(dir).ca)).map(hashOfCertificate)
  try {
    if (trusted.includes(parseToken(readToken(tokenFile, environment)).caHash)) return
  } catch {
    return
  }
  const advice = 'leave out --join to start that cluster, or join with an empty data directory and empty disks'
  throw new StoreError('WRONG_CLUSTER', `${dir} belongs to another cluster than the token: ${advice}`)
}

function actionOf({ dir, start }: ServerSettings, state: SavedState, hasJoined: boolean): CheckedStart['action'] {
  const { unfinished, refusal } = state.current
  if (start === 'restore') return start
  if (unfinished === 'restore' || (unfinished === 'init' && !hasJoined && start !== 'init')) {
    throw new StoreError('USAGE', `the --${unfinished} in ${dir} was interrupted: run it again`)
  }
  if (hasJoined && start === undefined && (unfinished === 'init' || !existsSync(resolve(dir, serverStateName)))) {
    throw new StoreError('USAGE', `${dir} has no saved options: start it with the whole command of its first start`)
  }
  if (hasJoined) return start === 'join' && refusal !== undefined ? start : 'restart'
  if (start !== undefined) return start
  const ways = 'check that it is mounted, or give --init to create a cluster, or --join HOST to join one'
  throw new StoreError('USAGE', `${dir} belongs to no cluster: ${ways}`)
}

export async function checkStart(values: ConfigValues): Promise<CheckedStart> {
  const environment = takeEnvironment()
  const dir = directoryOf(values)
  await lockDirectory(followLinks(dir))
  checkUsable('the data directory', dir)
  checkUsable('the meta directory', metaDirectory(dir))
  const state = new SavedState(dir)
  const settings = serverSettings(values, state.current.options)
  const presets = readPresets(environment)
  const warnings = [...values.warnings, ...(await checkChildSettings(settings))]
  const waitMs = portWaitMs(dir, state)
  const joined = await Enrollment.open(enrollmentEnv(dir))
  const action = actionOf(settings, state, joined !== undefined)
  // A directory with metadata belongs to a cluster, even if this command takes it over only now.
  const isNew = joined === undefined && action !== 'restore' && !existsSync(metaDirectory(dir))
  const startFile =
    settings.applyFile === undefined ? undefined : readStartFile(settings.applyFile, environment, isNew, warnings)
  const isFirstMember = action === 'init' || action === 'restore'
  const token = action === 'join' ? readToken(settings.tokenFile, environment) : undefined
  const masterKeys = isFirstMember ? readMasterKeys(settings.masterKeyFile, environment) : []
  if (joined !== undefined) {
    await checkSameCluster(settings, environment)
    checkUnchanged(settings, joined.assignment, state)
  }
  const place = joined === undefined ? await choosePlace(settings) : keepPlace(settings, joined.assignment)
  const layout = { settings, addresses: addressesOf(settings, place) }
  const disks = await inspectDisks(settings)
  // The meta node that a machine takes over may have to answer the join, so it can still be running.
  const takesOver = action === 'join' && existsSync(metaDirectory(dir))
  await checkPorts(layout.addresses, { meta: !takesOver, waitMs })
  const isMoving = joined !== undefined && joined.assignment.host !== place.host
  if (isMoving || isFirstMember) await checkReachable(layout.addresses)
  // A member needs a certificate for its new address before it can tell the cluster.
  const before = isMoving ? await Enrollment.open(enrollmentEnv(dir), place) : joined
  return { action, layout, state, before, disks, presets, startFile, token, masterKeys, warnings }
}
