/** `holdfast volume attach`: begins a session, and gives it a device, a socket or a URI. A repeat changes nothing. */

import { chownSync } from 'node:fs'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { SessionInfo } from '../../../model/gateways/volume-sessions.ts'
import { runProgram } from '../../server/systemd/system.ts'
import { sessionPaths } from '../sessions/control.ts'
import { callGateway, isAtBoot, prepareGateway, sessionsDir, setAtBoot, startGateway } from './gateway.ts'
import { linkOf } from './kernel.ts'
import { checkQemuNbd, checkRoot, prepareDevices } from './machine.ts'
import { findRelay, type Relay, type RelayKind, socketOf, startRelay, stopRelay, userOfRelay } from './relay.ts'

const undoMs = 10_000
const socketPathBytesMax = 107

export interface AttachFlags {
  readonly device: boolean
  readonly socketFor?: string
  readonly boot?: boolean
  readonly force?: boolean
  readonly incoming?: boolean
  readonly key?: string
}

export interface Attached {
  readonly name: string
  readonly session: string
  readonly size: number
  readonly readOnly: boolean
  readonly device: string | null
  readonly uri: string | null
  readonly boot: boolean
}

async function uidOf(user: string): Promise<number> {
  return Number(
    await runProgram('id', '-u', '--', user).catch(() => {
      throw new StoreError('USAGE', `--socket-for ${quote(user)} is not a user of this machine`)
    }),
  )
}

function kindOf(volume: string, { device, socketFor, boot, force, incoming }: AttachFlags): RelayKind {
  const kind = socketFor === undefined ? (device ? 'device' : 'uri') : 'socket'
  if (force && incoming) throw new StoreError('USAGE', 'give --force or --incoming, not both')
  if (boot && kind !== 'device')
    throw new StoreError('USAGE', '--boot is for devices: attach the volume each time before its guest starts')
  if (kind === 'socket' && socketOf(volume).length > socketPathBytesMax)
    throw new StoreError('USAGE', `the name ${volume} is too long for a socket: clone it under a shorter one`)
  return kind
}

/** Resolves to the relay that the volume keeps. Removes one that has failed, unless its user could reach the next. */
async function keptRelay(
  volume: string,
  kind: RelayKind,
  force: boolean,
  signal: AbortSignal,
): Promise<Relay | undefined> {
  const relay = await findRelay(volume)
  if (relay === undefined) return undefined
  const session = (await callGateway(signal, (sessions) => sessions.list())).find((one) => one.volume === volume)
  // --force replaces the waiting session of a migration.
  const ends = session?.state === 'dead' || (force && session?.state === 'standby')
  const works = relay.pid !== 0 && session?.exportName === relay.exportName && !ends
  const user = userOfRelay(relay, session)
  // A second guest must not get the socket of the first.
  if (works && relay.kind === kind && (kind !== 'socket' || user === undefined)) return relay
  if (works || user !== undefined) {
    const state = works ? `is attached here as a ${relay.kind}` : 'has a failed attachment here'
    const advice = `stop its user, and run "sudo holdfast volume detach ${volume}"`
    const message = `volume ${volume} ${state}${user === undefined ? '' : `, and ${user}`}: ${advice}`
    throw new StoreError('CONDITION_FAILED', message, { details: { reason: 'attached' } })
  }
  await stopRelay(relay)
  return undefined
}

async function undo({ volume, isNew }: SessionInfo & { readonly isNew: boolean }): Promise<void> {
  const relay = await findRelay(volume)
  if (relay !== undefined) await stopRelay(relay)
  const signal = AbortSignal.timeout(undoMs)
  if (isNew) await callGateway(signal, (sessions) => sessions.end(volume, { signal }))
}

export async function attachVolume(
  volume: string,
  flags: AttachFlags,
  signal: AbortSignal,
  warn: (message: string) => void,
): Promise<Attached> {
  const { socketFor, force, incoming } = flags
  const kind = kindOf(volume, flags)
  checkRoot('attach')
  const uid = socketFor === undefined ? undefined : await uidOf(socketFor)
  if (kind === 'device') await prepareDevices(volume)
  if (kind === 'socket') await checkQemuNbd()
  for (const warning of await prepareGateway(volume, flags.key, signal)) warn(warning)
  await startGateway()
  const kept = await keptRelay(volume, kind, force === true, signal)
  const session = await callGateway(signal, (sessions) => sessions.begin(volume, { force, incoming, signal }))
  try {
    if (kept?.exportName !== session.exportName) {
      // The gateway may have found only now that the kept relay's session was replaced.
      await keptRelay(volume, kind, false, signal)
      await startRelay(session, kind, signal)
    }
  } catch (error) {
    await undo(session).catch(() =>
      warn(`volume ${volume} may stay attached: run "sudo holdfast volume detach ${volume}"`),
    )
    throw error
  }
  if (uid !== undefined) chownSync(socketOf(volume), uid, -1)
  if (flags.boot) await setAtBoot(volume, true)
  const uris = {
    device: null,
    socket: `nbd+unix:///${volume}?socket=${socketOf(volume)}`,
    uri: `nbd+unix:///${session.exportName}?socket=${sessionPaths(sessionsDir).nbdSocket}`,
  }
  const { id, size, isReadOnly: readOnly } = session
  const device = kind === 'device' ? linkOf(volume) : null
  return { name: volume, session: id, size, readOnly, device, uri: uris[kind], boot: isAtBoot(volume) }
}
