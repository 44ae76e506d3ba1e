/**
 * The unit of one attached volume. Its qemu-nbd relays a device or a socket to the session, and outlives the gateway.
 * For a URI the unit only detaches the volume at a shutdown.
 */

import { existsSync, readFileSync, readlinkSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { writePrivate } from '../../../config/private-file.ts'
import { StoreError } from '../../../model/errors.ts'
import type { SessionInfo } from '../../../model/gateways/volume-sessions.ts'
import { runProgram } from '../../server/systemd/system.ts'
import {
  addLink,
  capDirtyPages,
  guestOf,
  isConnected,
  makeOpenFolder,
  nbdDevices,
  orElse,
  removeLink,
  userOf,
} from './kernel.ts'

/** Also in deploy/holdfast-volume-unit and deploy/holdfast-libvirt-hook. */
const attachedDir = '/run/holdfast-attached'
const pollMs = 100
const endMs = 5000

export type RelayKind = 'device' | 'socket' | 'uri'

export interface Relay {
  readonly volume: string
  readonly kind: RelayKind
  readonly exportName: string
  /** Such as `nbd15`. */
  readonly device: string | undefined
  /** 0 if its process has ended. */
  readonly pid: number
}

const unitOf = (volume: string): string => `holdfast-volume@${volume}.service`
const fileOf = (volume: string): string => `${attachedDir}/${volume}.env`
const claimOf = (device: string): string => `${attachedDir}/${device}.claim`

export function socketOf(volume: string): string {
  return `${attachedDir}/${volume}.sock`
}

async function pidOf(volume: string): Promise<number> {
  return Number(await runProgram('systemctl', 'show', '--property=MainPID', '--value', unitOf(volume)))
}

export async function findRelay(volume: string): Promise<Relay | undefined> {
  if (!existsSync(fileOf(volume))) return undefined
  const text = readFileSync(fileOf(volume), 'utf8')
  const field = (name: string): string | undefined => new RegExp(`^${name}=(.+)$`, 'm').exec(text)?.[1]
  const kind = field('KIND') as RelayKind
  return { volume, kind, exportName: field('EXPORT') ?? '', device: field('DEVICE'), pid: await pidOf(volume) }
}

/** Describes one user. `session` is needed only for a URI. */
export function userOfRelay({ volume, kind, device, pid }: Relay, session?: SessionInfo): string | undefined {
  if (device !== undefined) return userOf(device, pid)
  // The state 03 is that of an accepted connection.
  const isAccepted = (line: string): boolean => line.endsWith(` ${socketOf(volume)}`) && line.split(/ +/)[5] === '03'
  const hasClient =
    kind === 'socket' ? readFileSync('/proc/net/unix', 'utf8').split('\n').some(isAccepted) : session?.connections
  return hasClient ? 'a guest or another client is connected' : undefined
}

/** QEMU connects again to a socket that has ended under it, and would so reach the next session. */
export function checkNoOldGuest(volume: string): void {
  const guest = guestOf(socketOf(volume))
  if (guest === undefined) return
  const message = `${guest} has used an earlier attachment of volume ${volume}, and would connect again: stop it first`
  throw new StoreError('CONDITION_FAILED', message, { details: { reason: 'attached' } })
}

/** Ends the detach that the hook for libvirt has left running in an outage. */
export async function cancelDetach(volume: string): Promise<void> {
  const unit = `holdfast-detach@${volume}.service`
  await runProgram('systemctl', 'stop', unit).catch(async (error: unknown) => {
    // It seldom exists.
    if ((await runProgram('systemctl', 'show', '--property=MainPID', '--value', unit)) !== '0') throw error
  })
}

/** The link is made atomically, so two commands never get one device. */
function claimDevice(volume: string): string {
  const claim = (device: string): boolean => orElse(() => (symlinkSync(volume, claimOf(device)), true), false)
  const devices = nbdDevices()
  const isOwn = (device: string): boolean => orElse(() => readlinkSync(claimOf(device)) === volume, false)
  const found = devices.find((one) => !isConnected(one) && userOf(one) === undefined && (isOwn(one) || claim(one)))
  if (found !== undefined) return found
  const advice = 'detach a volume, or put "options nbd nbds_max=256" into /etc/modprobe.d/nbd.conf and reboot'
  throw new StoreError('USAGE', `all ${devices.length} NBD devices of this machine are in use: ${advice}`)
}

/** Resolves when the device or the socket can be used. If it rejects, `stopRelay` removes what is left. */
export async function startRelay(session: SessionInfo, kind: RelayKind, signal: AbortSignal): Promise<Relay> {
  const { volume, exportName, isReadOnly } = session
  if (kind === 'socket') checkNoOldGuest(volume)
  makeOpenFolder(attachedDir)
  const device = kind === 'device' ? claimDevice(volume) : undefined
  const lines = [`KIND=${kind}`, `EXPORT=${exportName}`, `DEVICE=${device ?? ''}`, `READ_ONLY=${isReadOnly ? 1 : ''}`]
  writePrivate(fileOf(volume), `${lines.join('\n')}\n`, renameSync)
  if (device !== undefined) capDirtyPages(device, true)
  await runProgram('systemctl', 'start', unitOf(volume))
  const isReady = (): boolean =>
    device === undefined ? kind === 'uri' || existsSync(socketOf(volume)) : isConnected(device)
  while (!isReady()) {
    signal.throwIfAborted()
    if ((await pidOf(volume)) === 0)
      throw new StoreError('IO', `qemu-nbd has ended: see "journalctl -u ${unitOf(volume)}"`)
    await sleep(pollMs)
  }
  if (device !== undefined) await addLink(volume, device)
  return { volume, kind, exportName, device, pid: await pidOf(volume) }
}

/** Requests that are still waiting fail. */
export async function stopRelay({ volume, device, pid }: Relay): Promise<void> {
  if (pid !== 0) {
    const isGone = (): boolean => !existsSync(`/proc/${pid}`)
    // The unit refuses "systemctl stop". It ends with its process.
    for (const signal of ['SIGTERM', 'SIGKILL']) {
      if (!isGone()) orElse(() => process.kill(pid, signal), false)
      for (let waitedMs = 0; waitedMs < endMs && !isGone(); waitedMs += pollMs) await sleep(pollMs)
    }
  }
  if (device !== undefined) {
    await removeLink(volume, device)
    capDirtyPages(device, false)
    for (const path of [`${attachedDir}/${device}.kernel`, claimOf(device)]) rmSync(path, { force: true })
  }
  for (const path of [socketOf(volume), fileOf(volume)]) rmSync(path, { force: true })
}
