/** Reads the volumes and their expiring snapshots from the leader's state, and deletes such snapshots. */

import { emptyBytes, utf8 } from '../../../base/bytes.ts'
import type { ObjectRecord } from '../../../core/meta/schema/records.ts'
import { undoBatchMax } from '../../../core/meta/undo/schema.ts'
import type { Inventory, StoredSnapshot } from '../../../core/volume/expiry.ts'
import { expiringOfKey, volumeKeys } from '../../../core/volume/keys.ts'
import { type Head, parseHead } from '../../../core/volume/records.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { volumesBucket } from '../../../model/names.ts'
import { expiringVersion, recordField } from '../../../model/volumes.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

/** The number of the reserved bucket. Undefined while the cluster can have no expiring snapshot. */
export function bucketOfSnapshots({ version, points }: LeaderContext): number | undefined {
  return version < expiringVersion ? undefined : points.bucket(volumesBucket)?.number
}

function headOf(record: ObjectRecord | undefined): Head | undefined {
  try {
    return parseHead('', record?.metadata.pairs().find(({ name }) => name === recordField)?.value ?? '')
  } catch (error) {
    if (isStoreError(error)) return undefined
    throw error
  }
}

/** The first text after all keys that start with `prefix`, which ends with a slash. */
const after = (prefix: string): string => `${prefix.slice(0, -1)}0`

/** Takes one seek for each volume and snapshot, whatever their sizes. */
export async function readInventory(
  context: LeaderContext,
  bucket: number,
  progressed: () => void,
): Promise<Inventory> {
  const { queries, points } = context
  const snapshots: StoredSnapshot[] = []
  const volumes = new Map<string, Head | undefined>()
  for (let from = ''; ; progressed()) {
    const key = (await queries.objects(bucket, emptyBytes, utf8(from), 1))[0]?.key
    context.check()
    if (key === undefined) return { snapshots: snapshots.sort((a, b) => a.version - b.version), volumes }
    const found = expiringOfKey(key)
    const [volume = ''] = key.split('/', 1)
    if (found !== undefined) {
      const { name, kind } = found
      const head = points.object(bucket, volumeKeys.head(name))
      const changedMs = (points.object(bucket, volumeKeys.fence(name)) ?? head)?.modifiedMs ?? 0
      snapshots.push({ name, volume, kind, head: headOf(head), version: head?.version ?? 0, changedMs })
      from = after(volumeKeys.prefix(name))
    } else if (key < volumeKeys.dataPrefix(volume)) from = `${key}\0`
    else {
      const head = points.object(bucket, volumeKeys.head(volume))
      if (head !== undefined) volumes.set(volume, headOf(head))
      from = after(`${volume}/`)
    }
  }
}

/** The objects of a snapshot, in batches. */
export async function* objectsOf(
  context: LeaderContext,
  bucket: number,
  name: string,
): AsyncGenerator<{ readonly key: string; readonly record: ObjectRecord }[]> {
  const prefix = volumeKeys.prefix(name)
  for (let from = prefix; ;) {
    const batch = await context.queries.objects(bucket, utf8(prefix), utf8(from), undoBatchMax)
    context.check()
    const last = batch.at(-1)
    if (last === undefined) return
    yield batch
    from = `${last.key}\0`
  }
}

/** False if deletes are held or the snapshot has changed. A later pass finishes what is left. */
export async function dropSnapshot(
  context: LeaderContext,
  bucket: number,
  { name, volume, kind, version, changedMs }: StoredSnapshot,
  cause: 'period' | 'space',
  progressed: () => void,
): Promise<boolean> {
  const horizonMs = cause === 'space' && kind === 'removed' ? changedMs : 0
  let isFirst = true
  for await (const batch of objectsOf(context, bucket, name)) {
    await context.marksPending
    // A rollback may have begun since the inventory was read.
    const rollback = headOf(context.points.object(bucket, volumeKeys.head(volume)))?.rollback
    const isNeeded = isFirst && version !== 0 && (name === rollback?.to || name === rollback?.saved)
    if (context.deletesHeld || isNeeded) return false
    isFirst = false
    const keys = batch.map(({ key }) => key)
    const reply = await context.propose({ kind: 'dropSnapshot', name, headVersion: version, keys, horizonMs })
    if (!reply.ok) {
      if (reply.code === 'CHANGED' || context.deletesHeld) return false
      throw new StoreError(reply.code, `delete snapshot ${name}: ${reply.message}`)
    }
    progressed()
  }
  if (isFirst) return false
  if (cause === 'space') context.log.warn('snapshot given up for space', { snapshot: name })
  else context.log.info('snapshot expired', { snapshot: name })
  return true
}
