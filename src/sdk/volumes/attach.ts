/** Opens a volume: becomes its writer, lists its objects, and replays its log. */

import { onAbort } from '../../base/async/on-abort.ts'
import { pageSumsVersion } from '../../core/volume/page-sums.ts'
import type { Attachment, Head } from '../../core/volume/records.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { type AttachMode, obstaclesVersion } from '../../model/volumes.ts'
import type { OpenVolumeOptions } from '../api/volume-types.ts'
import { abortReason, Scope, sleep, throwIfAborted } from '../call/scope.ts'
import { replayLog, stackLog } from './engine/replay.ts'
import { type EngineEnv, VolumeState } from './engine/state.ts'
import { Fence, totalSize } from './fence.ts'
import { changeHead, checkReady, listData, randomToken, readRecords, type VolumeRecords } from './heads.ts'
import type { DataObject } from './object-port.ts'
import { heartbeatMs, OpenVolume, sendHeartbeats } from './open-volume.ts'
import { noRetry, retryOutages } from './outages.ts'

/** A client that has missed three heartbeats counts as gone. */
const silenceMs = 3 * heartbeatMs
const pollMs = 250

export function attachedError(name: string, attachment: NonNullable<Head['attachment']>, advice: string): StoreError {
  const message = `volume ${name} is attached to ${quote(attachment.client)} in ${attachment.mode} mode: ${advice}`
  return new StoreError('CONDITION_FAILED', message, { details: { reason: 'attached' } })
}

/**
 * Watches the attached client. Returns a test of whether it may be replaced without being asked. A client in write-back mode
 * never may: its user could reconnect without noticing, and the next flush would vouch for writes that were lost.
 */
export async function watchWriter(
  env: EngineEnv,
  { name, head, fence }: VolumeRecords,
  signal: AbortSignal,
): Promise<(now: VolumeRecords) => boolean> {
  if (head.attachment === null || head.attachment.mode === 'write-back') return () => false
  const isSilent = (now: VolumeRecords): boolean =>
    now.head.writer === head.writer && now.fence.commits === fence.commits
  // Answers are counted instead of time, because the client cannot commit during an outage.
  for (let polls = 0; polls < silenceMs / pollMs; polls++) {
    await sleep(env.clock, pollMs, signal)
    const now = await readRecords(env, name, signal)
    if (!isSilent(now) || now.head.attachment === null) break
  }
  return isSilent
}

export async function attach(
  env: EngineEnv,
  name: string,
  options: OpenVolumeOptions,
  signal: AbortSignal,
): Promise<OpenVolume> {
  const found = await readRecords(env, name, signal)
  checkReady(found)
  const mode = options.mode ?? (found.head.readOnly ? 'read-only' : 'write-back')
  const { onLostFlush } = options
  if (found.head.readOnly) {
    if (mode === 'read-only')
      return load(env, found, { mode, token: undefined, keeps: options.keep === true, onLostFlush }, signal)
    const details = { reason: 'read-only' } as const
    throw new StoreError('CONDITION_FAILED', `snapshot ${name} is read-only: clone it to write`, { details })
  }
  const mayReplace = options.takeOver === true ? () => true : await watchWriter(env, found, signal)
  const attachment = { client: options.client ?? 'an SDK client', mode, sinceMs: env.clock.wallMs() }
  return attachAs(env, name, { mode, onLostFlush }, signal, (now) => {
    const before = now.head.attachment
    if (before === null || mayReplace(now)) return attachment
    throw attachedError(name, before, 'detach it there, or take it over (--take-over)')
  })
}

interface AttachOptions extends Omit<LoadOptions, 'token' | 'isSession'> {
  readonly sessionId?: string
  readonly resumes?: boolean
}

/** Becomes the writer, with the attachment that `decide` returns. `decide` throws to refuse. */
export async function attachAs(
  env: EngineEnv,
  name: string,
  { resumes, sessionId, ...options }: AttachOptions,
  signal: AbortSignal,
  decide: (now: VolumeRecords) => Attachment,
): Promise<OpenVolume> {
  const token = (sessionId ?? '') + randomToken(env)
  const isSession = sessionId !== undefined
  let before: Head['attachment'] = null
  try {
    // The old writer is fenced before the listing, so that the listing has all of its commits.
    const records = await changeHead(env, name, signal, (now) => {
      checkReady(now)
      before = now.head.attachment
      return { writer: token, attachment: decide(now) }
    })
    return await env.buffer.whileOpening(() => load(env, records, { ...options, token, isSession }, signal))
  } catch (error) {
    if (resumes) throw error
    // This client wrote nothing. An earlier unclean end stays on record.
    const scope = new Scope(env.clock, { timeoutMs: 2_000 }, `detach volume ${name}`)
    await changeHead(env, name, scope.signal, ({ head }) =>
      head.writer === token ? { attachment: before } : undefined,
    )
      .catch(() => undefined)
      .finally(() => scope.close())
    throw error
  }
}

interface LoadOptions extends Pick<OpenVolumeOptions, 'onLostFlush'> {
  readonly mode: AttachMode
  readonly token: string | undefined
  readonly keeps?: boolean
  /** A session is replaced when it is silent, so it sends heartbeats while it loads. */
  readonly isSession?: boolean
}

/** Opens a volume whose writer is `token`, or a snapshot. `signal` applies only to the opening. */
export async function load(
  env: EngineEnv,
  records: VolumeRecords,
  { mode, token, keeps, onLostFlush, isSession }: LoadOptions,
  signal: AbortSignal,
): Promise<OpenVolume> {
  const { name, head } = records
  const scope = new Scope(env.clock, {}, `volume ${name}`)
  const stopListening = onAbort(signal, () => scope.abort(abortReason(signal)))
  const state = new VolumeState(env, name, head, scope.signal)
  const retry = head.state === 'creating' ? noRetry : retryOutages(env, name, isSession)
  let isLoaded = false
  try {
    const writer = token === undefined ? undefined : { token, fence: new Fence(env, records, token, scope, retry) }
    if (isSession && writer) sendHeartbeats(state, writer.fence, () => isLoaded).catch(() => undefined)
    const listing = await listData(env, name, scope.signal)
    if (keeps === true)
      await env.objects.keep?.(
        listing.map(({ key }) => key),
        scope.signal,
      )
    await (writer?.fence.confirm() ?? checkUnchanged(env, records, scope.signal))
    checkListing(records, listing)
    state.load(listing)
    state.writesPageSums = mode !== 'read-only' && (await env.objects.reaches(pageSumsVersion, scope.signal))
    await (mode === 'read-only' ? stackLog(state, onLostFlush) : Promise.all([replayLog(state), state.space.refresh()]))
    const reports = writer !== undefined && (await env.objects.reaches(obstaclesVersion, scope.signal))
    throwIfAborted(scope.signal)
    const volume = new OpenVolume({ state, size: head.size, mode, scope, retry, writer })
    if (reports) writer.fence.isDirty = () => volume.isDirty
    return volume
  } catch (error) {
    scope.abort(new StoreError('CANCELLED', `volume ${name} could not be opened`))
    state.release()
    throw error
  } finally {
    isLoaded = true
    stopListening()
  }
}

/** A listing of a volume is complete if the volume is still ready afterwards. Returns the current records. */
export async function checkUnchanged(
  env: EngineEnv,
  { name, head }: VolumeRecords,
  signal: AbortSignal,
): Promise<VolumeRecords> {
  const now = await readRecords(env, name, signal)
  checkReady(now)
  if (now.head.id !== head.id)
    throw new StoreError('CHANGED', `volume ${name} was deleted and created again: try again`)
  return now
}

/** Throws CORRUPT unless the listing has what the fence record counts. A missing layer would otherwise read as zeros. */
export function checkListing({ name, fence }: VolumeRecords, listing: readonly DataObject[]): void {
  if (listing.length === fence.objects && totalSize(listing) === fence.bytes) return
  const counts = `${listing.length} objects where ${fence.objects} were committed, or one has another size`
  throw new StoreError('CORRUPT', `volume ${name} is damaged: it has ${counts}`)
}
