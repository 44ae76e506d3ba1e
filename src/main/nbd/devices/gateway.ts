/**
 * Configures, starts and calls holdfast-volumes.service, the gateway that keeps this machine's sessions.
 *
 * Invariant: a key replaces the installed one only after the cluster has accepted it.
 */

import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { readVolumeKey } from '../../../cli/access/volume-key.ts'
import { writePrivate } from '../../../config/private-file.ts'
import { nodeCrypto } from '../../../drivers/system/crypto.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { SessionControl } from '../../../model/gateways/volume-sessions.ts'
import { fileNames } from '../../../server/enrollment/files.ts'
import { decodeRecord } from '../../../server/enrollment/record.ts'
import { nodeFiles } from '../../certs/directory.ts'
import { installedDirectory } from '../../discovery/candidates.ts'
import { securityFiles } from '../../local/security-files.ts'
import { openStore } from '../../open-store.ts'
import { runProgram, serviceOwner } from '../../server/systemd/system.ts'
import { installUnits } from '../../server/systemd/units.ts'
import { gatewaySessions, sessionPaths } from '../sessions/control.ts'
import { orElse } from './kernel.ts'
import { cancelDetach } from './relay.ts'

export const sessionsDir = '/run/holdfast-volumes'
const gatewayUnit = 'holdfast-volumes.service'
const units = [gatewayUnit, 'holdfast-volume@.service', 'holdfast-attach@.service']
const settingsDir = '/etc/holdfast-volumes'
const variablesPath = `${settingsDir}/gateway.env`
const caPath = `${settingsDir}/ca.pem`
const startMs = 60_000

interface Access {
  readonly variables: Readonly<Record<string, string>> & { readonly CLUSTER_ID: string }
  readonly ca?: string
}

const textOf = (path: string): string => orElse(() => readFileSync(path, 'utf8'), '')

/** The gateway reads the addresses at each start, and follows the renewals of the certificate. */
function serverAccess(): Access | undefined {
  const dir = installedDirectory('/etc')
  const record = decodeRecord(nodeCrypto, textOf(`${dir}/security/${fileNames.record}`))
  if (typeof record === 'string' || record.assignment.gatewayId === undefined) return undefined
  const { clusterId, gatewayId } = record.assignment
  const { cert, key } = nodeFiles(securityFiles(dir).certificates, 'gateway', gatewayId)
  return { variables: { CLUSTER_ID: clusterId, SERVER_DIR: dir, SERVER_CERT: cert, SERVER_CERT_KEY: key } }
}

async function keyAccess(folder: string, volume: string, signal: AbortSignal): Promise<Access> {
  const { clusterId, meta, ca, ...credentials } = readVolumeKey(folder)
  const store = await openStore({ meta, ca, credentials }, { sessions: false })
  try {
    await store.volumes.info(volume, { signal })
  } finally {
    await store.close()
  }
  const variables = {
    CLUSTER_ID: clusterId,
    HOLDFAST_META: meta.join(','),
    HOLDFAST_CA: caPath,
    HOLDFAST_ACCESS_KEY: credentials.accessKeyId,
    HOLDFAST_SECRET_KEY: credentials.secretAccessKey,
  }
  return { variables, ca }
}

/** The volumes that have a session here. It needs no gateway. */
export function volumesWithSession(): string[] {
  return orElse(() => readdirSync(sessionPaths(sessionsDir).spools), [])
}

/** Returns true if anything has changed. */
function saveAccess({ variables, ca }: Access): boolean {
  const lines = Object.entries(variables).map(([name, value]) => `${name}="${value.replace(/["\\`$]/g, '\\$&')}"`)
  const text = `${lines.join('\n')}\n`
  const saved = textOf(variablesPath)
  if (saved === text && (ca === undefined || textOf(caPath) === ca)) return false
  const attached = volumesWithSession()
  if (attached.length > 0 && !saved.includes(`CLUSTER_ID="${variables.CLUSTER_ID}"`))
    throw new StoreError('USAGE', `this machine has volumes of another cluster: detach ${attached.join(', ')} first`)
  mkdirSync(settingsDir, { recursive: true })
  chmodSync(settingsDir, 0o755)
  if (ca !== undefined) {
    writePrivate(caPath, ca, renameSync)
    chmodSync(caPath, 0o644)
  }
  writePrivate(variablesPath, text, renameSync)
  return true
}

/** Precedes each attach, and resolves to warnings. An installed key stays in use, also on a server. */
export async function prepareGateway(volume: string, key: string | undefined, signal: AbortSignal): Promise<string[]> {
  const hasKey = /^HOLDFAST_ACCESS_KEY=/m.test(textOf(variablesPath))
  const access = key === undefined ? (hasKey ? undefined : serverAccess()) : await keyAccess(key, volume, signal)
  if (access === undefined && !existsSync(variablesPath)) {
    const advice =
      'run "sudo holdfast user add NAME --volumes --save DIR" on a server, copy DIR here, and give --key DIR'
    throw new StoreError('USAGE', `this machine has no key for volumes: ${advice}`)
  }
  await serviceOwner()
  const hasChanged = access !== undefined && saveAccess(access)
  const warnings = installUnits('/', units)
  if ((await runProgram('systemctl', 'show', '--property=NeedDaemonReload', '--value', gatewayUnit)) !== 'no')
    await runProgram('systemctl', 'daemon-reload')
  await cancelDetach(volume)
  if (hasChanged) await runProgram('systemctl', 'try-restart', gatewayUnit)
  return warnings
}

export function startGateway(): Promise<string> {
  return runProgram('systemctl', 'start', gatewayUnit)
}

/** Repeats the call while the gateway starts or restarts. */
export async function callGateway<T>(signal: AbortSignal, call: (sessions: SessionControl) => Promise<T>): Promise<T> {
  const pollMs = 100
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    try {
      return await call(gatewaySessions(sessionsDir))
    } catch (cause) {
      signal.throwIfAborted()
      if (!isStoreError(cause) || cause.code !== 'UNAVAILABLE' || cause.details.isLocal !== true) throw cause
      if (waitedMs >= startMs)
        throw new StoreError('UNAVAILABLE', `the gateway does not start: see "journalctl -u ${gatewayUnit}"`, { cause })
      await sleep(pollMs)
    }
  }
}

/** Makes the machine attach the volume at each boot, or stop that. */
export async function setAtBoot(volume: string, isWanted: boolean): Promise<void> {
  const unit = `holdfast-attach@${volume}.service`
  if (isWanted) await runProgram('systemctl', 'enable', unit)
  else if (isAtBoot(volume)) await runProgram('systemctl', 'disable', '--now', unit)
}

export function isAtBoot(volume: string): boolean {
  return existsSync(`/etc/systemd/system/multi-user.target.wants/holdfast-attach@${volume}.service`)
}
