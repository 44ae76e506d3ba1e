/** The sizes of a run under space pressure, the choices of its seed, and what it counts. */

import type { Seeded } from '../world/seed.ts'

const mebibyte = 1024 * 1024

export const spaceDiskSizes = { extentBytes: 2 * mebibyte, arenaBytes: 2 * mebibyte, reserveBytes: 6 * mebibyte }
/** What one small disk offers to writers. */
export const usableDiskBytes: number = 24 * mebibyte
/** A disk without room for the largest chunk may count as full. */
const smallDiskBytes = usableDiskBytes + spaceDiskSizes.reserveBytes + 8 * mebibyte
/** Conversion leaves more room to clients than a small disk has. The disks are this much larger until it has ended. */
export const conversionBytes: number = 48 * mebibyte
/** Ten of these fill an extent. */
export const spaceChunkBytes: number = 192 * 1024
export const objectBytes: number = 2 * spaceChunkBytes

export interface SpacePlan {
  readonly nodes: number
  /** The disks are so large that no claim may yield. */
  readonly isRoomy: boolean
  readonly capacityBytes: number
  /** The operator's `--gc-grace`. */
  readonly graceMs: number | undefined
  readonly hasStripes: boolean
  readonly holdsDeletes: boolean
}

export function drawSpacePlan(random: Seeded): SpacePlan {
  const nodes = random.pick([3, 3, 4])
  const isRoomy = random.chance(0.15)
  return {
    nodes,
    isRoomy,
    capacityBytes: (isRoomy ? 1000 : 1) * smallDiskBytes,
    graceMs: random.pick([undefined, undefined, undefined, 1000, 12_000]),
    hasStripes: nodes === 4 && random.chance(0.6),
    holdsDeletes: random.chance(0.3),
  }
}

export function describeSpacePlan({ isRoomy, graceMs, hasStripes, holdsDeletes }: SpacePlan): string {
  const grace = graceMs === undefined ? 'default grace' : `grace of ${graceMs} ms`
  const features = [
    isRoomy ? 'large disks' : 'small disks',
    grace,
    hasStripes && 'stripes',
    holdsDeletes && 'held deletes',
  ]
  return features.filter(Boolean).join(', ')
}

export const spaceEvents = [
  'objects replaced or deleted',
  'chunks reclaimed',
  'chunks reclaimed within the default grace',
  'chunks reclaimed from the newest backup',
  'backups reported as kept',
  'slow downloads finished',
  'downloads cut on full disks',
  'puts refused on full disks',
  'refusals by a lock',
  'objects replaced while deletes were held',
  'stripes sealed',
  'wrong clocks',
] as const
export type SpaceEvent = (typeof spaceEvents)[number]
