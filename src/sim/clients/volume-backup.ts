/** Does to one volume what a restore of the metadata does: its head, its fence and its objects all go back. */

import { volumeKeys } from '../../core/volume/keys.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Volumes } from '../../sdk/api/volume-types.ts'
import { listData, readRecords, type VolumeRecords } from '../../sdk/volumes/heads.ts'
import type { ObjectChange } from '../../sdk/volumes/object-port.ts'
import { engineOf } from '../../sdk/volumes/volumes.ts'

export interface VolumeBackup {
  readonly records: VolumeRecords
  /** Keeps the objects. */
  readonly snapshot: string
}

const { signal } = new AbortController()

/** Rejects with CHANGED if the volume commits meanwhile. */
export async function backUpVolume(volumes: Volumes, name: string, label: string): Promise<VolumeBackup> {
  const env = engineOf(volumes)
  const before = await readRecords(env, name, signal)
  const { name: snapshot } = await volumes.snapshot(name, label)
  const records = await readRecords(env, name, signal)
  if (records.fence.commits !== before.fence.commits) throw new StoreError('CHANGED', 'the volume has changed')
  return { records, snapshot }
}

/** It may be repeated after a failure. No writer may run. */
export async function restoreVolume(
  volumes: Volumes,
  name: string,
  { records, snapshot }: VolumeBackup,
): Promise<void> {
  const env = engineOf(volumes)
  const now = await readRecords(env, name, signal)
  const kept = await listData(env, snapshot, signal)
  const wanted = new Map(kept.map(({ key }) => [name + key.slice(snapshot.length), key]))
  const present = new Set((await listData(env, name, signal)).map(({ key }) => key))
  const changes: ObjectChange[] = [
    ...[...present].filter((key) => !wanted.has(key)).map((key) => ({ kind: 'delete', key }) as const),
    ...[...wanted].filter(([key]) => !present.has(key)).map(([key, from]) => ({ kind: 'copy', key, from }) as const),
  ]
  // The first batch fences commits that are still on their way. Nobody opens the volume before the last.
  let { headVersion, fenceVersion } = now
  do {
    await env.objects.commit(
      [
        { kind: 'record', key: volumeKeys.fence(name), text: JSON.stringify(records.fence), ifVersion: fenceVersion },
        { kind: 'record', key: volumeKeys.head(name), text: JSON.stringify(records.head), ifVersion: headVersion },
        ...changes.splice(0, limits.commitObjectsMax - 2),
      ],
      { signal },
    )
    ;({ headVersion, fenceVersion } = await readRecords(env, name, signal))
  } while (changes.length > 0)
}
