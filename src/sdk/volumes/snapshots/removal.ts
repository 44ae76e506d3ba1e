/**
 * Removes a volume, and first keeps it as `VOLUME@removed-TIME` for the cluster's period of undo.
 *
 * Invariants: the volume is marked as deleted only after that snapshot is complete. Damage or a key that may not take
 * it does not prevent the removal, and the result says what was kept.
 */

import { takesDefault } from '../../../core/meta/undo/read.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../../model/errors.ts'
import { expiringVersion } from '../../../model/volumes.ts'
import { sleep } from '../../call/scope.ts'
import type { EngineEnv } from '../engine/state.ts'
import { entryOf, hasCode, type VolumeRecords } from '../heads.ts'
import { cleanUp, prepareDeletion, remove } from '../lifecycle.ts'
import { isFull } from '../outages.ts'
import { findEntry } from '../unreadable.ts'
import { askCluster, takeExpiring } from './expiring.ts'
import { checkNotWritten, isWritten, stopWriter } from './stop-writer.ts'
import type { FinalReason, RemoveVolumeOptions, VolumeRemoval } from '../../api/volume-types.ts'

const attemptsMax = 3
/** How long the snapshot waits for space that is only away. */
const spaceWaitMs = 60_000
const spacePollMs = 2_000
const lasting: Partial<Record<ErrorCode, FinalReason>> = {
  CORRUPT: 'damaged',
  DATA_LOST: 'damaged',
  PERMISSION_DENIED: 'refused',
}

type Period = { readonly timeMs: number; readonly keepMs: number }

async function periodOf(
  env: EngineEnv,
  { name, head }: VolumeRecords,
  signal: AbortSignal,
): Promise<Period | FinalReason> {
  if (name.includes('@')) return 'snapshot'
  if (head.state !== 'ready') return 'incomplete'
  if (!(await env.objects.reaches(expiringVersion, signal))) return 'old-cluster'
  const { timeMs, undoMs } = await askCluster(env, name, signal)
  return undoMs > 0 && takesDefault(name) ? { timeMs, keepMs: undoMs } : 'undo-off'
}

async function keptIn(
  env: EngineEnv,
  name: string | undefined,
  signal: AbortSignal,
): Promise<VolumeRemoval | undefined> {
  const kept = name === undefined ? undefined : await findEntry(env, name, signal)
  return kept?.state === 'ready' && kept.expiry ? { keptAs: kept.name, keptUntilMs: kept.expiry.untilMs } : undefined
}

/** The snapshot counts in no quota, and may use the reserve of a full metadata disk. So no shortage makes a removal final. */
async function keep(
  env: EngineEnv,
  records: VolumeRecords,
  period: Period,
  signal: AbortSignal,
): Promise<VolumeRecords | FinalReason> {
  for (let waitedMs = 0; ; waitedMs += spacePollMs) {
    try {
      return await takeExpiring(env, records, { ...period, kind: 'removed' }, signal)
    } catch (cause) {
      const { code, message } = asStoreError(cause, `keep volume ${records.name}`)
      const reason = lasting[code]
      if (reason !== undefined) return reason
      if (code !== 'NO_SPACE' && code !== 'QUOTA_EXCEEDED') throw cause
      if (isFull(cause) || waitedMs >= spaceWaitMs) {
        const advice = 'try again later, or remove it permanently (--now)'
        throw new StoreError(code, `undo cannot keep volume ${records.name} (${message}): ${advice}`, { cause })
      }
      await sleep(env.clock, spacePollMs, signal)
    }
  }
}

/** Throws CHANGED if another client has used the volume since its snapshot began. */
async function keepAndRemove(
  env: EngineEnv,
  records: VolumeRecords,
  period: Period,
  signal: AbortSignal,
): Promise<VolumeRemoval | FinalReason> {
  const snapshot = await keep(env, records, period, signal)
  if (typeof snapshot === 'string') return snapshot
  const keptAs = snapshot.name
  let isStale = false
  const check = (now: VolumeRecords): void => {
    isStale = now.head.state === 'ready' && isWritten(records, now)
    checkNotWritten(records, now)
  }
  await remove(env, records.name, signal, check, keptAs).catch(async (error: unknown) => {
    // After any other failure, the volume may be marked as deleted.
    if (isStale) await cleanUp(env, (later) => remove(env, keptAs, later, () => undefined))
    throw error
  })
  return { keptAs, keptUntilMs: entryOf(snapshot).expiry?.untilMs ?? 0 }
}

async function removeOnce(
  env: EngineEnv,
  name: string,
  { force = false, now = false, beforeFinal }: RemoveVolumeOptions,
  signal: AbortSignal,
): Promise<VolumeRemoval> {
  const { found, check } = await prepareDeletion(env, name, force, signal)
  let mayDelete = check
  let outcome: Period | FinalReason | VolumeRemoval = now ? 'asked' : await periodOf(env, found, signal)
  if (typeof outcome !== 'string') {
    const stopped = await stopWriter(env, found, check, signal)
    mayDelete = (later) => checkNotWritten(stopped, later)
    outcome = await keepAndRemove(env, stopped, outcome, signal)
    if (typeof outcome !== 'string') return outcome
  }
  // An interrupted removal has kept the volume already.
  const kept = await keptIn(env, found.head.keptAs, signal)
  const hasData = found.head.state === 'ready' && found.fence.objects > 0
  if (hasData && outcome !== 'asked' && outcome !== 'snapshot') await beforeFinal?.(outcome)
  await remove(env, name, signal, mayDelete)
  return kept ?? { keptAs: null, reason: outcome }
}

export async function removeVolume(
  env: EngineEnv,
  name: string,
  options: RemoveVolumeOptions,
  signal: AbortSignal,
): Promise<VolumeRemoval> {
  const { now = false, beforeFinal } = options
  if (typeof now !== 'boolean' || !['function', 'undefined'].includes(typeof beforeFinal))
    throw new StoreError('INVALID_ARGUMENT', 'now must be true or false, and beforeFinal a function')
  for (let attempt = 1; ; attempt++) {
    try {
      return await removeOnce(env, name, { ...options, force: options.force === true }, signal)
    } catch (error) {
      if (!hasCode(error, 'CHANGED') || attempt === attemptsMax) throw error
    }
  }
}
