/** Keeps a volume unchanged between the snapshot that saves it and the step that destroys it. */

import type { Attachment } from '../../../core/volume/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { EngineEnv } from '../engine/state.ts'
import { changeHead, randomToken, type VolumeRecords } from '../heads.ts'

/** A session resumes for as long as the head names it. */
function withoutSessions(attachment: Attachment): Attachment {
  const { session, mode, sinceMs } = attachment
  return session === undefined ? attachment : { client: 'a forced removal or rollback', mode, sinceMs }
}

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
    const { id, attachment } = now.head
    if (id !== found.head.id) throw usedMeanwhile(now)
    check(now)
    return attachment === null ? undefined : { writer: randomToken(env), attachment: withoutSessions(attachment) }
  })
}

function usedMeanwhile({ name }: VolumeRecords): StoreError {
  return new StoreError('CHANGED', `another client has used volume ${name} meanwhile: try again`)
}

/** True if the volume was replaced since `before`, or a client has attached it. */
export function isWritten(before: VolumeRecords, { head }: VolumeRecords): boolean {
  return head.id !== before.head.id || head.writer !== before.head.writer
}

/** Throws CHANGED. */
export function checkNotWritten(before: VolumeRecords, now: VolumeRecords): void {
  if (isWritten(before, now)) throw usedMeanwhile(now)
}
