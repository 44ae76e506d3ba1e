/** What the committed records say about two servers and a witness, and what follows for puts and repair. */

import { aloneAcks } from '../../../core/machines/alone.ts'
import { hasWitnessMachine, readAlonePeriods } from '../../../core/meta/alone/periods.ts'
import type { AlonePeriod } from '../../../core/meta/alone/schema.ts'
import type { RecordReader } from '../../../core/meta/objects/versions.ts'
import type { FailureDomains } from '../../../core/placement/spread.ts'
import type { MemberCounts } from '../../../model/disks/counted-replicas.ts'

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

/** How replicas count while `machine` writes alone. */
export function aloneMembers({ nodes }: FailureDomains, machine: string, acks?: number): MemberCounts {
  const own = nodes.filter((one) => one.machine === machine)
  const disks = own.reduce((sum, one) => sum + one.disks, 0)
  return { machine: 1, node: own.length, alone: { machine, acks: acks ?? aloneAcks(disks) } }
}

/** The machine that would write alone without these nodes, which must be all of the other machine. */
export function survivorWithout(
  { hasWitness }: Pair,
  members: FailureDomains,
  stopped: readonly string[],
): string | undefined {
  if (!hasWitness || members.count.machine !== 2) return undefined
  const [survivor, ...more] = new Set(
    members.nodes.flatMap(({ node, machine }) => (stopped.includes(node) ? [] : machine)),
  )
  return more.length === 0 ? survivor : undefined
}
