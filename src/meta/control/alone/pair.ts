/** What the committed records say about two servers and a witness, and what follows for puts and repair. */

import { hasWitnessMachine, readAlonePeriods } from '../../../core/meta/alone/periods.ts'
import type { AlonePeriod } from '../../../core/meta/alone/schema.ts'
import type { RecordReader } from '../../../core/meta/objects/versions.ts'
import type { FailureDomains } from '../../../core/placement/spread.ts'
import type { MemberCounts } from '../../../model/disks/counted-replicas.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { comesBack, type DiskView, isLeaving, type NodeView } from '../nodes/views.ts'

export interface Pair {
  readonly hasWitness: boolean
  readonly periods: readonly AlonePeriod[]
  readonly writing: AlonePeriod | undefined
}

export const noPair: Pair = { hasWitness: false, periods: [], writing: undefined }

export function readPair(records: RecordReader): Pair {
  const periods = readAlonePeriods(records)
  return { hasWitness: hasWitnessMachine(records), periods, writing: periods.find(({ isWriting }) => isWriting) }
}

/** Such a chunk must be in the repair queue even while a client may still add a replica, or its period would end early. */
export function wasWrittenAlone(
  { pair, members }: { pair: Pair; members: FailureDomains },
  counted: readonly { readonly machine: string }[],
): boolean {
  return (
    members.count.machine > 1 && pair.periods.some(({ machine }) => counted.every((copy) => copy.machine === machine))
  )
}

/** How replicas count while `machine` writes alone. Any two of its disks do, also those of one node. */
export function aloneMembers(machine: string, acks: number): MemberCounts {
  return { machine: 1, node: 1, alone: { machine, acks } }
}

/** A disk that is failed, down or full is left out, so that puts go on as long as the machine can take them. */
export function workingDisks(
  { disks, nodes }: { disks: ReadonlyMap<DiskNumber, DiskView>; nodes: ReadonlyMap<NodeId, NodeView> },
  machine: string,
): number {
  return [...disks.values()].filter((disk) => {
    const node = nodes.get(disk.record.node)
    if (node?.machine !== machine || node.health === 'down' || isLeaving(disk, node)) return false
    const roomBytes = disk.freeForNewBytes + disk.compactableBytes + disk.undoBytes
    return (
      comesBack(disk) && disk.record.state !== 'read-only' && (roomBytes >= limits.chunkBytesMax || disk.expectsRoom)
    )
  }).length
}

export function mayWriteAlone({ pair, members }: { pair: Pair; members: FailureDomains }): boolean {
  return pair.hasWitness && members.count.machine === 2
}

/** The machine that would write alone without these nodes, which must be all of the other machine. */
export function survivorWithout(pair: Pair, members: FailureDomains, stopped: readonly string[]): string | undefined {
  if (!mayWriteAlone({ pair, members })) return undefined
  const [survivor, ...more] = new Set(
    members.nodes.flatMap(({ node, machine }) => (stopped.includes(node) ? [] : machine)),
  )
  return more.length === 0 ? survivor : undefined
}
