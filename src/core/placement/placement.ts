/**
 * Chooses disks for new replicas: weighted random, on distinct nodes, spread over zones. O(copies x log nodes).
 *
 * Invariants:
 * - No node gets two replicas. Excluded disks and disks of weight 0 get none.
 * - Zones with eligible nodes fill evenly, so the replicas span min(copies, zones) zones.
 * - Fewer disks than requested are returned only when no eligible node is left.
 * - With a scatter width, the replicas stay in one copyset (copysets.ts) while it has capacity.
 * - A disk that shares a filesystem with another replica is swapped for an independent one, unless that costs a zone.
 */

import { assert } from '../../base/assert.ts'
import type { DiskNumber, NodeId, ZoneId } from '../../model/ids.ts'
import { copysetsOf } from './copysets.ts'
import { WeightedTree } from './weighted-tree.ts'

export interface DiskWeight {
  readonly disk: DiskNumber
  readonly node: NodeId
  readonly zone: ZoneId
  /** Relative probability. 0: accepts no new replicas. */
  readonly weight: number
  /** Disks with the same id fail together. Empty or absent: the disk counts as independent. */
  readonly filesystem?: string
}

export interface Choice {
  /** Replicas still to place. */
  readonly copies: number
  readonly exclude: readonly DiskNumber[]
  /** Disks that already have a replica. Their nodes are skipped and their zones counted. Unknown disks are ignored. */
  readonly have: readonly DiskNumber[]
}

interface NodeEntry {
  readonly id: NodeId
  zone: ZoneEntry
  /** Position in the tree of its zone. */
  index: number
  readonly disks: Map<DiskNumber, number>
}

interface ZoneEntry {
  readonly id: ZoneId
  readonly index: number
  readonly tree: WeightedTree
  readonly nodes: (NodeEntry | undefined)[]
  readonly freeIndexes: number[]
}

/** All disks with their weights, updated incrementally. */
export class PlacementTable {
  readonly #zones: ZoneEntry[] = []
  readonly #zoneById = new Map<ZoneId, ZoneEntry>()
  readonly #zoneTree = new WeightedTree()
  readonly #nodes = new Map<NodeId, NodeEntry>()
  readonly #nodeOfDisk = new Map<DiskNumber, NodeEntry>()
  readonly #filesystemOf = new Map<DiskNumber, string>()
  readonly #disksOn = new Map<string, Set<DiskNumber>>()
  readonly #scatterWidth: number
  /** Computed lazily, and reset when a node joins, leaves or changes zone. */
  #copysets: ReadonlyMap<NodeId, readonly (readonly NodeId[])[]> | undefined

  /** `scatterWidth` 0: every node may share chunks with every other. */
  constructor(scatterWidth = 0) {
    this.#scatterWidth = scatterWidth
  }

  /** Adds the disk or changes its weight, node or zone. All disks of a node are in the zone that was set last. */
  set(entry: DiskWeight): void {
    const before = this.#nodeOfDisk.get(entry.disk)
    if (before !== undefined && before.id !== entry.node) this.remove(entry.disk)
    const zone = this.#zone(entry.zone)
    let node = this.#nodes.get(entry.node)
    if (node === undefined) {
      node = { id: entry.node, zone, index: 0, disks: new Map() }
      this.#join(node, zone)
      this.#nodes.set(entry.node, node)
    } else if (node.zone !== zone) {
      this.#leave(node)
      this.#join(node, zone)
    }
    node.disks.set(entry.disk, entry.weight)
    this.#nodeOfDisk.set(entry.disk, node)
    this.#setFilesystem(entry.disk, entry.filesystem ?? '')
    this.#weigh(node, sumOf(node.disks))
  }

  remove(disk: DiskNumber): void {
    const node = this.#nodeOfDisk.get(disk)
    if (node === undefined) return
    this.#nodeOfDisk.delete(disk)
    this.#setFilesystem(disk, '')
    node.disks.delete(disk)
    this.#weigh(node, sumOf(node.disks))
    if (node.disks.size > 0) return
    this.#leave(node)
    this.#nodes.delete(node.id)
  }

  /** Zones that accept new replicas. */
  get openZones(): number {
    return this.#zones.filter(({ tree }) => tree.total > 0).length
  }

  #setFilesystem(disk: DiskNumber, filesystem: string): void {
    const before = this.#filesystemOf.get(disk) ?? ''
    if (before === filesystem) return
    this.#filesystemOf.delete(disk)
    this.#disksOn.get(before)?.delete(disk)
    if (this.#disksOn.get(before)?.size === 0) this.#disksOn.delete(before)
    if (filesystem === '') return
    this.#filesystemOf.set(disk, filesystem)
    this.#disksOn.set(filesystem, (this.#disksOn.get(filesystem) ?? new Set<DiskNumber>()).add(disk))
  }

  zoneOf(disk: DiskNumber): ZoneId | undefined {
    return this.#nodeOfDisk.get(disk)?.zone.id
  }

  /** Disk numbers in the order they were drawn. `unit` gives numbers in [0, 1). */
  choose(choice: Choice, unit: () => number): DiskNumber[] {
    const chosen = this.#draw(choice, unit)
    for (const [at, disk] of chosen.entries()) {
      const sharers = this.#disksOn.get(this.#filesystemOf.get(disk) ?? '')
      if (sharers === undefined || sharers.size === 1 || sharers.size === this.#nodeOfDisk.size) continue
      const others = [...choice.have, ...chosen.filter((other) => other !== disk)]
      if (!others.some((other) => sharers.has(other))) continue
      chosen[at] = this.#independentOf(others, disk, choice.exclude, unit) ?? disk
    }
    return chosen
  }

  /** A disk to use instead of `disk`: on none of the filesystems of `others`, and in a zone that has no more of them. */
  #independentOf(
    others: readonly DiskNumber[],
    disk: DiskNumber,
    exclude: readonly DiskNumber[],
    unit: () => number,
  ): DiskNumber | undefined {
    const shared = others.flatMap((other) => [...(this.#disksOn.get(this.#filesystemOf.get(other) ?? '') ?? [])])
    const [found] = this.#draw({ copies: 1, exclude: [...exclude, ...shared], have: others }, unit)
    const inZoneOf = (one: DiskNumber): number =>
      others.filter((other) => this.zoneOf(other) === this.zoneOf(one)).length
    return found !== undefined && inZoneOf(found) <= inZoneOf(disk) ? found : undefined
  }

  #draw(choice: Choice, unit: () => number): DiskNumber[] {
    if (this.#scatterWidth === 0) return this.#chooseFreely(choice, unit)
    const { copies, exclude } = choice
    const first = choice.have.length > 0 ? [] : this.#chooseFreely({ ...choice, copies: Math.min(1, copies) }, unit)
    const group = this.#chooseBeside([...choice.have, ...first], exclude, copies - first.length, unit)
    const chosen = [...first, ...group]
    if (chosen.length === copies) return chosen
    // The copyset is full or down. Leaving it is better than too few replicas.
    const have = [...choice.have, ...chosen]
    return [...chosen, ...this.#chooseFreely({ copies: copies - chosen.length, exclude, have }, unit)]
  }

  /** Chooses from a copyset shared with the nodes of `have`. May return fewer disks than requested. */
  #chooseBeside(
    have: readonly DiskNumber[],
    exclude: readonly DiskNumber[],
    copies: number,
    unit: () => number,
  ): DiskNumber[] {
    const used = have.flatMap((disk) => this.#nodeOfDisk.get(disk) ?? [])
    const groups = this.#groupsWith(used)
    const group = groups[Math.floor(unit() * groups.length)]
    if (group === undefined || copies <= 0) return []
    const excluded = new Set(exclude)
    const chosen: DiskNumber[] = []
    while (chosen.length < copies) {
      const copiesIn = (zone: ZoneEntry): number => used.filter((node) => node.zone === zone).length
      const free = group
        .flatMap((id) => this.#nodes.get(id) ?? [])
        .filter((node) => !used.includes(node) && sumOf(node.disks, excluded) > 0)
      const least = Math.min(...free.map((node) => copiesIn(node.zone)))
      const node = drawOne(
        free.filter((one) => copiesIn(one.zone) === least),
        (one) => sumOf(one.disks, excluded),
        unit(),
      )
      // Zone spread takes priority over the copyset.
      if (node === undefined || this.#isOpenZone(used, least)) break
      used.push(node)
      chosen.push(drawDisk(node.disks, excluded, unit()))
    }
    return chosen
  }

  /** True when a writable zone contains fewer than `copies` of these nodes. */
  #isOpenZone(used: readonly NodeEntry[], copies: number): boolean {
    if (copies === 0) return false
    return this.#zones.some((zone) => zone.tree.total > 0 && used.filter((node) => node.zone === zone).length < copies)
  }

  /** The copysets that contain all these nodes, or failing that, the first node. */
  #groupsWith(nodes: readonly NodeEntry[]): readonly (readonly NodeId[])[] {
    this.#copysets ??= copysetsOf(
      [...this.#nodes.values()].map(({ id, zone }) => ({ node: id, zone: zone.id })),
      this.#scatterWidth,
    )
    const groups = this.#copysets.get(nodes[0]?.id ?? '') ?? []
    const whole = groups.filter((group) => nodes.every((node) => group.includes(node.id)))
    return whole.length > 0 ? whole : groups
  }

  #chooseFreely(choice: Choice, unit: () => number): DiskNumber[] {
    const touched = new Set<NodeEntry>()
    const copiesIn = new Map<ZoneEntry, number>()
    const excluded = new Set(choice.exclude)
    for (const disk of choice.have) {
      const node = this.#nodeOfDisk.get(disk)
      if (node === undefined) continue
      touched.add(node)
      copiesIn.set(node.zone, (copiesIn.get(node.zone) ?? 0) + 1)
      this.#weigh(node, 0)
    }
    for (const disk of choice.exclude) {
      const node = this.#nodeOfDisk.get(disk)
      if (node === undefined || touched.has(node)) continue
      touched.add(node)
      this.#weigh(node, sumOf(node.disks, excluded))
    }
    const chosen: DiskNumber[] = []
    this.#closeZones(copiesIn, 0)
    let level = 0
    while (chosen.length < choice.copies) {
      const zoneIndex = this.#zoneTree.choose(unit())
      if (zoneIndex === undefined) {
        level++
        if (level > choice.copies + choice.have.length) break
        this.#closeZones(copiesIn, level)
        continue
      }
      const zone = this.#zones[zoneIndex]
      assert(zone !== undefined, 'a chosen zone exists')
      const node = drawNode(zone, unit())
      chosen.push(drawDisk(node.disks, excluded, unit()))
      touched.add(node)
      copiesIn.set(zone, (copiesIn.get(zone) ?? 0) + 1)
      this.#weigh(node, 0)
      this.#closeZones(copiesIn, level)
    }
    for (const node of touched) this.#weigh(node, sumOf(node.disks))
    for (const zone of copiesIn.keys()) this.#zoneTree.set(zone.index, zone.tree.total)
    return chosen
  }

  /** Opens the zones with at most `level` replicas and closes the others. */
  #closeZones(copiesIn: ReadonlyMap<ZoneEntry, number>, level: number): void {
    for (const [zone, copies] of copiesIn) this.#zoneTree.set(zone.index, copies <= level ? zone.tree.total : 0)
  }

  #weigh(node: NodeEntry, weight: number): void {
    node.zone.tree.set(node.index, weight)
    this.#zoneTree.set(node.zone.index, node.zone.tree.total)
  }

  #zone(id: ZoneId): ZoneEntry {
    const known = this.#zoneById.get(id)
    if (known !== undefined) return known
    const zone: ZoneEntry = { id, index: this.#zones.length, tree: new WeightedTree(), nodes: [], freeIndexes: [] }
    this.#zones.push(zone)
    this.#zoneById.set(id, zone)
    return zone
  }

  #join(node: NodeEntry, zone: ZoneEntry): void {
    this.#copysets = undefined
    node.zone = zone
    node.index = zone.freeIndexes.pop() ?? zone.nodes.length
    zone.nodes[node.index] = node
  }

  #leave(node: NodeEntry): void {
    this.#copysets = undefined
    this.#weigh(node, 0)
    node.zone.nodes[node.index] = undefined
    node.zone.freeIndexes.push(node.index)
  }
}

function sumOf(disks: ReadonlyMap<DiskNumber, number>, excluded?: ReadonlySet<DiskNumber>): number {
  let sum = 0
  for (const [disk, weight] of disks) if (excluded === undefined || !excluded.has(disk)) sum += weight
  return sum
}

function drawNode(zone: ZoneEntry, unit: number): NodeEntry {
  const index = zone.tree.choose(unit)
  const node = index === undefined ? undefined : zone.nodes[index]
  assert(node !== undefined, 'a zone with positive weight has a node with positive weight')
  return node
}

function drawOne<T>(from: readonly T[], weight: (one: T) => number, unit: number): T | undefined {
  let rest = unit * from.reduce((sum, one) => sum + weight(one), 0)
  for (const one of from) {
    rest -= weight(one)
    if (rest < 0) return one
  }
  return from.at(-1)
}

/** A node has few disks, so a linear scan is cheaper than a tree. */
function drawDisk(disks: ReadonlyMap<DiskNumber, number>, excluded: ReadonlySet<DiskNumber>, unit: number): DiskNumber {
  let rest = unit * sumOf(disks, excluded)
  let last: DiskNumber | undefined
  for (const [disk, weight] of disks) {
    if (weight === 0 || excluded.has(disk)) continue
    last = disk
    if (rest < weight) return disk
    rest -= weight
  }
  assert(last !== undefined, 'a node with positive weight has a disk with positive weight')
  return last
}
