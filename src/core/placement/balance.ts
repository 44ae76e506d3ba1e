/**
 * Plans how many bytes to move off each disk to even out usage. Takes a few passes over the disks.
 *
 * A disk is too full when its usage exceeds the target by more than the tolerance. Its whole excess over the target
 * then moves to disks below it. The target is the cluster's mean usage, as far as zone spread allows: if every zone
 * holds a replica of each chunk, nothing leaves a zone and each has its own target.
 */

import type { DiskNumber, NodeId, ZoneId } from '../../model/ids.ts'

export interface DiskFill {
  readonly disk: DiskNumber
  readonly node: NodeId
  readonly zone: ZoneId
  /** An inactive disk neither gives nor takes, but its data counts toward its zone. */
  readonly active: boolean
  readonly capacityBytes: number
  readonly usedBytes: number
  /** The chunk data within `usedBytes`. The rest is other programs' files, or space not yet reclaimed. */
  readonly movableBytes: number
}

export interface BalancePlan {
  /** The used fraction of all disks together. */
  readonly share: number
  /** Bytes to move off each disk that is too full, the fullest first. */
  readonly moves: readonly { readonly disk: DiskNumber; readonly bytes: number }[]
  /** The target disks. */
  readonly takers: readonly DiskNumber[]
}

/** Disks among which chunks move freely, and how many bytes may leave or enter the group. */
interface Group {
  readonly disks: readonly DiskFill[]
  readonly giveBytes: number
  readonly takeBytes: number
}

/** `tolerance`: 0 to 1. `copies`: the lowest replication factor. With mixed factors the plan is an estimate. */
export function planBalance(disks: readonly DiskFill[], tolerance: number, copies: number): BalancePlan {
  const known = disks.filter(takesPart)
  const share = shareOf(known)
  const shares = sharesWithin(groupsOf(disks, copies), share)
  const fill = ({ usedBytes, capacityBytes }: DiskFill): number => usedBytes / capacityBytes
  const common = (disk: DiskFill): number => shares.get(disk) ?? share
  const full = known.filter((disk) => fill(disk) > common(disk) + tolerance).sort((a, b) => fill(b) - fill(a))
  const moves = full
    .map((one) => ({
      disk: one.disk,
      bytes: Math.min(one.movableBytes, Math.floor(one.usedBytes - common(one) * one.capacityBytes)),
    }))
    .filter(({ bytes }) => bytes > 0)
  return {
    share,
    moves,
    takers: moves.length === 0 ? [] : known.filter((disk) => fill(disk) < common(disk)).map(({ disk }) => disk),
  }
}

/** Each disk's target usage: as close to the cluster mean as its group's limits allow. */
function sharesWithin(groups: readonly Group[], share: number): ReadonlyMap<DiskFill, number> {
  const drawn = groups.map(({ disks, giveBytes, takeBytes }) => {
    const known = disks.filter(takesPart)
    const capacity = sumOf(known, ({ capacityBytes }) => capacityBytes)
    const over = sumOf(known, ({ usedBytes }) => usedBytes) - share * capacity
    return {
      known,
      capacity,
      gives: Math.min(Math.max(0, over), giveBytes),
      takes: Math.min(Math.max(0, -over), takeBytes),
    }
  })
  const gives = sumOf(drawn, (group) => group.gives)
  const takes = sumOf(drawn, (group) => group.takes)
  const moved = Math.min(gives, takes)
  const shares = new Map<DiskFill, number>()
  for (const group of drawn) {
    const change = moved === 0 ? 0 : moved * (group.takes / takes - group.gives / gives)
    const own = shareOf(group.known) + change / Math.max(1, group.capacity)
    for (const disk of group.known) shares.set(disk, own)
  }
  return shares
}

/** One group per zone, or per node in a zone where every node holds a replica of each chunk. */
function groupsOf(disks: readonly DiskFill[], copies: number): Group[] {
  const zones = apart(disks, ({ zone }) => zone).map((inZone) => ({ inZone, nodes: apart(inZone, ({ node }) => node) }))
  const bounds = copiesInZones(
    zones.map(({ nodes }) => nodes.length),
    copies,
  )
  /** The size of one replica of all data. */
  const onceBytes = sumOf(disks, ({ movableBytes }) => movableBytes) / Math.max(1, copies)
  return zones.flatMap(({ inZone, nodes }, i) => {
    const { least, most } = bounds[i] ?? { least: 0, most: 0 }
    if (nodes.length === least) return nodes.map((onNode) => ({ disks: onNode, giveBytes: 0, takeBytes: 0 }))
    if (least === most) return [{ disks: inZone, giveBytes: 0, takeBytes: 0 }]
    const heldBytes = sumOf(inZone, ({ movableBytes }) => movableBytes)
    return [
      {
        disks: inZone,
        giveBytes: Math.max(0, heldBytes - least * onceBytes),
        takeBytes: Math.max(0, most * onceBytes - heldBytes),
      },
    ]
  })
}

/** The range of a chunk's replicas per zone, given each zone's node count: spread evenly, at most one per node. */
function copiesInZones(nodes: readonly number[], copies: number): { readonly least: number; readonly most: number }[] {
  let left = copies
  let level = 0
  const open = (): number => nodes.filter((count) => count > level).length
  while (open() > 0 && open() <= left) {
    left -= open()
    level++
  }
  return nodes.map((count) => ({
    least: Math.min(count, level),
    most: Math.min(count, left > 0 ? level + 1 : level),
  }))
}

function takesPart({ active, capacityBytes }: DiskFill): boolean {
  return active && capacityBytes > 0
}

function apart(disks: readonly DiskFill[], keyOf: (disk: DiskFill) => string): DiskFill[][] {
  const groups = new Map<string, DiskFill[]>()
  for (const disk of disks) {
    const group = groups.get(keyOf(disk))
    if (group === undefined) groups.set(keyOf(disk), [disk])
    else group.push(disk)
  }
  return [...groups.values()]
}

function shareOf(disks: readonly DiskFill[]): number {
  const capacity = sumOf(disks, ({ capacityBytes }) => capacityBytes)
  return capacity === 0 ? 0 : sumOf(disks, ({ usedBytes }) => usedBytes) / capacity
}

function sumOf<T>(all: readonly T[], valueOf: (one: T) => number): number {
  return all.reduce((sum, one) => sum + valueOf(one), 0)
}
