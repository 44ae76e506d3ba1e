/** Begins a session, and resumes one that an earlier process has left. */

import { asStoreError, StoreError } from '../../../model/errors.ts'
import { checkVolumeName } from '../../../model/volumes.ts'
import { sessionsVersion } from '../../../model/gateways/volume-sessions.ts'
import type { SpoolFolder } from '../../../ports/files.ts'
import type { Volumes } from '../../api/volume-types.ts'
import { within } from '../../call/scope.ts'
import { attachAs, attachedError, load, watchWriter } from '../attach.ts'
import type { EngineEnv } from '../engine/state.ts'
import { changeHead, checkReady, randomToken, readRecords, type VolumeRecords } from '../heads.ts'
import type { OpenVolume } from '../open-volume.ts'
import { noRetry, retryOutages } from '../outages.ts'
import { engineOf } from '../volumes.ts'
import { isHolder, newStandby, without } from './roles.ts'
import { type SessionSettings, VolumeSession } from './session.ts'
import { attachmentSign, standbySign, watchSilence } from './silence.ts'
import { Spool, type SpoolLimits } from './spool.ts'

const cleanupMs = 2_000

export interface BeginOptions extends SessionSettings {
  readonly machine: string
  /** Which other session it replaces. `silent` is only for a new user, to whom lost writes are a power cut. */
  readonly replaces: 'none' | 'silent' | 'any'
  /** As in the head. Such a session needs no cluster version. */
  readonly isPlain?: boolean | undefined
  /** Joins the present session, if there is one. */
  readonly incoming?: boolean | undefined
  /** Waits out an outage. */
  readonly waits?: boolean | undefined
  readonly signal?: AbortSignal | undefined
}

interface Claim {
  readonly records: VolumeRecords
  /** A standby has none. */
  readonly volume?: OpenVolume
}

function limitsOf({ tuning }: EngineEnv): SpoolLimits {
  return { fileBytes: tuning.spillBytes / 4, bytes: tuning.memoryBytes }
}

async function watchOthers(
  env: EngineEnv,
  found: VolumeRecords,
  { replaces }: BeginOptions,
  signal: AbortSignal,
): Promise<(now: VolumeRecords) => boolean> {
  if (replaces === 'any') return () => true
  if (replaces === 'none' || found.head.attachment?.session === undefined) return watchWriter(env, found, signal)
  return watchSilence(env, found, attachmentSign, signal)
}

async function claim(
  env: EngineEnv,
  found: VolumeRecords,
  id: string,
  options: BeginOptions,
  signal: AbortSignal,
): Promise<Claim> {
  const { client, machine, replaces } = options
  const isNamed = await env.objects.reaches(sessionsVersion, signal)
  // An earlier try may have taken effect.
  const isOwn = ({ head }: VolumeRecords): boolean => isHolder(head, id)
  const mayReplace = isOwn(found) ? isOwn : await watchOthers(env, found, options, signal)
  let records = found
  const volume = await attachAs(env, found.name, { mode: 'write-back', sessionId: id }, signal, (now) => {
    const before = now.head.attachment
    if (before !== null && !mayReplace(now)) {
      const flag = replaces === 'none' ? '--take-over' : '--force'
      throw attachedError(now.name, before, `detach it there, or take it over (${flag})`)
    }
    records = now
    const session = { id, machine, ...(options.isPlain && { isPlain: true }) }
    return { client, mode: 'write-back', sinceMs: env.clock.wallMs(), ...(isNamed && { session }) }
  })
  return { records, volume }
}

async function join(
  env: EngineEnv,
  found: VolumeRecords,
  id: string,
  { machine, replaces }: BeginOptions,
  signal: AbortSignal,
): Promise<Claim> {
  const third = found.head.attachment?.standby
  const isWatched = third !== undefined && third.id !== id && replaces !== 'any'
  const isGone = isWatched ? await watchSilence(env, found, standbySign, signal) : () => replaces === 'any'
  const records = await changeHead(env, found.name, signal, (now) => {
    checkReady(now)
    const { attachment } = now.head
    if (attachment === null) throw new StoreError('CHANGED', `volume ${now.name} was detached meanwhile: try again`)
    const { session, standby } = attachment
    if (session?.id === id || standby?.id === id) return undefined
    if (session === undefined) {
      throw attachedError(now.name, attachment, 'only a volume of `holdfast volume attach` can migrate')
    }
    if (standby !== undefined && !isGone(now)) {
      throw attachedError(now.name, attachment, 'it is already migrating, so detach it on one of its two machines')
    }
    return { attachment: { ...attachment, standby: newStandby({ id, machine }) } }
  })
  return { records }
}

/** Rejects with INCOMPATIBLE_VERSION if the cluster cannot store sessions. It replaces what `folder` has. */
export async function beginSession(
  volumes: Volumes,
  name: string,
  folder: SpoolFolder,
  options: BeginOptions,
): Promise<VolumeSession> {
  checkVolumeName(name)
  const env = engineOf(volumes)
  const id = randomToken(env)
  let mayBeNamed = false
  let volume: OpenVolume | undefined
  const attempt = async (signal: AbortSignal): Promise<Claim> => {
    if (!options.isPlain && !(await env.objects.reaches(sessionsVersion, signal))) {
      const needs = `a session of a volume needs cluster version ${sessionsVersion}`
      throw new StoreError('INCOMPATIBLE_VERSION', `${needs}: update all machines, and run \`holdfast upgrade\``)
    }
    const found = await readRecords(env, name, signal)
    checkReady(found)
    const { readOnly, attachment } = found.head
    if (readOnly)
      return { records: found, volume: await load(env, found, { mode: 'read-only', token: undefined }, signal) }
    mayBeNamed = true
    return (options.incoming && attachment !== null ? join : claim)(env, found, id, options, signal)
  }
  try {
    const retry = options.waits ? retryOutages(env, name) : noRetry
    const { records, ...got } = await within(env.clock, { signal: options.signal }, `attach volume ${name}`, (signal) =>
      retry(() => attempt(signal), signal),
    )
    volume = got.volume
    const { id: volumeId, createdMs, size, readOnly: isReadOnly } = records.head
    const identity = { id, machine: options.machine, volumeId, createdMs, size: volume?.size ?? size, isReadOnly }
    const spool = Spool.create(folder, limitsOf(env), identity, volume?.fence?.commits ?? records.fence.commits)
    return new VolumeSession(env, name, spool, options, volume)
  } catch (error) {
    volume?.abandon()
    const leave = (signal: AbortSignal): Promise<unknown> =>
      changeHead(env, name, signal, ({ head }) => without(head, id, false, randomToken(env)))
    if (mayBeNamed) await within(env.clock, { timeoutMs: cleanupMs }, 'clean up', leave).catch(() => undefined)
    throw asStoreError(error, `attach volume ${name}`)
  }
}

/** Undefined if `folder` has no session of this boot. It needs no cluster: the session's calls wait. */
export function resumeSession(
  volumes: Volumes,
  name: string,
  folder: SpoolFolder,
  settings: SessionSettings,
): VolumeSession | undefined {
  const env = engineOf(volumes)
  const spool = Spool.find(folder, limitsOf(env))
  return spool && new VolumeSession(env, name, spool, settings, undefined)
}
