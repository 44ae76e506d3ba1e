/** Tells the writer of a volume how much room is left, because only its merges can free the dead bytes in its layers. */

import { volumesBucket } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Leadership } from '../control/leadership.ts'
import type { HandlerDeps } from './deps.ts'

/** Deleted data never counts as live, even if it must stay for long. More merges would only add to it. */
async function capacityOf(
  { topology, garbage }: Leadership,
  leastRoomBytes: number,
): Promise<holdfast.v1.CheckCommitReply.$Properties> {
  const deletedBytes = Object.values(await garbage.usage.read()).reduce((sum, bytes) => sum + bytes, 0)
  let [storedBytes, roomBytes] = [0, 0]
  for (const disk of topology.disks.values()) {
    if (!disk.record.live || !disk.heard) continue
    storedBytes += disk.liveBytes
    roomBytes += disk.compactableBytes + disk.freeForNewBytes / topology.filesystems.groupOf(disk).length
  }
  const liveBytes = Math.max(0, storedBytes - deletedBytes)
  return { usableBytes: Math.floor(Math.max(storedBytes + roomBytes, liveBytes + leastRoomBytes)), liveBytes }
}

/** Empty unless the request only deletes objects of volumes. The caller's right to that is checked. */
export async function volumeSpace(
  { machine: { points }, control, env }: HandlerDeps,
  { operations }: holdfast.v1.CheckCommitRequest,
): Promise<holdfast.v1.CheckCommitReply.$Properties> {
  const bucket = points.bucket(volumesBucket)
  if (bucket === undefined || operations.some((operation) => operation.delete?.bucket !== volumesBucket)) return {}
  const leader = await control.loadedLeader()
  const keys = operations.map((operation) => operation.delete?.key ?? '')
  const isShort = [...leader.topology.disks.values()].some((disk) => disk.isShort)
  const room = isShort ? await leader.undo.space.snapshots.roomFor(keys) : undefined
  const shared = keys.map((key, at) => {
    const object = points.object(bucket.number, key)
    return object !== undefined && (points.manifest(object.manifest)?.references ?? 0) > 1 + (room?.yielding[at] ?? 0)
  })
  const undo = { timeMs: Math.floor(env.clock.wallMs()), undoPeriodMs: points.defaults().undo?.periodMs ?? 0 }
  return { shared, ...undo, ...(await capacityOf(leader, room?.leastRoomBytes ?? 0)) }
}
