/**
 * What exists only on one machine. It is read from the placement counts, which do not depend on what is running.
 * Deleted objects count until their chunks are released.
 */

import type { DiskNumber } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack, type DiskView } from '../nodes/views.ts'
import type { ChunkCount, PlacementCounts } from '../summaries/read.ts'

type Disks = Pick<Topology, 'disks'>

/** In bytes. */
export interface OnlyThere {
  readonly live: number
  /** Chunks that only undo keeps. */
  readonly kept: number
  readonly stripes: number
}

function sumOf<T>(items: readonly T[], amount: (item: T) => number): number {
  return items.reduce((sum, item) => sum + amount(item), 0)
}

/** A failed or unmounted disk may still have the only replica, so it counts until it is removed. */
export function disksOn({ disks }: Disks, machine: string): DiskView[] {
  return [...disks.values()].filter((disk) => disk.machine === machine && !disk.record.removed)
}

/** The data of a stripe is only on a machine that can decode it, if all others together cannot. */
export function isStripeOnlyThere(k: number, members: { readonly there: number; readonly elsewhere: number }): boolean {
  return members.there >= k && members.elsewhere < k
}

function stripeBytes({ disks }: Disks, { chunks, stripes }: PlacementCounts, own: readonly DiskView[]): number {
  const members = chunks.filter(({ use }) => use === 'member')
  const ownNodes = new Set(own.map(({ record }) => record.node))
  // The counts name nodes, so each stripe is taken to have had a member on each lost disk of its nodes.
  const lostNodes = [...new Set(members.flatMap((count) => count.disks))]
    .flatMap((number) => disks.get(number) ?? [])
    .flatMap((disk) => (comesBack(disk) ? [] : disk.record.node))
  const thereOf = (nodes: readonly string[]): number => nodes.filter((node) => ownNodes.has(node)).length
  const regular = stripes.filter(({ k, nodes }) => {
    const others = nodes.filter((node) => !ownNodes.has(node))
    const left = (id: string): number =>
      Math.max(0, others.filter((node) => node === id).length - lostNodes.filter((node) => node === id).length)
    return isStripeOnlyThere(k, { there: thereOf(nodes), elsewhere: sumOf([...new Set(others)], left) })
  })
  // No count includes a stripe that lacks a member. Its members on the machine stand in for its data.
  const held = members.filter((count) => isOnlyOn(disks, count, own))
  const [heldCount, heldBytes] = [sumOf(held, ({ count }) => count), sumOf(held, ({ bytes }) => bytes)]
  const irregular = heldCount - sumOf(stripes, ({ count, nodes }) => count * thereOf(nodes))
  return sumOf(regular, ({ bytes }) => bytes) + (irregular > 0 ? Math.round((heldBytes * irregular) / heldCount) : 0)
}

/** A replica on another machine's disk that may return still exists. */
function isOnlyOn(disks: Disks['disks'], count: ChunkCount, own: readonly DiskView[]): boolean {
  const isOwn = (number: DiskNumber): boolean => own.some((disk) => disk.number === number)
  const others = count.disks.filter((number) => !isOwn(number)).flatMap((number) => disks.get(number) ?? [])
  return count.disks.some(isOwn) && !others.some(comesBack)
}

/** A chunk that wants only one replica is left out, because no repair would copy it. */
export function onlyThere(topology: Disks, counts: PlacementCounts, machine: string): OnlyThere {
  const own = disksOn(topology, machine)
  const confined = counts.chunks.filter((count) => count.copies > 1 && isOnlyOn(topology.disks, count, own))
  const bytesOf = (use: ChunkCount['use']): number => sumOf(confined, (count) => (count.use === use ? count.bytes : 0))
  return { live: bytesOf('replicated'), kept: bytesOf('kept'), stripes: stripeBytes(topology, counts, own) }
}
