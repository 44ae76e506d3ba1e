/** Ends the attachment of a client that is gone. */

import { sessionSilenceMs } from '../../../model/volume-sessions.ts'
import { sleep } from '../../call/scope.ts'
import { attachedError } from '../attach.ts'
import { changeHead, checkReady, randomToken, readRecords, type VolumeRecords } from '../heads.ts'
import type { VolumeEnv } from '../object-port.ts'

const pollMs = 500

function signOfLife({ head, fence }: VolumeRecords): string {
  return [head.id, head.writer, fence.commits, head.attachment?.standby?.beats].join()
}

/** Resolves to false if the volume was not attached. */
export async function releaseVolume(env: VolumeEnv, name: string, signal: AbortSignal): Promise<boolean> {
  const first = await readRecords(env, name, signal)
  const isAttached = (now: VolumeRecords): boolean => {
    checkReady(now)
    const { attachment } = now.head
    if (attachment === null) return false
    if (signOfLife(now) === signOfLife(first)) return true
    throw attachedError(name, attachment, 'that client is alive, so detach it there')
  }
  if (!isAttached(first)) return false
  // Answers are counted instead of time, because the client cannot commit during an outage.
  for (let polls = 0; polls < sessionSilenceMs / pollMs; polls++) {
    await sleep(env.clock, pollMs, signal)
    if (!isAttached(await readRecords(env, name, signal))) return false
  }
  // The new token fences the client for good.
  const writer = randomToken(env)
  const { head } = await changeHead(env, name, signal, (now) =>
    isAttached(now) ? { writer, attachment: null } : undefined,
  )
  return head.writer !== first.head.writer
}
