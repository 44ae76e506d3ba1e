/** Finds out whether a session is gone, without a wall clock. Only time in which the cluster works counts. */

import { sessionSilenceMs } from '../../../model/gateways/volume-sessions.ts'
import { sleep } from '../../call/scope.ts'
import { changeHead, readRecords, type VolumeRecords } from '../heads.ts'
import type { VolumeEnv } from '../object-port.ts'

const pollMs = 250
/** A slower answer may hide an outage, after which the session needs time to return. */
const answerMsMax = 2_000
/** A cluster may answer reads and refuse commits, so some polls commit. */
const probeMs = sessionSilenceMs / 3

/** Changes for as long as the session runs. */
export type SignOfLife = (records: VolumeRecords) => string

export const holderSign: SignOfLife = ({ head, fence }) => `${head.writer} ${fence.commits}`
export const standbySign: SignOfLife = ({ head }) => JSON.stringify(head.attachment?.standby ?? null)
/** A standby counts only while it can take the volume back. Otherwise it would keep a dead holder there without end. */
export const attachmentSign: SignOfLife = (records) =>
  holderSign(records) + (records.head.attachment?.session?.isClean ? standbySign(records) : '')

/** Resolves at the first change of `sign`, or after the silence. Returns a test of whether the silence still lasts. */
export async function watchSilence(
  env: VolumeEnv,
  found: VolumeRecords,
  sign: SignOfLife,
  signal: AbortSignal,
): Promise<(now: VolumeRecords) => boolean> {
  const { clock } = env
  const isSilent = (now: VolumeRecords): boolean => sign(now) === sign(found)
  for (let silentMs = 0, probedMs = 0; silentMs < sessionSilenceMs;) {
    const startMs = clock.monotonicMs()
    await sleep(clock, pollMs, signal)
    const probes = silentMs - probedMs >= probeMs
    if (probes) probedMs = silentMs
    const now = await (probes ? changeHead(env, found.name, signal, () => ({})) : readRecords(env, found.name, signal))
    if (!isSilent(now) || now.head.attachment === null) return () => false
    const tookMs = clock.monotonicMs() - startMs
    if (tookMs > pollMs + answerMsMax) [silentMs, probedMs] = [0, 0]
    else silentMs += tookMs
  }
  return isSilent
}
