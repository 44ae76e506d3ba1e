/** Finds the removed volumes, and one volume with all its snapshots, also if it is removed. */

import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import type { CallLimits } from '../../sdk/api/call-limits.ts'
import type { VolumeEntry, Volumes } from '../../sdk/api/volume-types.ts'

async function unless(code: ErrorCode, read: () => Promise<VolumeEntry[]>): Promise<VolumeEntry[]> {
  try {
    return await read()
  } catch (error) {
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
  const alone = async (): Promise<VolumeEntry[]> => [await volumes.info(name, limits)]
  if (name.includes('@')) return { own: await alone(), expiring: [] }
  const expiring = await unless('PERMISSION_DENIED', () => volumes.expiring({ ...limits, volume: name }))
  const all = await unless('PERMISSION_DENIED', () => volumes.list(limits))
  const own = all.filter((one) => one.name === name || one.name.startsWith(`${name}@`))
  if (own.length > 0) return { own, expiring }
  return { own: await (expiring.length === 0 ? alone() : unless('NOT_FOUND', alone)), expiring }
}

/** The volumes that undo keeps, without those that were brought back. A new volume of the same name hides none. */
export async function findRemoved(
  volumes: Volumes,
  limits: CallLimits,
  listed?: readonly VolumeEntry[],
): Promise<VolumeEntry[]> {
  const kept = await volumes.expiring({ ...limits, kind: 'removed' })
  const present = kept.length === 0 ? [] : (listed ?? (await volumes.list(limits)))
  const back = new Set(
    present.flatMap(({ name, state, source }) => (state === 'ready' && source?.startsWith(`${name}@`) ? source : [])),
  )
  return kept.filter(({ name }) => !back.has(name))
}
