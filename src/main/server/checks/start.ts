/**
 * Gathers what a start of `holdfast server` needs, and checks all that can be checked before anything runs.
 *
 * Invariant: it writes nothing, except that it repairs DIR/security and renews a member's certificates.
 */

import { existsSync } from 'node:fs'
import { environmentName } from '../../../config/environment.ts'
import { loadConfig } from '../../../config/load.ts'
import { metaOptions, storageOptions } from '../../../config/options.ts'
import { minioWebhookVariable, serverOptions, serverVariables, tokenVariable } from '../../../config/options/server.ts'
import { masterKeyVariable, readMasterKeys, readMetricsToken } from '../../../config/secrets.ts'
import type { ConfigValues } from '../../../config/values.ts'
import { hashOfCertificate } from '../../../drivers/tls/issue.ts'
import { parseCertificates, readPem } from '../../../drivers/tls/pem.ts'
import { parseToken } from '../../../model/enrollment/token.ts'
import { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { type Action, actionOf, checkTokenCluster, checkUnchanged } from '../../../server/start/action.ts'
import { type Disk, type DisksEnv, inspectDisks } from '../../../server/start/inspect-disks.ts'
import { keptStorageNodes, planStart, portWaitMs } from '../../../server/start/plan.ts'
import type { ProcessCounts } from '../../../server/start/process-counts.ts'
import { asStoreError } from '../../../model/errors.ts'
import type { SavedState } from '../../../server/start/saved-state.ts'
import { checkWitnessStart } from '../../../server/member/witness.ts'
import { readToken } from '../../enrollment/token-file.ts'
import { createDisksEnv } from '../../node/disks/disk-paths.ts'
import { securityEntry } from '../../local/secure.ts'
import { addressesOf, choosePlace, keepPlace } from '../addresses.ts'
import { readStartFile, type StartFile } from '../apply-file.ts'
import { type Layout, metaDirectory } from '../child-arguments.ts'
import { type Presets, readPresets } from '../presets.ts'
import { openSavedState } from '../state-files.ts'
import { directoryOf, type ServerSettings, serverSettings } from '../settings.ts'
import { checkUsable, checkNotMinio } from './directories.ts'
import { openEnrollment } from './enrollment.ts'
import { checkPorts, checkReachable } from './ports.ts'
import { countsOf, withinFreePorts } from './processes.ts'
import { disksOfLastRun, lastClusterFile, recallSettings } from './saved-settings.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'
import { minioUrlVariables, withMinioUrls } from '../endpoint/minio-urls.ts'
import { ignoredVariables } from '../setup/minio-variables.ts'

export interface CheckedStart {
  readonly action: Action
  readonly layout: Layout
  readonly counts: ProcessCounts
  /** True if the cluster gives the machine new storage nodes at this start. */
  readonly getsNodes: boolean
  readonly isWitness: boolean
  readonly state: SavedState
  /** Undefined if the data directory has never joined a cluster. */
  readonly before: Enrollment | undefined
  readonly disks: readonly Disk[]
  readonly disksEnv: DisksEnv
  readonly presets: Presets
  readonly startFile: StartFile | undefined
  /** For `join`. */
  readonly token: string | undefined
  /** The given key, for `init` and `restore`. */
  readonly masterKeys: readonly Uint8Array[]
  readonly warnings: readonly string[]
}

/** Takes the secrets and this command's own options out of the environment, which its children inherit. */
export function takeEnvironment(): NodeJS.ProcessEnv {
  const environment = { ...process.env }
  const options = serverOptions.map(({ name }) => environmentName(name))
  const webhooks = Object.keys(environment).filter((name) => minioWebhookVariable.test(name))
  for (const name of [...options, ...webhooks, ...serverVariables, masterKeyVariable]) delete process.env[name]
  return environment
}

/** A faulty variable or file would otherwise stop a child at every start. Returns warnings. */
async function checkChildSettings(
  { certificate, metricsTokenFile }: ServerSettings,
  state: SavedState,
): Promise<readonly string[]> {
  const optional = [...metaOptions, ...storageOptions].filter(({ required }) => required !== true)
  const { warnings } = loadConfig(optional, { flags: {}, environment: process.env })
  if (metricsTokenFile !== undefined) readMetricsToken(metricsTokenFile)
  if (certificate === undefined) return warnings
  const { watchWebCertificate } = await import('../../../drivers/tls/web-certificate.ts')
  try {
    ;(await watchWebCertificate(certificate, () => undefined)).close()
    return warnings
  } catch (error) {
    // New options are refused. A missed renewal must not keep the nodes down after a reboot.
    const { options } = state.current
    if (options['tls-cert'] !== certificate.cert || options['tls-key'] !== certificate.key) throw error
    const { message } = asStoreError(error, 'read --tls-cert')
    return [...warnings, `clients may refuse S3 and the console until --tls-cert is replaced: ${message}`]
  }
}

/** Throws WRONG_CLUSTER if a machine that has joined is given a token of another cluster. */
export async function checkSameCluster(
  { dir, join, tokenFile }: ServerSettings,
  environment: NodeJS.ProcessEnv,
): Promise<void> {
  if (join === undefined) return
  const trusted = parseCertificates(await readPem('CA', securityEntry(dir).ca)).map(hashOfCertificate)
  let caHash: string
  try {
    caHash = parseToken(readToken(tokenFile, environment)).caHash
  } catch {
    return
  }
  checkTokenCluster(dir, caHash, trusted)
}

/** The caller holds the lock of the directory. */
export async function checkStart(values: ConfigValues, environment: NodeJS.ProcessEnv): Promise<CheckedStart> {
  const dir = directoryOf(values)
  checkNotMinio(dir)
  await checkUsable('the data directory', dir)
  await checkUsable('the meta directory', metaDirectory(dir))
  const state = await openSavedState(dir)
  const hasToken = Boolean(environment[tokenVariable])
  const given = serverSettings(values, state.current.options, hasToken)
  const waitMs = portWaitMs(dir, state, lastClusterFile(dir))
  const joined = await openEnrollment(given, state, environment)
  const disksEnv = await createDisksEnv()
  const recalled =
    joined === undefined ? given : await recallSettings(disksEnv, values, state, joined.assignment, hasToken)
  const warnings = [...values.warnings, ...state.warnings, ...(await checkChildSettings(recalled, state))]
  const wanted = countsOf(recalled, environment)
  const action = actionOf(recalled, state, joined !== undefined)
  const token = action === 'join' ? readToken(recalled.tokenFile, environment) : undefined
  const isWitness = token === undefined ? joined?.assignment.role === 'witness' : parseToken(token).isWitness === true
  if (isWitness) checkWitnessStart(dir, recalled, joined?.assignment)
  const settings = isWitness ? { ...recalled, disks: [] } : recalled
  const presets = readPresets(environment, action === 'init')
  if (joined !== undefined && !state.exists) state.assume({ disks: disksOfLastRun(dir) })
  const { isNew, isFirstMember, isUnplaced, takesOver } = planStart(action, {
    hasJoined: joined !== undefined,
    hasMetadata: existsSync(metaDirectory(dir)),
    isFromArchive: values.byName['from'] !== undefined,
  })
  const startFile =
    settings.applyFile === undefined ? undefined : readStartFile(settings.applyFile, environment, isNew, warnings)
  const masterKeys = isFirstMember ? readMasterKeys(settings.masterKeyFile, environment) : []
  if (joined !== undefined) {
    await checkSameCluster(settings, environment)
    checkUnchanged(settings, joined.assignment, state)
  }
  const kept = joined && (await keepPlace(settings, values, joined.assignment, state.current.addresses))
  const { place, settings: placed } = kept ?? {
    settings,
    place: await choosePlace(settings, isUnplaced ? [] : undefined),
  }
  const complete = isWitness ? placed : withMinioUrls(placed, environment, warnings)
  const readsKey = presets.rootKey === undefined || presets.isMinioKey === true
  warnings.push(...ignoredVariables(environment, minioUrlVariables(placed), readsKey))
  const layout = { settings: complete, addresses: addressesOf(complete, place) }
  const disks = await inspectDisks(disksEnv, settings)
  const keptNodes = keptStorageNodes(action, disks, joined?.assignment.storageIds)
  const getsNodes = keptNodes === undefined && !isWitness
  const counts = getsNodes && !isUnplaced ? await withinFreePorts(wanted, layout) : wanted
  const storage = isWitness ? 0 : (keptNodes ?? counts.storage.count)
  if (!isUnplaced) await checkPorts(layout.addresses, { meta: !takesOver, storage, waitMs, hasWeb: !isWitness })
  const isMoving = joined !== undefined && joined.assignment.host !== place.host
  if (isMoving || (isFirstMember && !isUnplaced)) await checkReachable(layout.addresses)
  // A member needs a certificate for its new address before it can tell the cluster.
  const before = isMoving ? await Enrollment.open(enrollmentEnv(dir), place) : joined
  return {
    action,
    layout,
    counts,
    getsNodes,
    isWitness,
    state,
    before,
    disks,
    disksEnv,
    presets,
    startFile,
    token,
    masterKeys,
    warnings,
  }
}
