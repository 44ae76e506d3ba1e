/** Makes and lists the snapshots that expire. The leader deletes them (src/meta/control/volumes/). */

import { formatDate, parseDate } from '../../../core/auth/dates.ts'
import { volumeKeys } from '../../../core/volume/keys.ts'
import { StoreError } from '../../../model/errors.ts'
import { type ExpiringKind, expiringName, expiringVersion, parseExpiringName } from '../../../model/volumes.ts'
import type { ExpiringOptions, VolumeEntry } from '../../api/volume-types.ts'
import type { EngineEnv } from '../engine/state.ts'
import { hasCode, type VolumeRecords } from '../heads.ts'
import { copyVolume } from '../lifecycle.ts'
import type { SpaceReport, VolumeEnv } from '../object-port.ts'
import { findEntries } from '../unreadable.ts'

/** Snapshots of one kind within a second get the following seconds as their names. */
const namesMax = 100

export async function requireExpiring({ objects }: VolumeEnv, what: string, signal: AbortSignal): Promise<void> {
  if (await objects.reaches(expiringVersion, signal)) return
  const advice = 'upgrade all nodes, then run "holdfast upgrade"'
  throw new StoreError('INCOMPATIBLE_VERSION', `${what} needs cluster version ${expiringVersion}: ${advice}`)
}

/** The cluster's time, period of undo and room. The right to delete the volume allows this question. */
export function askCluster({ objects }: VolumeEnv, name: string, signal: AbortSignal): Promise<SpaceReport> {
  return objects.space([volumeKeys.fence(name)], signal)
}

export async function takeExpiring(
  env: EngineEnv,
  { name: from, head }: VolumeRecords,
  { kind, timeMs, keepMs }: { readonly kind: ExpiringKind; readonly timeMs: number; readonly keepMs: number },
  signal: AbortSignal,
): Promise<VolumeRecords> {
  // The removal that follows frees as many records, so it may use the reserve of a full metadata disk.
  const expiring = { keepMs, schedule: head.schedule, freesSpace: kind === 'removed' }
  for (let attempt = 0; ; attempt++) {
    const name = expiringName({ volume: from, kind, time: formatDate(timeMs + 1000 * attempt) })
    try {
      return await copyVolume(env, { from, name, readOnly: true, expiring }, signal)
    } catch (error) {
      if (!hasCode(error, 'ALREADY_EXISTS') || attempt === namesMax) throw error
    }
  }
}

/** Oldest first by the times in their names. */
export async function expiringNames(
  { objects }: VolumeEnv,
  volume: string,
  kind: ExpiringKind | undefined,
  signal: AbortSignal,
): Promise<{ readonly name: string; readonly timeMs: number }[]> {
  const folders = await objects.names(signal, `${volume}/@${kind ?? ''}`)
  return folders
    .map((folder) => folder.replace('/', ''))
    .flatMap((name) => {
      const timeMs = parseDate(parseExpiringName(name)?.time ?? '')
      return Number.isNaN(timeMs) ? [] : { name, timeMs }
    })
    .sort((a, b) => a.timeMs - b.timeMs)
}

const volumesAtOnce = 32

export async function listExpiring(
  env: VolumeEnv,
  { volume, kind }: ExpiringOptions,
  signal: AbortSignal,
): Promise<VolumeEntry[]> {
  const volumes =
    volume === undefined ? (await env.objects.names(signal)).filter((name) => !name.includes('@')) : [volume]
  const names: string[] = []
  volumes.sort()
  for (let at = 0; at < volumes.length; at += volumesAtOnce) {
    const found = volumes.slice(at, at + volumesAtOnce).map((one) => expiringNames(env, one, kind, signal))
    for (const { name } of (await Promise.all(found)).flat()) names.push(name)
  }
  return findEntries(env, names, signal)
}
