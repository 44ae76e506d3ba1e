/** Decides whether a point fits on one machine. */

import type { ImageHead } from '../../model/archive/points.ts'
import { showBytes } from '../../model/disks/space.ts'
import { StoreError } from '../../model/errors.ts'
import { copiesDefault } from '../../model/limits.ts'

/** Directories with the same `device` share their room. */
export interface Room {
  readonly device: number
  /** The free space above the reserve. */
  readonly roomBytes: number
}

/** Estimates: the state of a meta node for each object and chunk, and what a disk adds to each replica. */
const metadataBytes = 256
const replicaBytes = 512

/** The leader raises the replica limit to the number of disks, so a lower one would not last. */
export function replicasOn(disks: number): number {
  return Math.min(disks, copiesDefault)
}

export function stateBytesOf({ objects, chunks }: Pick<ImageHead, 'objects' | 'chunks'>): number {
  return (objects + chunks) * metadataBytes
}

/** Throws NO_SPACE. Without `disks`, it checks only the data directory. */
export function checkSpace(
  { objects, chunks, bytes }: Pick<ImageHead, 'objects' | 'chunks' | 'bytes'>,
  data: Room,
  disks: readonly Room[],
): void {
  const stateBytes = stateBytesOf({ objects, chunks })
  if (data.roomBytes < stateBytes) {
    const has = `the data directory has ${showBytes(Math.max(0, data.roomBytes))} above its reserve`
    throw new StoreError(
      'NO_SPACE',
      `the metadata needs about ${showBytes(stateBytes)}, but ${has}: give another --data`,
    )
  }
  const copyBytes = bytes + chunks * replicaBytes
  const replicas = replicasOn(disks.length)
  let usable = 0
  for (const [device, roomBytes] of new Map(disks.map((disk) => [disk.device, disk.roomBytes]))) {
    const room = Math.max(0, roomBytes - (device === data.device ? stateBytes : 0))
    // A disk holds at most one replica of a chunk.
    usable += Math.min(room, copyBytes * disks.filter((disk) => disk.device === device).length)
  }
  if (usable >= copyBytes * replicas) return
  const needs = `${showBytes(copyBytes * replicas)} for ${replicas === 1 ? '1 replica' : `${replicas} replicas`}`
  const advice = 'give larger disks, or add --refill later and join more machines first'
  throw new StoreError('NO_SPACE', `the point needs ${needs}, but the disks can take ${showBytes(usable)}: ${advice}`)
}
