/** Ends the attachment of a client that is gone. */

import { attachedError } from '../attach.ts'
import { changeHead, checkReady, randomToken, readRecords } from '../heads.ts'
import type { VolumeEnv } from '../object-port.ts'
import { attachmentSign, watchSilence } from './silence.ts'

/** Resolves to false if the volume was not attached. */
export async function releaseVolume(env: VolumeEnv, name: string, signal: AbortSignal): Promise<boolean> {
  const found = await readRecords(env, name, signal)
  checkReady(found)
  if (found.head.attachment === null) return false
  const isSilent = await watchSilence(env, found, attachmentSign, signal)
  // The new token fences the client for good.
  const writer = randomToken(env)
  await changeHead(env, name, signal, (now) => {
    checkReady(now)
    const { attachment } = now.head
    if (attachment === null) return undefined
    if (isSilent(now)) return { writer, attachment: null }
    throw attachedError(name, attachment, 'it was not silent for 15 s, so detach it there')
  })
  return true
}
