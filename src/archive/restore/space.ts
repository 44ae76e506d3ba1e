/** Decides whether a point fits on one machine. */

import type { ImageHead } from '../../model/archive/points.ts'
import { showBytes } from '../../model/disks/space.ts'
import { StoreError } from '../../model/errors.ts'
import { copiesDefault } from '../../model/limits.ts'
import type { PointBuckets } from '../image/buckets.ts'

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

/** For each byte of data: what all disks take, and the most that one of them takes. */
interface Cost {
  readonly all: number
  readonly oneDisk: number
}

/** Copies share their chunks, so the buckets give only the share of each scheme. */
function codedCost({ sizes }: PointBuckets, disks: number): Cost {
  const total = sizes.reduce((sum, { bytes }) => sum + bytes, 0)
  const cost = { all: replicasOn(disks), oneDisk: 1 }
  for (const { bytes, scheme } of sizes) {
    if (scheme === undefined || bytes === 0 || scheme.k + scheme.m > disks) continue
    cost.all -= (bytes / total) * (replicasOn(disks) - (scheme.k + scheme.m) / scheme.k)
    cost.oneDisk -= (bytes / total) * (1 - 1 / scheme.k)
  }
  return cost
}

/**
 * Resolves to `coded` if the data fits only while erasure coding runs. Rejects with NO_SPACE. Without `disks`, it checks only the
 * data directory.
 */
export async function checkSpace(
  { objects, chunks, bytes }: Pick<ImageHead, 'objects' | 'chunks' | 'bytes'>,
  data: Room,
  disks: readonly Room[],
  readBuckets: () => Promise<PointBuckets>,
): Promise<'replicated' | 'coded'> {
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
  const usableWith = ({ oneDisk }: Cost): number => {
    let usable = 0
    for (const [device, roomBytes] of new Map(disks.map((disk) => [disk.device, disk.roomBytes]))) {
      const room = Math.max(0, roomBytes - (device === data.device ? stateBytes : 0))
      usable += Math.min(room, Math.ceil(copyBytes * oneDisk) * disks.filter((disk) => disk.device === device).length)
    }
    return usable
  }
  if (usableWith({ all: replicas, oneDisk: 1 }) >= copyBytes * replicas) return 'replicated'
  const buckets = await readBuckets()
  const cost = codedCost(buckets, disks.length)
  const [neededBytes, usable] = [Math.floor(copyBytes * cost.all), usableWith(cost)]
  if (usable >= neededBytes) {
    if (!buckets.hasLifecycleRules) return 'coded'
    throw new StoreError(
      'NO_SPACE',
      'the point fits only with erasure coding. That needs deletes, and its lifecycle rules would then expire all that is due: add --refill later, check the rules, and run "holdfast deletes resume" before the refill',
    )
  }
  const how =
    cost.all < replicas ? 'with erasure coding' : `for ${replicas === 1 ? '1 replica' : `${replicas} replicas`}`
  const advice = 'give larger disks, or add --refill later and join more machines first'
  throw new StoreError(
    'NO_SPACE',
    `the point needs ${showBytes(neededBytes)} ${how}, but the disks can take ${showBytes(usable)}: ${advice}`,
  )
}
