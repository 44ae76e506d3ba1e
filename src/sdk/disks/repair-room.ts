/** Estimates whether repair could restore the full protection after the loss of one disk, without a replacement. */

import { type FreePlace, usableBytes } from '../../core/space/usable.ts'
import { parseScheme } from '../../model/erasure/scheme.ts'
import type { ClusterStatus, StatusDisk } from '../api/admin-types.ts'

export interface RepairRoom {
  /** The disk whose loss leaves the least room. */
  readonly disk: StatusDisk & { readonly machine: string }
  /** False if the other disks are too few for all replicas or members, however large they are. */
  readonly hasSpareDisk: boolean
  /** What the other disks lack. 0 if the data fits. */
  readonly lackingBytes: number
}

/** Undefined unless every node has reported. Mixed data is judged as if all of it had the most demanding layout. */
export function repairRoomOf({ nodes, space }: Pick<ClusterStatus, 'nodes' | 'space'>): RepairRoom | undefined {
  if (space?.usable === undefined) return undefined
  const { replicas, erasure } = space.usable
  const layouts = [{ width: replicas, data: replicas, perDomain: 1 }]
  if (erasure !== undefined && erasure.buckets.length > 0) {
    const { k, m } = parseScheme(erasure.scheme)
    layouts.push({ width: k + m, data: k + m, perDomain: m })
  }
  const places = nodes
    .filter(({ mode }) => mode === 'active' || mode === 'maintenance')
    .flatMap(({ id: node, zone, machine, disks }) =>
      disks
        .filter(({ heard, state, draining }) => heard && state !== 'failed' && !draining)
        .map((disk) => {
          const freeBytes = disk.storedBytes + Math.floor(disk.freeForNewBytes / (disk.sharedWith + 1))
          return { disk: { ...disk, machine }, node, zone, machine: machine || node, freeBytes }
        }),
    )
  const fittingOn = (some: readonly FreePlace[]): number => Math.min(...layouts.map((one) => usableBytes(some, one)))
  const [worst] = places
    .map(({ disk }, at) => ({ disk, fitting: fittingOn(places.toSpliced(at, 1)) }))
    .sort((a, b) => a.fitting - b.fitting)
  if (worst === undefined) return undefined
  const { disk, fitting } = worst
  return { disk, hasSpareDisk: fitting > 0, lackingBytes: Math.max(0, space.liveBytes - fitting) }
}
