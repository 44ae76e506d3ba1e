/**
 * Keeps expiring snapshots from blocking the writer of a volume on full disks. A refused writer asks again only when it is
 * told of room, and it cleans no layer that it is told is shared. Either would keep the snapshots from ever yielding.
 */

import { volumeKeys } from '../../../core/volume/keys.ts'
import type { Inventory } from '../../../core/volume/expiry.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

/** The room, before replication, in which a writer tries its largest layer. */
const probeBytes = 64 * 2 ** 20

export interface WriterRoom {
  /** Bytes of replicas. */
  readonly leastRoomBytes: number
  /** For each key, the references to its data that the writer may ignore. */
  readonly yielding: readonly number[]
}

/** `isStarved`: a put has just needed even the newest snapshots to yield. */
export async function writerRoom(
  context: LeaderContext,
  bucket: number,
  { snapshots, volumes }: Inventory,
  keys: readonly string[],
  isStarved: boolean,
): Promise<WriterRoom> {
  const [volume = ''] = keys[0]?.split('/', 1) ?? []
  const ready = snapshots.filter(({ head }) => head?.state === 'ready')
  const yielding = keys.map(() => 0)
  for (const { name } of isStarved ? ready.filter((one) => one.volume === volume) : []) {
    for (const [at, key] of keys.entries()) {
      const isKept = context.points.object(bucket, volumeKeys.moved(key, volume, name)) !== undefined
      yielding[at] = (yielding[at] ?? 0) + Number(isKept)
    }
    await context.turn()
  }
  return { leastRoomBytes: ready.length === 0 ? 0 : probeBytes * (volumes.get(volume)?.replicas ?? 0), yielding }
}
