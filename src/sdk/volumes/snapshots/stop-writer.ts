/** Keeps a volume unchanged between the snapshot that saves it and the step that destroys it. */

import { StoreError } from '../../../model/errors.ts'
import type { EngineEnv } from '../engine/state.ts'
import { changeHead, randomToken, type VolumeRecords } from '../heads.ts'

/**
 * Fences an attached client, so that the snapshot has its last flush. The attachment stays on record, because that client
 * may have lost writes. `check` throws if the client must not be stopped.
 */
export function stopWriter(
  env: EngineEnv,
  found: VolumeRecords,
  check: (now: VolumeRecords) => void,
  signal: AbortSignal,
): Promise<VolumeRecords> {
  return changeHead(env, found.name, signal, (now) => {
    checkNotWritten(found, now, true)
    check(now)
    return now.head.attachment === null ? undefined : { writer: randomToken(env) }
  })
}

/** True if the volume was replaced since `before`, or unless `force`, if a client has attached it. */
export function isWritten(before: VolumeRecords, { head }: VolumeRecords, force: boolean): boolean {
  return head.id !== before.head.id || (!force && head.writer !== before.head.writer)
}

/** Throws CHANGED. */
export function checkNotWritten(before: VolumeRecords, now: VolumeRecords, force: boolean): void {
  if (!isWritten(before, now, force)) return
  throw new StoreError('CHANGED', `another client has used volume ${now.name} meanwhile: try again`)
}
