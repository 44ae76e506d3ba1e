/**
 * `holdfast volume detach`: flushes the volume, removes its device and ends its session.
 *
 * Invariant: without --force, no answered write is given up. A detach that fails can be repeated.
 */

import { once } from 'node:events'
import { spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { StoreError } from '../../../model/errors.ts'
import type { EndedSession, SessionInfo } from '../../../model/gateways/volume-sessions.ts'
import { runProgram } from '../../server/systemd/system.ts'
import { callGateway, isAtBoot, setAtBoot, startGateway, volumesWithSession } from './gateway.ts'
import { mountsOf } from './kernel.ts'
import { checkRoot } from './machine.ts'
import { findRelay, type Relay, stopRelay, userOfRelay } from './relay.ts'

/** udev opens a device for a moment after each writer. */
const briefUseMs = 3000
/** At a shutdown, services that name no order stop at the same time as the volume. systemd gives them as long. */
const shutdownUseMs = 90_000

export interface DetachFlags {
  readonly force?: boolean
  /** Unmounts the device, and keeps the effect of --boot. */
  readonly shutdown?: boolean
}

export interface Detached {
  readonly name: string
  /** False if this machine did not have the volume. */
  readonly wasAttached: boolean
  readonly wasAtBoot: boolean
  /** Why answered writes may be missing from the volume. */
  readonly loss: string | null
}

async function sessionOf(volume: string, signal: AbortSignal): Promise<SessionInfo | undefined> {
  return (await callGateway(signal, (sessions) => sessions.list())).find((one) => one.volume === volume)
}

/** Resolves to the user that is left. */
async function waitUntilUnused(relay: Relay, isShutdown: boolean, signal: AbortSignal): Promise<string | undefined> {
  for (const endMs = performance.now() + (isShutdown ? shutdownUseMs : briefUseMs); ; await sleep(250)) {
    if (isShutdown && relay.device !== undefined)
      for (const path of mountsOf(relay.device)) await runProgram('umount', path).catch(() => undefined)
    const user = userOfRelay(relay, await sessionOf(relay.volume, signal))
    if (user === undefined || performance.now() >= endMs) return user
    signal.throwIfAborted()
  }
}

/** In a child, because the kernel cannot interrupt the wait for a cluster that is away. */
async function syncDevice(volume: string, device: string, signal: AbortSignal): Promise<void> {
  const child = spawn('sync', [`/dev/${device}`], { stdio: 'ignore' })
  const [code] = await once(child, 'exit', { signal })
  if (code === 0) return
  const advice = 'repeat the command, or give them up with --force'
  throw new StoreError('IO', `the last writes to volume ${volume} could not be stored: ${advice}`)
}

async function release(volume: string, flags: DetachFlags, signal: AbortSignal): Promise<EndedSession | null> {
  const { force = false, shutdown = false } = flags
  if (!shutdown) await startGateway()
  const relay = await findRelay(volume)
  const end = (): Promise<EndedSession | null> =>
    callGateway(signal, (sessions) => sessions.end(volume, { force, signal }))
  if (relay === undefined) return end()
  const user = await waitUntilUnused(relay, shutdown, signal)
  if (user !== undefined && !force && !shutdown) {
    const message = `volume ${volume} is in use, because ${user}: stop that first, or give it I/O errors with --force`
    throw new StoreError('CONDITION_FAILED', message, { details: { reason: 'attached' } })
  }
  const works = relay.pid !== 0 && ((await sessionOf(volume, signal))?.state ?? 'dead') !== 'dead'
  let isSynced = true
  if (works && relay.device !== undefined) {
    if (!force) await syncDevice(volume, relay.device, signal)
    else
      isSynced = await syncDevice(volume, relay.device, AbortSignal.timeout(briefUseMs)).then(
        () => true,
        () => false,
      )
  }
  // The session ends first: if that fails, the volume stays attached and usable.
  const ended = await end()
  await stopRelay(relay)
  const isCutOff = !isSynced || (user !== undefined && relay.device !== undefined)
  return ended && { ...ended, loss: ended.loss ?? (isCutOff ? 'the device was removed before its last flush' : null) }
}

export async function detachVolume(volume: string, flags: DetachFlags, signal: AbortSignal): Promise<Detached> {
  checkRoot('detach')
  const wasAtBoot = isAtBoot(volume)
  const isHere = async (): Promise<boolean> =>
    volumesWithSession().includes(volume) || (await findRelay(volume)) !== undefined
  const ended = (await isHere()) ? await release(volume, flags, signal) : null
  if (!flags.shutdown) await setAtBoot(volume, false)
  return { name: volume, wasAttached: ended !== null, wasAtBoot, loss: ended?.loss ?? null }
}
