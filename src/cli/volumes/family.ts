/** Finds one volume with all its snapshots, also if the volume is removed. */

import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import type { CallLimits } from '../../sdk/api/call-limits.ts'
import type { VolumeEntry, Volumes } from '../../sdk/api/volume-types.ts'

function emptyAt(code: ErrorCode): (error: unknown) => VolumeEntry[] {
  return (error) => {
    if (isStoreError(error) && error.code === code) return []
    throw error
  }
}

/** `own` is the volume and its named snapshots. A grant on one volume does not allow listing those. */
export async function findFamily(
  volumes: Volumes,
  name: string,
  limits: CallLimits,
): Promise<{ readonly own: VolumeEntry[]; readonly expiring: VolumeEntry[] }> {
  if (name.includes('@')) return { own: [await volumes.info(name, limits)], expiring: [] }
  const expiring = await volumes.expiring({ ...limits, volume: name }).catch(emptyAt('PERMISSION_DENIED'))
  const all = await volumes.list(limits).catch(emptyAt('PERMISSION_DENIED'))
  const own = all.filter((one) => one.name === name || one.name.startsWith(`${name}@`))
  if (own.length > 0) return { own, expiring }
  const alone = volumes.info(name, limits).then((one) => [one])
  return { own: await (expiring.length === 0 ? alone : alone.catch(emptyAt('NOT_FOUND'))), expiring }
}
