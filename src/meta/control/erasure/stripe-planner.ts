/**
 * Plans where the members of a new stripe stay, and which node proves it.
 *
 * Invariant: a member takes the headroom of a disk only if the seal gives up a replica there. So a full cluster can
 * convert, and the headroom returns.
 */

import type { MemberUnit } from '../../../model/erasure/scheme.ts'
import { lowest } from '../../../core/placement/spread.ts'
import { bucketErasureRecord, erasureKeys } from '../../../core/meta/stripes/schema.ts'
import { hostLevelOf, limitsOf } from '../../../core/erasure/layout.ts'
import { chooseDiskKeepers, chooseKeepers, type MemberOptions } from '../../../core/erasure/keepers.ts'
import { parityLayout } from '../../../core/erasure/parity-layout.ts'
import type { MemberCopy } from '../../../core/erasure/stripe-health.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { isWritable } from '../nodes/views.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { ErasureParts } from './parts.ts'
import { isSpreadEnough } from './readiness.ts'

export interface DataChunk {
  readonly id: ChunkId
  readonly record: ChunkRecord
}

export interface StripePlan {
  /** The disks of the k data members and the m parity members. A data member may have to be copied there first. */
  readonly keepers: readonly MemberCopy[]
  readonly unit: MemberUnit
  /** On a node that computes none of the parity, if a keeper is. */
  readonly prover: MemberCopy
  readonly parityBytes: number
}

export class StripePlanner {
  readonly #context: LeaderContext
  readonly #parts: ErasureParts
  /** Bytes of members planned for each disk in this term. Reported usage lags, because it falls only with compaction. */
  readonly #planned = new Map<DiskNumber, number>()

  constructor(context: LeaderContext, parts: ErasureParts) {
    this.#context = context
    this.#parts = parts
  }

  /** Undefined if too few nodes are healthy or have room. */
  plan(
    data: readonly DataChunk[],
    { bucket, m }: { readonly bucket: number; readonly m: number },
  ): StripePlan | undefined {
    const { topology } = this.#parts
    const parityBytes = parityLayout(data.map(({ record }) => record.length)).length
    const usable = this.#usableDisks()
    const targets = usable.filter(({ disk }) => this.#roomOn(disk, data) >= parityBytes)
    const members = [
      ...data.map((chunk) => this.#optionsOf(chunk, usable, targets)),
      ...Array.from({ length: m }, () => ({ held: [], targets })),
    ]
    const { nodes } = topology.members
    // By the policy, so that a narrow stripe needs no more nodes than a full one.
    const policy = this.#context.points.records.get(erasureKeys.bucket(bucket), bucketErasureRecord)?.policy[0]
    const { unit } = topology.placedScheme(policy ?? { k: data.length, m })
    const zoneMax = limitsOf(nodes, m).zone
    const keepers =
      unit === 'node' ? chooseKeepers(members, zoneMax) : chooseDiskKeepers(members, zoneMax, hostLevelOf(nodes, unit))
    if (keepers === undefined || !isSpreadEnough(topology, keepers, m, unit)) return undefined
    for (const [i, { disk }] of keepers.entries()) {
      this.#planned.set(disk, (this.#planned.get(disk) ?? 0) + (data[i]?.record.length ?? parityBytes))
    }
    // The proof reads the data members after the first m, so their keepers save one transfer.
    const hasParity = ({ node }: MemberCopy): boolean => keepers.slice(data.length).some((one) => one.node === node)
    const provers = lowest(
      keepers.slice(0, data.length),
      (one) => 2 * Number(hasParity(one)) + Number(keepers.indexOf(one) < m),
    )
    const prover = provers[Math.floor(this.#context.env.entropy.unit() * provers.length)] as MemberCopy
    return { keepers, unit, prover, parityBytes }
  }

  #roomOn(disk: DiskNumber, data: readonly DataChunk[]): number {
    const { topology } = this.#parts
    const view = topology.disks.get(disk)
    if (view === undefined || !isWritable(view, topology.nodeOf(disk))) return 0
    const givesUp = data.some(({ record }) => record.replicas.some((one) => one.disk === disk))
    // A node compacts when writes need the space, so waiting for it to be free could last as long as the load.
    return topology.freeAfterCopies(view) + view.compactableBytes + (givesUp ? view.headroomBytes : 0)
  }

  #optionsOf({ id, record }: DataChunk, usable: readonly MemberCopy[], targets: readonly MemberCopy[]): MemberOptions {
    const { topology, beingDeleted } = this.#parts
    const stateOn = (disk: DiskNumber): string | undefined => record.replicas.find((one) => one.disk === disk)?.state
    const isOpen = ({ disk }: MemberCopy): boolean => stateOn(disk) === undefined && !beingDeleted(disk, id)
    return {
      held: usable.filter(({ disk }) => stateOn(disk) === 'current'),
      targets: topology.hasRoom(record.replicas) ? targets.filter(isOpen) : [],
    }
  }

  /** The disks that may keep a member, those with the fewest planned bytes for their free space first. */
  #usableDisks(): MemberCopy[] {
    const { topology, sessions } = this.#parts
    const ranked = [...topology.disks.values()].flatMap(
      ({ number: disk, record, machine, healthy, freeForNewBytes }) => {
        const node = topology.nodes.get(record.node)?.record
        const isUsable = healthy && record.live && record.reconciled && node?.mode === 'active'
        if (!isUsable || record.drain !== undefined || sessions.ofDisk(disk) === undefined) return []
        const load = ((this.#planned.get(disk) ?? 0) + 1) / Math.max(1, freeForNewBytes)
        return [{ copy: { disk, node: record.node, zone: node.zone, machine }, load }]
      },
    )
    return ranked.sort((a, b) => a.load - b.load).map(({ copy }) => copy)
  }
}
