/** Lists volumes, so that one whose records cannot be read spoils only its own entry, and prepares its deletion. */

import { volumeKeys } from '../../core/volume/keys.ts'
import { emptyFence, type Head, parseHead } from '../../core/volume/records.ts'
import { type ErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import { checkVolumeName } from '../../model/volumes.ts'
import type { VolumeEntry } from '../api/volume-types.ts'
import { attachedError } from './attach.ts'
import { entryOf, findRecords, hasCode, listData } from './heads.ts'
import type { VolumeEnv } from './object-port.ts'

const listedAtOnce = 32
/** These concern one volume. Any other error concerns the whole listing. */
const ownCodes: readonly ErrorCode[] = ['CORRUPT', 'INCOMPATIBLE_VERSION', 'INVALID_ARGUMENT', 'PERMISSION_DENIED']

/** Undefined if nothing of the volume exists. */
export async function findEntry(env: VolumeEnv, name: string, signal: AbortSignal): Promise<VolumeEntry | undefined> {
  try {
    let records = await findRecords(env, name, signal)
    if (records === undefined && (await listData(env, name, signal)).length === 0) return undefined
    // The volume may have been created since.
    records ??= await findRecords(env, name, signal)
    if (records === undefined) throw new StoreError('CORRUPT', `volume ${name} has data but no records`)
    checkVolumeName(name)
    return entryOf(records)
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return undefined
    if (!isStoreError(error) || !ownCodes.includes(error.code)) throw error
    const unknown = { size: 0, createdMs: 0, replicas: 0, storedBytes: 0, objects: 0, source: null, attachment: null }
    return {
      name,
      state: 'unreadable',
      problem: error.message,
      readOnly: name.includes('@'),
      write: 'quorum',
      ...unknown,
    }
  }
}

export async function listVolumes(env: VolumeEnv, signal: AbortSignal): Promise<VolumeEntry[]> {
  return findEntries(env, (await env.objects.names(signal)).sort(), signal)
}

/** Leaves out those that do not exist. */
export async function findEntries(
  env: VolumeEnv,
  names: readonly string[],
  signal: AbortSignal,
): Promise<VolumeEntry[]> {
  const entries: VolumeEntry[] = []
  for (let at = 0; at < names.length; at += listedAtOnce) {
    const found = await Promise.all(names.slice(at, at + listedAtOnce).map((name) => findEntry(env, name, signal)))
    entries.push(...found.filter((entry) => entry !== undefined))
  }
  return entries
}

/** Throws if the head says that the volume is attached, or has a format that a newer client may be using. */
function checkUnused(name: string, text: string): void {
  try {
    const { attachment } = parseHead(volumeKeys.head(name), text)
    if (attachment !== null) throw attachedError(name, attachment, 'detach it there, or force the deletion (--force)')
  } catch (error) {
    if (hasCode(error, 'CORRUPT')) return
    if (!hasCode(error, 'INCOMPATIBLE_VERSION')) throw error
    throw new StoreError(error.code, `${error.message}, or force the deletion (--force)`)
  }
}

/** Gives an unreadable volume valid records with `head`. That fences its writer. Any other volume stays as it is. */
export async function replaceUnreadable(
  env: VolumeEnv,
  { name, head, force }: { readonly name: string; readonly head: Head; readonly force: boolean },
  signal: AbortSignal,
): Promise<void> {
  const [headKey, fenceKey] = [volumeKeys.head(name), volumeKeys.fence(name)]
  for (;;) {
    // The versions come first, so the commit fails if the volume has changed since it was judged.
    const [oldHead, oldFence] = await Promise.all([headKey, fenceKey].map((key) => env.objects.record(key, signal)))
    if ((await findEntry(env, name, signal))?.state !== 'unreadable') return
    if (!force) checkUnused(name, oldHead?.text ?? '')
    try {
      return await env.objects.commit(
        [
          { kind: 'record', key: headKey, text: JSON.stringify(head), ifVersion: oldHead?.version ?? 'absent' },
          { kind: 'record', key: fenceKey, text: JSON.stringify(emptyFence), ifVersion: oldFence?.version ?? 'absent' },
        ],
        { signal, freesSpace: true },
      )
    } catch (error) {
      if (!hasCode(error, 'CONDITION_FAILED')) throw error
    }
  }
}
